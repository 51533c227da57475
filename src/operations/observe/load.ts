import type { HistogramCounts } from '../../base/histogram.ts';
import type { PhaseTimes } from '../../gateway/ports/request-times.ts';

/** The work of a server since its start. Two of these give the load between them. */
export type Load = {
  /** Milliseconds since the start of the server. */
  readonly at: number;
  readonly reads: HistogramCounts;
  readonly writes: HistogramCounts;
  readonly phases: PhaseTimes;
  readonly failures: number;
  /** Milliseconds in which the main thread did not wait for events. */
  readonly busyMs: number;
  /** Milliseconds of processor time of all threads. */
  readonly processorMs: number;
  readonly residentBytes: number;
  readonly requestsUnderWay: number;
};
