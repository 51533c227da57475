import type { Clock, Timer } from '../../base/clock.ts';
import type { Steps, Task } from '../../gateway/waiting/task.ts';
import { TimedWait, waitForPromise } from '../../gateway/waiting/waits.ts';
import type { WriteAccess } from '../../gateway/writes/write-access.ts';
import type { Wait } from '../../sql/waiter.ts';

/** Shared by the page clients of one database. */
export interface LockReservation {
  /** Set while the write lock is reserved, and resolves when it has been taken or given up. */
  settled?: Promise<void> | undefined;
}

/** A client stops waiting for a succession of other clients' reservations after this long. */
const maxSettlingMs = 1000;

export interface PageLockDependencies {
  readonly reservation: LockReservation;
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
  #queuedWait: Wait | undefined;
  #waitingRequest: TimedWait | undefined;
  #expiry: Timer | undefined;
  /** Set while the lock is reserved for this client. */
  #settle: (() => void) | undefined;
  /** True once the reservation has its deadline, which the client cannot extend by asking again. */
  #isExpiryFinal = false;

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
    this.#leaveQueue();
    yield* this.#deps.writeAccess.take(0);
  }

  /**
   * Waits while the lock is merely reserved for another client. That client may have given up, and
   * must not make this one fail although nobody is writing.
   */
  *untilSettled(): Steps {
    const { clock, reservation, task } = this.#deps;
    const deadline = clock.now() + maxSettlingMs;
    while (reservation.settled !== undefined && !this.isHeld && clock.now() < deadline) {
      const { settled } = reservation;
      yield* task.pause((waiter) => waitForPromise(settled, waiter, 'the write lock'), 'notLeader');
    }
  }

  /** True if the client is waiting for its turn. */
  get isQueued(): boolean {
    return this.#queuedWait !== undefined;
  }

  /**
   * Waits until the lock is reserved. The caller must then call `expireAfter`, whatever the result.
   * @throws DqliteError `busy` after `waitMs`
   */
  *reserve(waitMs: number): Steps {
    const { clock, task, writeAccess } = this.#deps;
    if (!this.#isExpiryFinal) this.#expiry?.cancel();
    if (!this.isHeld) this.#queuedWait ??= writeAccess.enqueue(() => this.#granted());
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
    if (this.#isExpiryFinal) return;
    this.#isExpiryFinal = this.isHeld;
    this.#expiry = this.#deps.clock.after(ms, () => this.release());
  }

  release(): void {
    this.#leaveQueue();
    this.#deps.writeAccess.release();
  }

  #granted(): void {
    this.#queuedWait = undefined;
    this.#deps.reservation.settled = new Promise((resolve) => {
      this.#settle = resolve;
    });
    this.#waitingRequest?.resume();
  }

  /** Ends the wait in the queue, or the reservation. It does not release the lock. */
  #leaveQueue(): void {
    this.#expiry?.cancel();
    this.#isExpiryFinal = false;
    this.#queuedWait?.cancel();
    this.#queuedWait = undefined;
    if (this.#settle === undefined) return;
    this.#settle();
    this.#settle = undefined;
    this.#deps.reservation.settled = undefined;
  }
}
