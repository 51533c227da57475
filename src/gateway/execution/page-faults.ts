import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';
import type { ExecutionContext } from './context.ts';

/**
 * A statement moves to an SQL thread after this many consecutive page faults. The limit is lower
 * for writes, because other writers are waiting for the lock.
 */
const maxFaults = { read: 24, write: 4 } as const;

/** Handles the page faults of one statement, letting other sessions run while pages are loaded. */
export class PageFaults {
  /**
   * Whether the next attempt may stop at a page fault. If false, it blocks the main thread on the
   * disk read instead.
   */
  mayFault = true;
  readonly #context: ExecutionContext;
  #count = 0;
  #lastSlot = 0;

  constructor(context: ExecutionContext) {
    this.#context = context;
  }

  /**
   * Loads the missing page. Returns true if the statement should be retried, or false if it should
   * move to an SQL thread.
   */
  *fetch(slot: number): Steps<boolean> {
    const { database, requester, writeAccess } = this.#context;
    const earlier = this.#count++;
    if (earlier >= maxFaults[writeAccess.holdsLock ? 'write' : 'read']) return false;
    // A second fault on the same page means that the page was evicted again or could not be read
    // from disk. To guarantee progress, make the next attempt read it with a blocking call.
    this.mayFault = slot !== this.#lastSlot;
    this.#lastSlot = slot;
    if (!this.mayFault) return true;
    // Read ahead, since a statement that keeps faulting probably needs the following pages too.
    const fetched = database.store.memory.fetch(slot, 2 ** Math.max(0, earlier - 2));
    yield* requester.task.pause(
      (waiter) => waitForPromise(fetched, waiter, 'the disk'),
      'notLeader',
    );
    return true;
  }
}
