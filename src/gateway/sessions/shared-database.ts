import type { Clock } from '../../base/clock.ts';
import type { Replica } from '../../replica/replica.ts';
import type { DatabaseUse } from '../ports/request-times.ts';
import type { ReadConnectionBudget } from '../reads/read-connections.ts';
import { ReadConnections } from '../reads/read-connections.ts';
import type { WriteLocks } from '../writes/write-lock.ts';
import { WriteLock } from '../writes/write-lock.ts';

/** What all sessions of one database share. */
export class SharedDatabase {
  readonly locks: WriteLocks;
  /** Open as long as a session has opened the database. */
  readonly readers: ReadConnections;
  readonly use: DatabaseUse = { reads: 0, writes: 0, spentMs: 0 };
  #sessions = 0;

  constructor(replica: Replica, clock: Clock, budget: ReadConnectionBudget) {
    const lock = new WriteLock(replica, clock);
    const longWrites = new WriteLock({ hasCapacity: true, onCapacity: undefined }, clock);
    replica.waitingWriters = () => lock.waiting;
    this.locks = { lock, longWrites };
    this.readers = new ReadConnections(replica.database, budget);
  }

  /** A session has opened the database. */
  join(): void {
    this.#sessions++;
  }

  /** A session has closed the database. */
  leave(): void {
    if (--this.#sessions === 0) this.readers.renew();
  }
}
