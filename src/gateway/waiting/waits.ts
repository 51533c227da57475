import type { Clock, Timer } from '../../base/clock.ts';
import { DqliteError, type ErrorName } from '../../base/errors.ts';
import { PendingWait, type Wait, type Waiter } from '../../sql/waiter.ts';
import type { Steps, Task } from './task.ts';

/** Resumes the waiter in the next turn of the event loop. */
export function waitForTurn(clock: Clock, waiter: Waiter): Wait {
  const wait = new PendingWait(waiter, undefined);
  clock.nextTurn(() => wait.resume());
  return wait;
}

/** Resumes the waiter after `ms` milliseconds. */
export function waitFor(clock: Clock, ms: number, waiter: Waiter): Wait {
  const wait = new PendingWait(waiter, undefined);
  clock.after(ms, () => wait.resume());
  return wait;
}

/**
 * Resumes the waiter when `promise` resolves, and fails it when `promise` rejects. The rejection
 * must be a DqliteError.
 */
export function waitForPromise(
  promise: Promise<void>,
  waiter: Waiter,
  awaited = 'the cluster',
): Wait {
  const wait = new PendingWait(waiter, awaited);
  promise.then(
    () => wait.resume(),
    (error: unknown) => {
      if (!(error instanceof DqliteError)) throw error;
      wait.fail(error);
    },
  );
  return wait;
}

/** Pauses the task until `promise` settles, and returns its value. See `waitForPromise`. */
export function* resultOf<Result>(task: Task, promise: Promise<Result>): Steps<Result> {
  let result!: Result;
  const settled = promise.then((value) => {
    result = value;
  });
  yield* task.pause((waiter) => waitForPromise(settled, waiter), 'notLeader');
  return result;
}

/** A wait that fails with `error` after `timeoutMs`. A timeout of 0 means no limit. */
export class TimedWait implements Wait {
  readonly awaited: string;
  readonly #wait: PendingWait;
  readonly #timer: Timer | undefined;

  constructor(waiter: Waiter, clock: Clock, timeoutMs: number, error: ErrorName, awaited: string) {
    this.awaited = awaited;
    this.#wait = new PendingWait(waiter, awaited);
    this.#timer =
      timeoutMs === 0 ? undefined : clock.after(timeoutMs, () => this.fail(DqliteError.of(error)));
  }

  resume(): void {
    this.ended();
    this.#wait.resume();
  }

  fail(error: DqliteError): void {
    this.ended();
    this.#wait.fail(error);
  }

  cancel(): void {
    this.ended();
    this.#wait.cancel();
  }

  /** Called when the wait ends for any reason, possibly more than once. */
  protected ended(): void {
    this.#timer?.cancel();
  }
}
