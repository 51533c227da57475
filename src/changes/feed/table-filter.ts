import { foldedName, outcomesTable } from '../../base/sql-names.ts';
import { stepWork, yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { Scope } from '../diff/change.ts';
import { tableNamesOf } from '../diff/change-finder.ts';

/** Returns true for the tables that a reader wants. */
export type TableFilter = (table: string) => boolean;

const bookkeepingTables = ['sqlite_sequence', outcomesTable];

/**
 * Builds a filter that accepts the listed tables, ignoring ASCII case as SQL does. If `tables` is
 * undefined, the filter accepts every table except the internal `bookkeepingTables`.
 */
export function tableFilter(tables: readonly string[] | undefined): TableFilter {
  if (tables === undefined) return (table) => !bookkeepingTables.includes(foldedName(table));
  const wanted = new Set(tables.map(foldedName));
  return (table) => wanted.has(foldedName(table));
}

/**
 * Returns true if a reader with this filter receives the changes in a scope. A database-level event
 * has no tables and always matches.
 */
export function isInScope(
  { isFallback = false, needs = [], tables }: Scope,
  isWanted: TableFilter,
): boolean {
  return (tables.length === 0 || tables.some(isWanted)) && needs.every(isWanted) !== isFallback;
}

/**
 * Returns every table name that the request's `tables=` query parameters could mean. A comma may
 * either separate two names or be part of one, so each value is included both whole and split at
 * its commas.
 */
export function namesIn(lists: readonly string[]): string[] {
  return lists.flatMap((list) => [list, ...list.split(',')]);
}

/** A database whose committed version can be read. */
export type Pinnable = Pick<Database, 'pinCommitted'>;

/** Returns the names in the `tables=` parameters that match no table or view in the database. */
export async function unmatchedNames(
  lists: readonly string[],
  database: Pinnable,
): Promise<string[]> {
  const image = database.pinCommitted();
  try {
    const steps = tableNamesOf(image);
    let step = steps.next();
    for (; step.done !== true; step = steps.next())
      await (step.value ?? yieldIfSliceExpired(stepWork));
    const exists = tableFilter(step.value);
    const names = lists.filter((list) => !exists(list)).flatMap((list) => list.split(','));
    return [...new Set(names.filter((name) => !exists(name)))];
  } finally {
    image.release();
  }
}
