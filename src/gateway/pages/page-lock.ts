import type { Clock, Timer } from '../../base/clock.ts';
import type { Wait } from '../../sql/waiter.ts';
import type { Steps, Task } from '../waiting/task.ts';
import { TimedWait } from '../waiting/waits.ts';
import type { WriteAccess } from '../writes/write-access.ts';

export interface PageLockDependencies {
  readonly clock: Clock;
  readonly task: Task;
  readonly writeAccess: WriteAccess;
}

/**
 * A page client's hold on the write lock.
 *
 * The client's SQLite takes a snapshot first and the lock second, and starts over if either is
 * unavailable. On a busy database it would never win. It can therefore queue between two attempts.
 * When its turn comes, the lock is *reserved*: nobody else can write, so the next attempt succeeds.
 * Since the client may have given up, a reservation and a place in the queue both expire quickly.
 */
export class PageLock {
  readonly #deps: PageLockDependencies;
  #place: Wait | undefined;
  #waitingRequest: TimedWait | undefined;
  #expiry: Timer | undefined;

  constructor(deps: PageLockDependencies) {
    this.#deps = deps;
  }

  /** True if the lock is taken by this client or reserved for it. */
  get isHeld(): boolean {
    return this.#deps.writeAccess.holdsLock;
  }

  /**
   * Takes the lock until `release`, unless another client has it.
   * @throws DqliteError the errors of `WriteAccess.take`
   */
  *take(): Steps {
    this.#expiry?.cancel();
    this.#leaveQueue();
    yield* this.#deps.writeAccess.take(0);
  }

  /** True if the client is waiting for its turn. */
  get isQueued(): boolean {
    return this.#place !== undefined;
  }

  /**
   * Waits until the lock is reserved. The caller must then call `expireAfter`, whatever the result.
   * @throws DqliteError `busy` after `waitMs`
   */
  *reserve(waitMs: number): Steps {
    const { clock, task, writeAccess } = this.#deps;
    this.#expiry?.cancel();
    if (!this.isHeld) this.#place ??= writeAccess.enqueue(() => this.#granted());
    if (this.isHeld) return;
    yield* task.pause((waiter) => {
      this.#waitingRequest = new TimedWait(
        waiter,
        clock,
        Math.max(1, waitMs),
        'busy',
        'the write lock',
      );
      return this.#waitingRequest;
    }, 'notLeader');
  }

  /** Gives up the reservation, or the place in the queue, unless the client returns within `ms`. */
  expireAfter(ms: number): void {
    this.#expiry = this.#deps.clock.after(ms, () => this.release());
  }

  release(): void {
    this.#expiry?.cancel();
    this.#leaveQueue();
    this.#deps.writeAccess.release();
  }

  #granted(): void {
    this.#place = undefined;
    this.#waitingRequest?.resume();
  }

  #leaveQueue(): void {
    this.#place?.cancel();
    this.#place = undefined;
  }
}
