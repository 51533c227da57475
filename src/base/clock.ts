import type { Instant } from './ids.ts';

/** A handle to a scheduled callback. */
export interface Timer {
  /** Cancels the callback. Has no effect if it has already run. */
  cancel(): void;
}

/**
 * The sole source of time. Servers use Node.js timers, and tests use a fake clock that they advance
 * manually.
 */
export interface Clock {
  /** Monotonic time, which may stand still while the machine is suspended. */
  now(): Instant;
  /** Wall-clock time, which reveals suspensions. A clock that is never suspended may omit it. */
  wallMs?(): number;
  /** Calls `run` once, after at least `delayMs`. */
  after(delayMs: number, run: () => void): Timer;
  /** Calls `run` in the next turn of the event loop, after any pending I/O events. */
  nextTurn(run: () => void): void;
}
