import { LRUCache } from 'lru-cache';
import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { Maintenance } from './maintenance.ts';
import type { TimelineWriter } from './timeline-writer.ts';

/** Beyond this many, the oldest requests are forgotten. They start over if they are polled again. */
const maxRequests = 100;

interface Request {
  readonly receivedAt: Instant;
  /** When the archive was first seen to hold every write acknowledged before `receivedAt`. */
  archivedAt?: Instant;
  uploadedAt?: Instant;
  isDone?: boolean;
}

/**
 * Tracks operators' requests for a snapshot. A client picks an id and repeats its request until it
 * is done, so a request survives a takeover: the next writer treats it as new.
 */
export class SnapshotRequests {
  readonly #clock: Clock;
  readonly #requests = new LRUCache<string, Request>({ max: maxRequests });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether a request is waiting for the log, which should then be uploaded without delay. */
  get isWaitingForLog(): boolean {
    return [...this.#requests.values()].some(({ archivedAt }) => archivedAt === undefined);
  }

  /** Registers a request unless it is known, and returns true if it has been fulfilled. */
  poll(id: string): boolean {
    if (!this.#requests.has(id)) this.#requests.set(id, { receivedAt: this.#clock.now() });
    return this.#requests.get(id)?.isDone === true;
  }

  /** Takes the next step of each pending request. */
  advance(timelineWriter: TimelineWriter, maintenance: Maintenance): void {
    for (const request of this.#requests.values()) {
      request.isDone ||= this.#advance(request, timelineWriter, maintenance);
    }
  }

  #advance(request: Request, timelineWriter: TimelineWriter, maintenance: Maintenance): boolean {
    const { watermark } = timelineWriter;
    // Operators often ask for a snapshot because they have found damage.
    const isVerified = maintenance.ensureVerifiedIfQuick(request.receivedAt);
    if (watermark === undefined || watermark.completeAt < request.receivedAt) return false;
    request.archivedAt ??= this.#clock.now();
    if (!timelineWriter.ensureSnapshot(request.archivedAt) || !isVerified) return false;
    request.uploadedAt ??= this.#clock.now();
    return maintenance.ensureChecked(request.uploadedAt);
  }
}
