import type { Clock } from '../../base/clock.ts';
import type { Restable, RestQueue } from '../../base/rest-queue.ts';
import { Fork } from '../../replica/fork.ts';
import type { Replica } from '../../replica/replica.ts';
import { IdReservations } from '../execution/concurrent/id-reservations.ts';
import type { SharedConnectionBudget } from '../pool/shared-connections.ts';
import { SharedConnections } from '../pool/shared-connections.ts';
import type { WriteLocks } from '../writes/write-lock.ts';
import { WriteLock } from '../writes/write-lock.ts';

export interface SharedDatabaseDependencies {
  readonly clock: Clock;
  readonly budget: SharedConnectionBudget;
  readonly restQueue: RestQueue;
  /** Closes the idle connections, and makes the next session build a new `SharedDatabase`. */
  readonly forget: (replica: Replica) => void;
}

/**
 * The locks and read connections of all sessions that have one name open. They outlast a drop, but
 * not a rest, so nothing that matters without a session belongs here.
 */
export class SharedDatabase implements Restable {
  readonly locks: WriteLocks;
  /** The read connections go back to the server's pool when the last session leaves. */
  readonly connections: SharedConnections;
  readonly reservations: IdReservations;
  readonly replica: Replica;
  readonly #deps: SharedDatabaseDependencies;
  #sessions = 0;

  constructor(replica: Replica, deps: SharedDatabaseDependencies) {
    const { budget, clock } = deps;
    this.replica = replica;
    this.#deps = deps;
    const lock = new WriteLock(replica, clock);
    const longWrites = new WriteLock({ hasCapacity: true, onCapacity: undefined }, clock);
    replica.waitingWriters = () => lock.waiting;
    this.locks = { lock, longWrites };
    this.connections = new SharedConnections(replica, budget);
    this.reservations = new IdReservations(replica.database);
    this.#noteUse();
  }

  /** Called when a session opens the database. */
  join(): void {
    this.#sessions++;
  }

  /** Called when a session closes the database. */
  leave(): void {
    if (--this.#sessions > 0) return;
    this.connections.release();
    this.#noteUse();
  }

  rest(): boolean {
    // Only sessions hold locks and reservations, and the last one to leave notes a use.
    if (this.#sessions > 0) return true;
    const replica = this.replica;
    if (replica.isActive || this.locks.lock.waits.hasBlockedLately()) return false;
    this.#deps.forget(replica);
    replica.onCapacity = undefined;
    replica.waitingWriters = undefined;
    return true;
  }

  /** A fork, or a name that was merely opened, ends with its last session. */
  #noteUse(): void {
    if (this.replica.written && !(this.replica instanceof Fork)) this.#deps.restQueue.use(this);
  }
}
