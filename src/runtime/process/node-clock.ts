import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

// Force `performance` to load now. It is loaded lazily, and doing that between the two clock
// readings below would skew the offset.
performance.now();

/**
 * The offset between `hrtime`, which counts from boot, and `performance.now`, which counts from the
 * start of the thread. Both read the same monotonic clock, so adding this offset to
 * `performance.now` gives all threads the same time base.
 */
const sinceHostStartMs = hostMs() - performance.now();

/** The host's monotonic clock, which is consistent across all threads of the process. */
export const nodeClock: Clock = {
  now: () => (sinceHostStartMs + performance.now()) as Instant,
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
