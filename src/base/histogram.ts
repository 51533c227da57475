/** A snapshot of a histogram, as plain data that can be sent to another thread. */
export type HistogramCounts = {
  /** The inclusive upper bound of each bucket, in milliseconds. The last is Infinity. */
  readonly limitsMs: readonly number[];
  /** The number of samples in each bucket. */
  readonly counts: readonly number[];
  /** The sum of all samples. */
  readonly sumMs: number;
};

/**
 * A latency histogram with fixed buckets. Recording a sample takes nanoseconds and does not
 * allocate, so it is safe on the request path.
 */
export class Histogram {
  readonly #limitsMs: Float64Array;
  /** The count of each bucket, followed by the sum of all samples. */
  readonly #numbers: Float64Array;

  /**
   * @param limitsMs the upper bounds of the buckets, in ascending order. An overflow bucket is
   * added automatically
   */
  constructor(limitsMs: readonly number[]) {
    this.#limitsMs = Float64Array.of(...limitsMs, Number.POSITIVE_INFINITY);
    this.#numbers = new Float64Array(limitsMs.length + 2);
  }

  add(ms: number): void {
    const limits = this.#limitsMs;
    const numbers = this.#numbers;
    let bucket = 0;
    while (ms > (limits[bucket] as number)) bucket++;
    (numbers[bucket] as number)++;
    (numbers[limits.length] as number) += ms;
  }

  read(): HistogramCounts {
    const numbers = [...this.#numbers];
    const sumMs = numbers.pop() ?? 0;
    return { limitsMs: [...this.#limitsMs], counts: numbers, sumMs };
  }
}

/** The bucket bounds for request latencies, from 0.1 ms to 10 s. */
export const requestBucketsMs = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
];
