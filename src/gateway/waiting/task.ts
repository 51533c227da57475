import { assert } from '../../base/assert.ts';
import { DqliteError, type ErrorName } from '../../base/errors.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';

/**
 * Work that may have to wait, written as a generator. It yields each wait that it starts, and
 * resumes when that wait is over. If it never waits, it completes synchronously. Unlike a promise,
 * it can be cancelled from outside, which runs its `finally` blocks.
 */
export type Steps<Result = void> = Generator<Wait, Result, undefined>;

/** Observes when a task starts waiting and when it resumes. */
export interface WaitTrace {
  waits(wait: Wait): void;
  resumed(): void;
}

/** Runs the requests of one session, one at a time. */
export class Task implements Waiter {
  readonly #trace: WaitTrace | undefined;
  readonly #ended: () => void;
  #steps: Steps | undefined;
  #wait: Wait | undefined;
  #ifLost: ErrorName | undefined;
  #running = false;
  #cancelled = false;

  /**
   * `ended` is called when a request that had to wait completes. It is not called after `cancel`.
   */
  constructor(ended: () => void, trace: WaitTrace | undefined) {
    this.#ended = ended;
    this.#trace = trace;
  }

  /** True while a request is in flight. */
  get busy(): boolean {
    return this.#steps !== undefined;
  }

  /** What the request is waiting for. See `Wait`. */
  get awaited(): string | undefined {
    return this.#wait?.awaited;
  }

  /** False if the request waits for something other than its own execution. */
  get isRunning(): boolean {
    return this.awaited === undefined || this.#wait?.phase === 'running';
  }

  /**
   * Starts a request. If the request never has to wait, it completes before this returns, and
   * `busy` is false.
   */
  start(steps: Steps): void {
    assert(this.#steps === undefined, 'one request at a time');
    this.#steps = steps;
    this.#advance(steps, undefined);
  }

  /**
   * Calls `begin` to start a wait, and suspends the current request until the wait ends. If
   * leadership is lost in the meantime, the request fails with the error `ifLost`, or keeps waiting
   * if `ifLost` is undefined.
   */
  *pause(begin: (waiter: Waiter) => Wait, ifLost: ErrorName | undefined): Steps {
    this.#ifLost = ifLost;
    try {
      yield begin(this);
    } finally {
      this.#ifLost = undefined;
    }
  }

  /**
   * Fails the waiting request because this server has lost leadership. If the cause is something
   * else, such as an engine failure, pass its error as `instead`. See `pause`.
   */
  lose(instead?: ErrorName): void {
    const ifLost = this.#ifLost;
    if (ifLost === undefined) return;
    // A request whose `ifLost` is `leadershipLost` has a write in flight that may still commit. It
    // must therefore fail with that error, which means "outcome unknown", whatever the actual
    // cause.
    const name = ifLost === 'leadershipLost' ? ifLost : (instead ?? ifLost);
    this.#wait?.cancel();
    this.#continue(DqliteError.of(name));
  }

  /**
   * Fails the waiting request on behalf of an operator. Returns false if the request cannot be
   * interrupted, because its outcome is already decided or because it is waiting for a leader,
   * which has its own timeout.
   */
  interrupt(): boolean {
    if (this.#ifLost === undefined || this.#ifLost === 'leadershipLost') return false;
    this.lose('interrupted');
    return true;
  }

  resume(): void {
    this.#continue(undefined);
  }

  fail(error: DqliteError): void {
    this.#continue(error);
  }

  /** Aborts the request at its current wait, running its `finally` blocks. */
  cancel(): void {
    const steps = this.#steps;
    if (steps === undefined) return;
    if (this.#running) {
      this.#cancelled = true;
      return;
    }
    this.#wait?.cancel();
    this.#wait = undefined;
    this.#steps = undefined;
    steps.return();
  }

  #continue(error: DqliteError | undefined): void {
    const steps = this.#steps;
    assert(steps !== undefined && !this.#running, 'only a waiting request can resume');
    this.#wait = undefined;
    this.#trace?.resumed();
    this.#advance(steps, error);
    if (this.#steps === undefined && !this.#cancelled) this.#ended();
  }

  #advance(steps: Steps, error: DqliteError | undefined): void {
    this.#running = true;
    let result: IteratorResult<Wait, void>;
    try {
      result = error === undefined ? steps.next() : steps.throw(error);
    } finally {
      this.#running = false;
    }
    if (result.done === true) {
      this.#steps = undefined;
      return;
    }
    this.#wait = result.value;
    this.#trace?.waits(result.value);
    if (this.#cancelled) this.cancel();
  }
}
