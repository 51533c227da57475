import type { Scope } from '../changes/change.ts';
import { tableNamesOf } from '../changes/change-finder.ts';
import { foldedName } from '../changes/tokens.ts';
import { giveWay, STEP_WORK } from '../runtime/slices/time-slice.ts';
import type { Database } from '../vfs/versions/database.ts';

/** Which tables a reader wants. */
export type TableFilter = (table: string) => boolean;

/** The counters of AUTOINCREMENT, and the record that the client keeps for `exactlyOnce`. */
const bookkeepingTables = ['sqlite_sequence', 'dqlited_outcomes'];

/** Tables are named as in SQL, where the case of ASCII letters does not count. Without a list, the filter lets through all but the bookkeeping tables. */
export function tableFilter(tables: readonly string[] | undefined): TableFilter {
  if (tables === undefined) return (table) => !bookkeepingTables.includes(foldedName(table));
  const wanted = new Set(tables.map(foldedName));
  return (table) => wanted.has(foldedName(table));
}

/** Whether a reader with this filter gets the changes of a scope. An event of the whole database has no tables. */
export function isInScope(
  { isFallback = false, needs = [], tables }: Scope,
  isWanted: TableFilter,
): boolean {
  return (tables.length === 0 || tables.some(isWanted)) && needs.every(isWanted) !== isFallback;
}

/** The names in the values of `tables=`. A comma separates names, but it may also be part of one. */
export function namesIn(lists: readonly string[]): string[] {
  return lists.flatMap((list) => [list, ...list.split(',')]);
}

/** A database whose committed version can be read. */
export type Pinnable = Pick<Database, 'pinCommitted'>;

/** The names in the values of `tables=` that match none of the tables and views of a database. */
export async function unmatchedNames(
  lists: readonly string[],
  database: Pinnable,
): Promise<string[]> {
  const image = database.pinCommitted();
  try {
    const steps = tableNamesOf(image);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) await (step.value ?? giveWay(STEP_WORK));
    const exists = tableFilter(step.value);
    const names = lists.filter((list) => !exists(list)).flatMap((list) => list.split(','));
    return [...new Set(names.filter((name) => !exists(name)))];
  } finally {
    image.release();
  }
}
