import type { Instant } from '../../base/ids.ts';

/**
 * Measures how long appends to the log take, from the request until the entries are on disk. The time includes waiting for
 * earlier writes, like the time that a follower takes to answer. Appends end in the order in which they began.
 */
export class AppendTimes {
  /** When each append that is under way began. */
  readonly #underWay: Instant[] = [];
  readonly #measured: (ms: number) => void;
  #smoothedMs: number | undefined;

  /** @param measured called with the time of each append */
  constructor(measured: (ms: number) => void) {
    this.#measured = measured;
  }

  began(now: Instant): void {
    this.#underWay.push(now);
  }

  ended(now: Instant): void {
    const beganAt = this.#underWay.shift();
    if (beganAt === undefined) return;
    const sample = now - beganAt;
    this.#measured(sample);
    const before = this.#smoothedMs ?? sample;
    this.#smoothedMs = before + (sample - before) / 8;
  }

  /**
   * The smoothed time of an append, or the time of the oldest append under way if that is longer. Undefined before the first
   * append.
   */
  milliseconds(now: Instant): number | undefined {
    const oldest = this.#underWay[0];
    if (oldest === undefined) return this.#smoothedMs;
    return Math.max(this.#smoothedMs ?? 0, now - oldest);
  }
}
