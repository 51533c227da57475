import type { Clock } from '../../base/clock.ts';
import type { Replica } from '../../replica/replica.ts';
import type { DatabaseUse } from '../ports/request-times.ts';
import type { ReadConnectionBudget } from '../reads/read-connections.ts';
import { ReadConnections } from '../reads/read-connections.ts';
import type { WriteLocks } from '../writes/write-lock.ts';
import { WriteLock } from '../writes/write-lock.ts';

/** Conflicts of further tables count without a name: each name costs Prometheus a series. */
const mostCountedTables = 50;

/** The locks, read connections and counts that all sessions of one database share. */
export class SharedDatabase {
  readonly locks: WriteLocks;
  /** Open as long as a session has opened the database. */
  readonly readers: ReadConnections;
  readonly use: DatabaseUse = { reads: 0, writes: 0, spentMs: 0 };
  /** Concurrent transactions that have lost, by the table of the statement whose answer had changed. */
  readonly conflicts = new Map<string, number>();
  #sessions = 0;

  constructor(replica: Replica, clock: Clock, budget: ReadConnectionBudget) {
    const lock = new WriteLock(replica, clock);
    const longWrites = new WriteLock({ hasCapacity: true, onCapacity: undefined }, clock);
    replica.waitingWriters = () => lock.waiting;
    this.locks = { lock, longWrites };
    this.readers = new ReadConnections(replica.database, budget);
  }

  countConflict(table: string): void {
    const { conflicts } = this;
    const key = conflicts.has(table) || conflicts.size < mostCountedTables ? table : '';
    conflicts.set(key, (conflicts.get(key) ?? 0) + 1);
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
