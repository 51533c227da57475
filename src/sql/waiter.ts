import type { DqliteError } from '../base/errors.ts';

/**
 * Receives the outcome of one wait. A function that takes a waiter calls exactly one of its methods
 * exactly once, and never before the function itself has returned.
 */
export interface Waiter {
  resume(): void;
  fail(error: DqliteError): void;
}

/** The phases of a request that continue while it waits: on an SQL thread, or for a slow client. */
export type WaitPhase = 'running' | 'sending';

/** A wait in progress. */
export interface Wait {
  /**
   * A description of the awaited event for the trace, such as "the commit". If undefined, the wait
   * is not traced.
   */
  readonly awaited: string | undefined;
  readonly phase?: WaitPhase | undefined;
  /** Cancels the wait without notifying the waiter. May be called at any time. */
  cancel(): void;
}

/**
 * A wait that its owner completes with `resume` or `fail`. Only the first call to `resume`, `fail`
 * or `cancel` has any effect.
 */
export class PendingWait implements Wait {
  readonly awaited: string | undefined;
  readonly phase: WaitPhase | undefined;
  #waiter: Waiter | undefined;

  constructor(waiter: Waiter, awaited: string | undefined, phase?: WaitPhase) {
    this.phase = phase;
    this.#waiter = waiter;
    this.awaited = awaited;
  }

  resume(): void {
    this.#take()?.resume();
  }

  fail(error: DqliteError): void {
    this.#take()?.fail(error);
  }

  cancel(): void {
    this.#waiter = undefined;
  }

  #take(): Waiter | undefined {
    const waiter = this.#waiter;
    this.#waiter = undefined;
    return waiter;
  }
}
