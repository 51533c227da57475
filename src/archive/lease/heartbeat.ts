import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import { decodeHolder, encodeHolder, type Holder } from '../format/holder.ts';

/** How often a member reads the lease itself while the archive is growing, and while it is not. */
const busyReadMs = 60_000;
const idleReadMs = 3_600_000;

/** What the writer tells the other members, so that they need not poll the lease object. */
export interface Heartbeat {
  /** The lease as the writer would store it now. Its `renewal` is that of the stored object. */
  readonly holder: Holder;
  /** Changes whenever the writer acquires the lease anew, which may be in different storage. */
  readonly leaseNumber: number;
}

export interface ReceivedHeartbeat extends Heartbeat {
  readonly receivedAt: Instant;
}

/** A read of the lease object that agreed with the heartbeats. */
interface Match {
  readonly stored: Holder;
  readonly leaseNumber: number;
  readonly at: Instant;
  /** Until a second read, the store may be a mere copy of the writer's. */
  readonly isFirst: boolean;
}

export function encodeHeartbeat({ holder, leaseNumber }: Heartbeat): string {
  return `${leaseNumber} ${encodeHolder(holder)}`;
}

/** Returns undefined if the text is not a heartbeat. */
export function decodeHeartbeat(text: string): Heartbeat | undefined {
  const [, number, lease = ''] = /^(\d+) (.*)$/s.exec(text) ?? [];
  const holder = decodeHolder(Buffer.from(lease));
  return holder?.run === undefined ? undefined : { holder, leaseNumber: Number(number) };
}

/**
 * Decides whether a member may believe the writer's heartbeats. It does so only after it has found
 * the same lease in its own store, because the two may not share their storage.
 */
export class HeartbeatMonitor {
  /** The last heartbeat from a member of this cluster. */
  latest: ReceivedHeartbeat | undefined;
  readonly #clock: Clock;
  #match: Match | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The last heartbeat, if it is about the lease in this server's store and not older than that. */
  get confirmed(): ReceivedHeartbeat | undefined {
    const [latest, match] = [this.latest, this.#match];
    if (latest === undefined || match === undefined) return undefined;
    const { released, renewal, run } = latest.holder;
    const isSame = run === match.stored.run && latest.leaseNumber === match.leaseNumber;
    return isSame && !released && renewal >= match.stored.renewal ? latest : undefined;
  }

  /** Whether it is time to make sure again that this server can read the writer's archive. */
  get isReadDue(): boolean {
    const [heard, match] = [this.latest?.holder, this.#match];
    if (heard === undefined || match === undefined) return true;
    if (match.isFirst && heard.renewal > match.stored.renewal) return true;
    const hasGrown = heard.end?.index !== match.stored.end?.index;
    return this.#clock.now() - match.at >= (hasGrown ? busyReadMs : idleReadMs);
  }

  /**
   * Records the outcome of reading the lease object.
   * @param heard the latest heartbeat when the read began, so that `stored` must be at least as new
   */
  compare(heard: Heartbeat | undefined, stored: Holder | undefined): void {
    const isFirst = this.confirmed === undefined;
    this.#match = undefined;
    if (heard === undefined || stored === undefined || stored.released) return;
    if (stored.run !== heard.holder.run || stored.renewal < heard.holder.renewal) return;
    this.#match = { stored, leaseNumber: heard.leaseNumber, at: this.#clock.now(), isFirst };
  }

  /** Stops believing heartbeats until the next `compare`. */
  invalidate(): void {
    this.#match = undefined;
  }
}
