import type { HistogramCounts } from '../base/histogram.ts';
import type { PhaseTimes } from '../gateway/ports/request-times.ts';
import type { Load } from './load.ts';

/** The rate and latency of one kind of request between two readings. */
export interface RequestRates {
  readonly perSecond: number;
  /** Undefined if there were no requests. */
  readonly medianMs: number | undefined;
  readonly p99Ms: number | undefined;
}

/** A server's load between two readings. */
export interface LoadRates {
  readonly reads: RequestRates;
  readonly writes: RequestRates;
  readonly failuresPerSecond: number;
  /**
   * For each phase of request processing, its share of the total time spent on requests, from 0 to
   * 1.
   */
  readonly phases: PhaseTimes;
  /** The fraction of the time that the main thread was busy. */
  readonly busy: number;
  /** The CPU usage, as a number of CPUs. */
  readonly processors: number;
}

/** Computes the load between two readings of the same server. */
export function ratesBetween(before: Load, after: Load): LoadRates {
  const seconds = Math.max(0.001, (after.at - before.at) / 1000);
  return {
    reads: requestRates(before.reads, after.reads, seconds),
    writes: requestRates(before.writes, after.writes, seconds),
    failuresPerSecond: (after.failures - before.failures) / seconds,
    phases: shares(before.phases, after.phases),
    busy: Math.min(1, (after.busyMs - before.busyMs) / 1000 / seconds),
    processors: (after.processorMs - before.processorMs) / 1000 / seconds,
  };
}

function requestRates(
  before: HistogramCounts,
  after: HistogramCounts,
  seconds: number,
): RequestRates {
  const counts = after.counts.map((count, bucket) => count - (before.counts[bucket] ?? 0));
  const total = counts.reduce((sum, count) => sum + count, 0);
  return {
    perSecond: total / seconds,
    medianMs: quantile(after.limitsMs, counts, total, 0.5),
    p99Ms: quantile(after.limitsMs, counts, total, 0.99),
  };
}

/**
 * Estimates a quantile like Prometheus's `histogram_quantile`, by interpolating linearly within a
 * bucket.
 */
function quantile(
  limitsMs: readonly number[],
  counts: readonly number[],
  total: number,
  share: number,
): number | undefined {
  if (total === 0) return undefined;
  let left = share * total;
  for (const [bucket, count] of counts.entries()) {
    const from = limitsMs[bucket - 1] ?? 0;
    const to = limitsMs[bucket] ?? from;
    if (left <= count) return Number.isFinite(to) ? from + (to - from) * (left / count) : from;
    left -= count;
  }
  return undefined;
}

function shares(before: PhaseTimes, after: PhaseTimes): PhaseTimes {
  const phases = {
    waiting: after.waiting - before.waiting,
    running: after.running - before.running,
    replicating: after.replicating - before.replicating,
    sending: after.sending - before.sending,
  };
  const all = phases.waiting + phases.running + phases.replicating + phases.sending || 1;
  return {
    waiting: phases.waiting / all,
    running: phases.running / all,
    replicating: phases.replicating / all,
    sending: phases.sending / all,
  };
}
