import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';
import type { ExecutionContext } from './context.ts';

/** A statement that lacks more pages one after another moves to an SQL thread. Others wait for the lock of one that writes. */
const mostFaults = { read: 24, write: 4 } as const;

/** Fetches the pages at which one statement stops, while other sessions run. */
export class PageFaults {
  /** The next attempt stops at a page that is not in memory. Otherwise it waits for the disk on the main thread. */
  mayFault = true;
  readonly #context: ExecutionContext;
  #count = 0;
  #lastSlot = 0;

  constructor(context: ExecutionContext) {
    this.#context = context;
  }

  /** True: the statement can begin again. False: it should move to an SQL thread. */
  *fetch(slot: number): Steps<boolean> {
    const { database, requester, writeAccess } = this.#context;
    const earlier = this.#count++;
    if (earlier >= mostFaults[writeAccess.holdsLock ? 'write' : 'read']) return false;
    // The same page again has come and gone, or the disk has lost it.
    this.mayFault = slot !== this.#lastSlot;
    this.#lastSlot = slot;
    if (!this.mayFault) return true;
    // A statement that needs many pages probably needs those behind them, too.
    const fetched = database.store.memory.fetch(slot, 2 ** Math.max(0, earlier - 2));
    yield* requester.task.pause(
      (waiter) => waitForPromise(fetched, waiter, 'the disk'),
      'notLeader',
    );
    return true;
  }
}
