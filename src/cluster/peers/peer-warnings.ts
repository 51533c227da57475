import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

/** How many peers are remembered. When there are more, all are forgotten, and the log may get a few lines more. */
const REMEMBERED = 1024;

/** Limits the warnings about each peer to one in each interval, so that a faulty peer cannot fill the log. */
export class WarningLimit {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #last = new Map<bigint, Instant>();

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  /** Whether a warning about this peer may be written now. */
  allows(peer: bigint): boolean {
    const now = this.#clock.now();
    const last = this.#last.get(peer);
    if (last !== undefined && now - last < this.#intervalMs) return false;
    if (this.#last.size >= REMEMBERED) this.#last.clear();
    this.#last.set(peer, now);
    return true;
  }
}
