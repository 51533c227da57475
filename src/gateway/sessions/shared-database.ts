import type { Clock } from '../../base/clock.ts';
import type { Replica } from '../../replica/replica.ts';
import { IdReservations } from '../execution/concurrent/id-reservations.ts';
import type { ReadConnectionBudget } from '../reads/read-connections.ts';
import { ReadConnections } from '../reads/read-connections.ts';
import type { WriteLocks } from '../writes/write-lock.ts';
import { WriteLock } from '../writes/write-lock.ts';

/** The locks and read connections of all sessions that have one name open. They outlast a drop. */
export class SharedDatabase {
  readonly locks: WriteLocks;
  /** The read connections go back to the server's pool when the last session leaves. */
  readonly readers: ReadConnections;
  readonly reservations: IdReservations;
  #sessions = 0;

  constructor(replica: Replica, clock: Clock, budget: ReadConnectionBudget) {
    const lock = new WriteLock(replica, clock);
    const longWrites = new WriteLock({ hasCapacity: true, onCapacity: undefined }, clock);
    replica.waitingWriters = () => lock.waiting;
    this.locks = { lock, longWrites };
    this.readers = new ReadConnections(replica, budget);
    this.reservations = new IdReservations(replica.database);
  }

  /** Called when a session opens the database. */
  join(): void {
    this.#sessions++;
  }

  /** Called when a session closes the database. */
  leave(): void {
    if (--this.#sessions === 0) this.readers.release();
  }
}
