import type { Instant } from '../../base/ids.ts';

/**
 * Measures the latency of log appends, from the request until the entries are durable. This
 * includes time spent queued behind earlier writes, which makes it comparable with a follower's
 * response time. Appends complete in the order in which they were issued.
 */
export class AppendTimes {
  /** The start times of the appends in flight. */
  readonly #inFlight: Instant[] = [];
  readonly #measured: (ms: number) => void;
  #smoothedMs: number | undefined;

  /** @param measured called with the latency of each append */
  constructor(measured: (ms: number) => void) {
    this.#measured = measured;
  }

  began(now: Instant): void {
    this.#inFlight.push(now);
  }

  ended(now: Instant): void {
    const beganAt = this.#inFlight.shift();
    if (beganAt === undefined) return;
    const sample = now - beganAt;
    this.#measured(sample);
    const before = this.#smoothedMs ?? sample;
    this.#smoothedMs = before + (sample - before) / 8;
  }

  /**
   * Returns the smoothed append latency, or the age of the oldest append in flight if that is
   * greater. Returns undefined before the first append.
   */
  milliseconds(now: Instant): number | undefined {
    const oldest = this.#inFlight[0];
    if (oldest === undefined) return this.#smoothedMs;
    return Math.max(this.#smoothedMs ?? 0, now - oldest);
  }
}
