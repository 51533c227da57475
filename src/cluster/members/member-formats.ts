import type { Clock, Timer } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import { knownFormats, type Report } from '../../protocol/report.ts';
import type { Configuration } from '../../raft/types.ts';

/** The retry interval for members that did not respond or run an older version. */
const INTERVAL_MS = 10_000;

export interface MemberFormatsDependencies {
  readonly self: ServerId;
  readonly clock: Clock;
  /** Returns the latest configuration in the local log. */
  readonly configuration: () => Configuration;
  /**
   * Fetches a member's report. Rejects if the member does not respond or does not support the
   * request.
   */
  readonly report: (address: string) => Promise<Report>;
  /**
   * Called with true if every member supports all the log entry formats that this version can
   * write, and with false otherwise.
   */
  readonly onAnswer: (all: boolean) => void;
}

/**
 * Determines whether all members support the log entry formats that this version can write. Every
 * server checks and caches the results, so that a newly elected leader already has them, even for a
 * member that is down.
 */
export class MemberFormats {
  readonly #deps: MemberFormatsDependencies;
  /** The members known to support all formats. */
  readonly #able = new Set<ServerId>();
  readonly #asking = new Set<ServerId>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: MemberFormatsDependencies) {
    this.#deps = deps;
    this.#able.add(deps.self);
  }

  /** Polls the members until `stop` is called. */
  start(): void {
    this.placeChanged();
    this.#timer = this.#deps.clock.after(INTERVAL_MS, () => this.start());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Call this whenever the membership may have changed. */
  placeChanged(): void {
    if (this.#stopped) return;
    const { servers } = this.#deps.configuration();
    const unknown = servers.filter(({ id }) => !this.#able.has(id));
    this.#deps.onAnswer(servers.length > 0 && unknown.length === 0);
    for (const { address, id } of unknown) if (!this.#asking.has(id)) void this.#ask(id, address);
  }

  async #ask(id: ServerId, address: string): Promise<void> {
    this.#asking.add(id);
    try {
      const { formats = 0, id: found } = await this.#deps.report(address);
      if (found === id && formats >= knownFormats) this.#able.add(id);
    } catch {
      // Ignore the error. The member is queried again on the next poll.
    }
    this.#asking.delete(id);
    if (this.#able.has(id)) this.placeChanged();
  }
}
