import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import { TimedWait } from '../waiting/waits.ts';
import { LockWaits } from './lock-waits.ts';

/** The locks of one database. */
export interface WriteLocks {
  /** Only the holder of this lock may create the next version of the database. */
  readonly lock: WriteLock;
  /**
   * Serializes the long writes that run without the write lock, since they would otherwise conflict
   * with each other.
   */
  readonly longWrites: WriteLock;
}

/**
 * The write lock of one database. Waiting sessions form a FIFO queue, each with its own timeout.
 * For backpressure, the lock is not granted while too many of the database's transactions are
 * waiting to be committed.
 */
export class WriteLock {
  readonly waits: LockWaits;
  readonly #replica: Pick<Replica, 'hasCapacity'>;
  readonly #clock: Clock;
  readonly #queue = new Set<QueuedWriter>();
  #held = false;
  #handingOut = false;

  constructor(replica: Pick<Replica, 'hasCapacity' | 'onCapacity'>, clock: Clock) {
    this.#replica = replica;
    this.#clock = clock;
    this.waits = new LockWaits(clock);
    replica.onCapacity = () => this.#handOut();
  }

  /** The number of sessions waiting for the lock. */
  get waiting(): number {
    return this.#queue.size;
  }

  get held(): boolean {
    return this.#held;
  }

  /**
   * True if the lock is neither held nor contended, and the database has room for another
   * transaction.
   */
  get isFree(): boolean {
    return !this.#held && this.#queue.size === 0 && this.#replica.hasCapacity;
  }

  /** Takes the lock if it is free. */
  tryTake(): boolean {
    if (!this.isFree) return false;
    this.#held = true;
    return true;
  }

  /**
   * Takes this lock ahead of any queued sessions. It is for a caller that already holds SQLite's
   * internal write lock, so that no other session could write anyway. This lock must not be held by
   * anyone.
   */
  seize(): void {
    assert(!this.#held, 'two sessions hold the write lock');
    this.#held = true;
  }

  /**
   * Queues for the lock. The waiter resumes holding the lock, or fails with `busy` after
   * `timeoutMs`. A timeout of 0 means no limit.
   */
  wait(waiter: Waiter, timeoutMs: number): Wait {
    return new QueuedWriter(this.#queue, this.waits, waiter, this.#clock, timeoutMs);
  }

  /** Releases the lock, granting it immediately to the next session in the queue. */
  release(): void {
    assert(this.#held, 'only the holder releases the lock');
    this.#held = false;
    this.waits.holderContinued();
    this.#handOut();
  }

  /**
   * Grants the lock to queued sessions. This loops instead of recursing, because a resumed session
   * may release the lock before `resume` returns.
   */
  #handOut(): void {
    if (this.#handingOut) return;
    this.#handingOut = true;
    try {
      for (const next of this.#queue) {
        if (this.#held || !this.#replica.hasCapacity) break;
        this.#held = true;
        next.resume();
      }
    } finally {
      this.#handingOut = false;
    }
  }
}

class QueuedWriter extends TimedWait {
  readonly #queue: Set<QueuedWriter>;
  readonly #waits: LockWaits;

  constructor(
    queue: Set<QueuedWriter>,
    waits: LockWaits,
    waiter: Waiter,
    clock: Clock,
    timeoutMs: number,
  ) {
    super(waiter, clock, timeoutMs, 'busy', 'the write lock');
    this.#queue = queue;
    this.#waits = waits;
    queue.add(this);
    waits.queueChanged(queue.size);
  }

  protected override ended(): void {
    super.ended();
    this.#queue.delete(this);
    this.#waits.queueChanged(this.#queue.size);
  }
}
