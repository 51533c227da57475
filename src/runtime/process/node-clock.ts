import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

// The first use of `performance` loads it, which must not happen between the two readings below.
performance.now();

/**
 * `performance.now` counts from the start of its thread, `hrtime` from the start of the host. Both read the same monotonic
 * clock. This is their difference: with it all threads have the same time.
 */
const sinceHostStartMs = hostMs() - performance.now();

/** The monotonic clock of the host. All threads of the process have the same time. */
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

/** The time on the monotonic clock of the host, in milliseconds. */
export function hostMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1000 + nanoseconds / 1e6;
}
