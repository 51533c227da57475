import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import { TimedWait } from '../waiting/waits.ts';

/** The locks of one database. */
export interface WriteLocks {
  /** The session that holds the lock may make the next version of the database. */
  readonly lock: WriteLock;
  /** Serializes optimistic long writes, which would conflict with each other. */
  readonly longWrites: WriteLock;
}

/**
 * The write lock of one database. One session holds it; the others queue for it, first come, first served, each with a
 * time limit. Nobody gets it while too many transactions of the database wait to be committed.
 */
export class WriteLock {
  readonly #replica: Pick<Replica, 'hasCapacity'>;
  readonly #clock: Clock;
  readonly #queue = new Set<QueuedWriter>();
  #held = false;
  #handingOut = false;

  constructor(replica: Pick<Replica, 'hasCapacity' | 'onCapacity'>, clock: Clock) {
    this.#replica = replica;
    this.#clock = clock;
    replica.onCapacity = () => this.#handOut();
  }

  /** Sessions that wait for the lock. */
  get waiting(): number {
    return this.#queue.size;
  }

  /** A session holds the lock. */
  get held(): boolean {
    return this.#held;
  }

  /** No session holds the lock or waits for it, and the database has room for another transaction. */
  get isFree(): boolean {
    return !this.#held && this.#queue.size === 0 && this.#replica.hasCapacity;
  }

  /** Takes the lock if it is free. */
  tryTake(): boolean {
    if (!this.isFree) return false;
    this.#held = true;
    return true;
  }

  /** Takes the free lock before all sessions that wait: SQLite has already given its own lock to this session. */
  seize(): void {
    assert(!this.#held, 'two sessions hold the write lock');
    this.#held = true;
  }

  /** Queues for the lock. The waiter is resumed with the lock, or fails with `busy` after `timeoutMs` (0: never). */
  wait(waiter: Waiter, timeoutMs: number): Wait {
    return new QueuedWriter(this.#queue, waiter, this.#clock, timeoutMs);
  }

  /** Gives the lock back. The next session in the queue gets it at once. */
  release(): void {
    assert(this.#held, 'only the holder releases the lock');
    this.#held = false;
    this.#handOut();
  }

  /** A loop, not recursion: a resumed session may release the lock before `resume` returns. */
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

  constructor(queue: Set<QueuedWriter>, waiter: Waiter, clock: Clock, timeoutMs: number) {
    super(waiter, clock, timeoutMs, 'busy', 'the write lock');
    this.#queue = queue;
    queue.add(this);
  }

  protected override ended(): void {
    super.ended();
    this.#queue.delete(this);
  }
}
