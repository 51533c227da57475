import type { Clock } from '../../base/clock.ts';
import type { Replica } from '../../replica/replica.ts';
import { IdReservations } from '../execution/concurrent/id-reservations.ts';
import type { DatabaseUse } from '../ports/request-times.ts';
import type { ReadConnectionBudget } from '../reads/read-connections.ts';
import { ReadConnections } from '../reads/read-connections.ts';
import type { WriteLocks } from '../writes/write-lock.ts';
import { WriteLock } from '../writes/write-lock.ts';

/**
 * The maximum number of tables with their own conflict counter, since each creates a Prometheus
 * series. Conflicts on other tables are counted without a table name.
 */
const maxCountedTables = 50;

/** The time constant of the moving average of a database's activity. */
const activityWindowMs = 300_000;

/** The locks, read connections and counters shared by all sessions of one database. */
export class SharedDatabase {
  readonly locks: WriteLocks;
  /** The read connections stay open as long as any session has the database open. */
  readonly readers: ReadConnections;
  readonly reservations: IdReservations;
  readonly use: DatabaseUse = { reads: 0, writes: 0, spentMs: 0 };
  /**
   * The number of transactions that failed validation, per table. A conflict is counted against
   * the table used by the statement that gave a different result when it was replayed.
   */
  readonly conflicts = new Map<string, number>();
  #sessions = 0;
  #sampled: { readonly at: number; readonly spentMs: number; readonly activity: number };

  constructor(replica: Replica, clock: Clock, budget: ReadConnectionBudget) {
    const lock = new WriteLock(replica, clock);
    const longWrites = new WriteLock({ hasCapacity: true, onCapacity: undefined }, clock);
    replica.waitingWriters = () => lock.waiting;
    this.#sampled = { at: clock.now(), spentMs: 0, activity: 0 };
    this.locks = { lock, longWrites };
    this.readers = new ReadConnections(replica.database, budget);
    this.reservations = new IdReservations(replica.database);
  }

  countConflict(table: string): void {
    const { conflicts } = this;
    const key = conflicts.has(table) || conflicts.size < maxCountedTables ? table : '';
    conflicts.set(key, (conflicts.get(key) ?? 0) + 1);
  }

  /**
   * Returns `DatabaseUsage.activity`. To cost requests nothing, it is only updated here, as if the
   * work since the previous call had been spread evenly.
   */
  activityAt(now: number): number {
    const { activity: before, at, spentMs } = this.#sampled;
    if (now <= at) return before;
    const rate = (this.use.spentMs - spentMs) / (now - at);
    const activity = rate + (before - rate) * Math.exp((at - now) / activityWindowMs);
    this.#sampled = { at: now, spentMs: this.use.spentMs, activity };
    return activity;
  }

  /** Called when a session opens the database. */
  join(): void {
    this.#sessions++;
  }

  /** Called when a session closes the database. */
  leave(): void {
    if (--this.#sessions === 0) this.readers.renew();
  }
}
