import type { Instant } from '../../base/ids.ts';

/** `typicalMs` is the median of this many appends, as far as they are recent. */
const sampleCount = 5;
const recentMs = 60_000;
/** With more than this in flight, the latency says more about the load than about the disk. */
const maxSampledBytes = 1024 ** 2;

/**
 * Measures the latency of log appends, from the request until the entries are durable. This
 * includes time spent queued behind earlier writes, which makes it comparable with a follower's
 * response time. Appends complete in the order in which they were issued.
 */
export class AppendTimes {
  readonly #inFlight: { beganAt: Instant; bytes: number; isSampled: boolean }[] = [];
  #bytesInFlight = 0;
  readonly #samples: { endedAt: Instant; ms: number }[] = [];
  readonly #measured: (ms: number) => void;
  #smoothedMs: number | undefined;

  /** @param measured called with the latency of each append */
  constructor(measured: (ms: number) => void) {
    this.#measured = measured;
  }

  began(now: Instant, bytes = 0): void {
    this.#bytesInFlight += bytes;
    this.#inFlight.push({ beganAt: now, bytes, isSampled: this.#bytesInFlight <= maxSampledBytes });
  }

  ended(now: Instant): void {
    const append = this.#inFlight.shift();
    if (append === undefined) return;
    const sample = now - append.beganAt;
    this.#bytesInFlight -= append.bytes;
    if (append.isSampled) this.#sample(append.beganAt, now);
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
    return Math.max(this.#smoothedMs ?? 0, now - oldest.beganAt);
  }

  /** Returns the usual latency of a small append, or undefined if there have been too few lately. */
  typicalMs(now: Instant): number | undefined {
    const recent = this.#samples.filter(({ endedAt }) => now - endedAt < recentMs);
    const sorted = recent.map(({ ms }) => ms).sort((a, b) => a - b);
    return sorted.length < 2 ? undefined : sorted[(sorted.length - 1) >> 1];
  }

  /** Skips an append that overlaps the last sample, so that a single stall counts only once. */
  #sample(beganAt: Instant, endedAt: Instant): void {
    const last = this.#samples.at(-1);
    if (last !== undefined && beganAt < last.endedAt) return;
    if (this.#samples.push({ endedAt, ms: endedAt - beganAt }) > sampleCount) this.#samples.shift();
  }
}
