import { changesRows } from '../base/sql-kinds.ts';
import type { Counts } from './engine.ts';

/**
 * Returns the number of rows that a statement has changed, given the counters around it. `changes`
 * alone may be stale, because SQLite keeps it from the most recent INSERT, UPDATE or DELETE. Other
 * statements change rows only internally, for example when they flush a full-text index.
 */
export function rowsAffectedBy(sql: Uint8Array, before: Counts, after: Counts): bigint {
  return after.totalChanges !== before.totalChanges && changesRows(sql) ? after.changes : 0n;
}
