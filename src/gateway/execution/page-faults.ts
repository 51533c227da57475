import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';

/** A statement that lacks more pages one after another moves to an SQL thread. Others wait for the lock of one that writes. */
const mostWaits = { read: 24, write: 4 } as const;

/**
 * Lets the page come into memory for which the last statement has stopped, while other sessions run. Then the statement can begin again.
 * False: it has not stopped for a page, or should move to an SQL thread.
 * @param waits how often this statement has waited before
 */
export function* pageHasCome(session: Session, open: OpenDatabase, waits: number): Steps<boolean> {
  const { threads } = open;
  const slot = threads.absentSlot;
  if (slot === 0 || waits >= mostWaits[open.holdsLock ? 'write' : 'read']) return false;
  // The page has come and gone, or the disk has lost it. Then the statement waits for the disk on this thread.
  threads.waitsForDisk = waits > 0 && slot === threads.fetchedSlot;
  threads.fetchedSlot = slot;
  if (threads.waitsForDisk) return true;
  const { memory } = open.database.store;
  let hasCome = false;
  try {
    // A statement that needs many pages probably needs those behind them, too.
    const fetched = memory.fetch(slot, 2 ** Math.max(0, waits - 2));
    yield* session.task.pause((waiter) => waitForPromise(fetched, waiter, 'the disk'), 'notLeader');
    hasCome = true;
  } finally {
    // A write has kept its lock.
    if (!hasCome) open.releaseLock();
  }
  return true;
}
