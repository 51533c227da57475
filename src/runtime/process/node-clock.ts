import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

const offsetSamples = 16;

/**
 * The offset between `hrtime`, which counts from boot, and `performance.now`, which counts from the
 * start of the thread. Both read the same monotonic clock, so adding this offset to
 * `performance.now` gives all threads the same time base.
 */
const sinceHostStartMs = clockOffsetMs(hostMs, () => performance.now());

/** The host's monotonic clock, which is consistent across all threads of the process. */
export const nodeClock: Clock = {
  now: () => (sinceHostStartMs + performance.now()) as Instant,
  wallMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
  nextTurn(run) {
    setImmediate(run);
  },
};

/** Returns the host's monotonic time in milliseconds. */
export function hostMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1000 + nanoseconds / 1e6;
}

/**
 * Measures how far the clock `first` is ahead of `second`. A thread that is preempted between the
 * two readings gets too small a difference, so the largest of several samples is the most accurate.
 * Accuracy matters because one thread checks the leader's lease against a deadline set by another.
 */
export function clockOffsetMs(first: () => number, second: () => number): number {
  return Math.max(...Array.from({ length: offsetSamples }, () => first() - second()));
}
