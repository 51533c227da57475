import type { HistogramCounts } from '../base/histogram.ts';
import type { PhaseTimes } from '../gateway/ports/request-times.ts';

/**
 * A server's cumulative counters since startup. The difference between two readings gives the load.
 */
export type Load = {
  /** The server's uptime, in milliseconds. */
  readonly at: number;
  readonly reads: HistogramCounts;
  readonly writes: HistogramCounts;
  readonly phases: PhaseTimes;
  readonly failures: number;
  /** The time that the main thread's event loop was active. */
  readonly busyMs: number;
  /** The CPU time of all threads. */
  readonly processorMs: number;
  readonly residentBytes: number;
  readonly requestsUnderWay: number;
};
