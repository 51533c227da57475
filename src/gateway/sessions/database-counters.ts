import type { DatabaseUse } from '../ports/request-times.ts';

/**
 * The maximum number of tables with their own conflict counter, since each creates a Prometheus
 * series. Conflicts on other tables are counted without a table name.
 */
const maxCountedTables = 50;

/** The time constant of the moving average of a database's activity. */
const activityWindowMs = 300_000;

/** Counts the requests to one database, for as long as it exists. */
export class DatabaseCounters {
  readonly use: DatabaseUse = { reads: 0, writes: 0, spentMs: 0 };
  /**
   * The number of transactions that failed validation, per table. A conflict is counted against
   * the table used by the statement that gave a different result when it was replayed.
   */
  conflicts: Map<string, number> | undefined;
  #sampled: { readonly at: number; readonly spentMs: number; readonly activity: number };

  constructor(now: number) {
    this.#sampled = { at: now, spentMs: 0, activity: 0 };
  }

  countConflict(table: string): void {
    this.conflicts ??= new Map();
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
}
