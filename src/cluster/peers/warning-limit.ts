import { LRUCache } from 'lru-cache';
import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

/** The maximum number of peers whose last warning time is remembered. */
const maxRemembered = 1024;

/**
 * Rate-limits warnings to one per peer and interval, so that a faulty peer cannot flood the log.
 */
export class WarningLimit {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #last = new LRUCache<bigint, Instant>({ max: maxRemembered });

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  /** Returns whether a warning about this peer may be logged now. */
  allows(peer: bigint): boolean {
    const now = this.#clock.now();
    const last = this.#last.get(peer);
    if (last !== undefined && now - last < this.#intervalMs) return false;
    this.#last.set(peer, now);
    return true;
  }
}
