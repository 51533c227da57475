import { channel } from 'node:diagnostics_channel';
import { performance } from 'node:perf_hooks';
import type { Clock, Timer } from '../../base/clock.ts';
import { coarsen } from '../../base/coarse-clock.ts';
import type { Instant } from '../../base/ids.ts';
import { type EventLoop, passive } from '../../base/passive-clock.ts';

const offsetSamples = 16;
/** From this delay on, one more millisecond does not matter. */
const longDelayMs = 50;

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
    const timer = setTimeout(run, neverEarly(delayMs));
    return { cancel: () => clearTimeout(timer) };
  },
  nextTurn(run) {
    setImmediate(run);
  },
};

/** Like `nodeClock`, but its timers do not keep the thread alive. */
export const backgroundClock: Clock = {
  ...nodeClock,
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs).unref();
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Lets a test or a profiler count the checks, which Node.js sees as one timer. */
const checks = channel('dqlited:check');

/** The clock of this thread's periodic checks. See `coarsen`. */
export const coarseClock: Clock = coarsen(backgroundClock, () => checks.publish(undefined));

const activity = { lastMs: 0, discountedMs: 0 };

/** The event loop of this thread. */
export const eventLoop: EventLoop = {
  activeMs: () => {
    activity.lastMs = performance.now() - performance.nodeTiming.idleTime - activity.discountedMs;
    return activity.lastMs;
  },
  afterTurn(run) {
    const immediate = setImmediate(run).unref();
    return { cancel: () => clearImmediate(immediate) };
  },
};

/** Call this on a signal. libuv counts the wait that it interrupts as work, which looks like a stall. */
export function discountInterruptedWait(): void {
  const { lastMs } = activity;
  activity.discountedMs += eventLoop.activeMs() - lastMs;
  activity.lastMs = lastMs;
}

/** The clock of the checks that follow this thread's work. See `passive`. */
export const passiveClock: Clock = passive(backgroundClock, eventLoop);

/** Calls `check` about every `intervalMs`, together with the thread's other checks. */
export function checkEvery(intervalMs: number, check: () => void): Timer {
  let timer = coarseClock.after(intervalMs, function run() {
    timer = coarseClock.after(intervalMs, run);
    check();
  });
  return { cancel: () => timer.cancel() };
}

/** Node.js rounds times down, and a timer that fires before its deadline costs a second wakeup. */
function neverEarly(delayMs: number): number {
  return delayMs < longDelayMs || Number.isInteger(delayMs) ? delayMs : Math.ceil(delayMs) + 1;
}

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
