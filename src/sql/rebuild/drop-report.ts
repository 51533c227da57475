import { isSameName } from '../../base/sql-kinds.ts';
import { quotedName } from '../../base/sql-names.ts';
import type { DropReport } from '../engine.ts';
import type { CoreConnection } from '../engines/core.ts';
import { childRows, deleteActionOf, type ForeignKey, foreignKeys } from '../foreign-keys.ts';
import { runOwn } from '../own-sql.ts';

/**
 * Calls `drop`, which runs the ON DELETE actions of a table, and counts the rows that they delete or
 * change in other tables. SQLite does not report those. Returns no report if there are none.
 */
export function reportActions(
  connection: CoreConnection,
  name: string | undefined,
  drop: () => void,
): DropReport[] {
  const table = name && foreignKeys(connection, name)[0]?.parent;
  if (!table) {
    drop();
    return [];
  }
  const reached = new Map<string, ForeignKey[]>([[table, []]]);
  for (const parent of reached.keys()) {
    for (const key of foreignKeys(connection, parent)) {
      if (deleteActionOf(key) === undefined || isSameName(key.child, table)) continue;
      reached.set(key.child, [...(reached.get(key.child) ?? []), key]);
    }
  }
  reached.delete(table);
  const before = [...reached].map(([child, keys]) => countRows(connection, child, keys));
  drop();
  const children = [...reached].flatMap(([child, keys], at) => {
    const after = countRows(connection, child, keys);
    const [deleted = 0, ...unlinked] = after.map((count, i) => (before[at]?.[i] ?? 0) - count);
    const changed = Math.max(deleted, ...unlinked) - deleted;
    return deleted > 0 || changed > 0 ? [{ table: child, deleted, changed }] : [];
  });
  return children.length === 0 ? [] : [{ table, children }];
}

/** Counts a table's rows, and then those that each SET NULL or SET DEFAULT action could change. */
function countRows(connection: CoreConnection, table: string, keys: ForeignKey[]): number[] {
  const changeable = keys
    .filter(({ onDelete }) => onDelete !== 'CASCADE')
    .map((key) => {
      const columns = key.from.map(quotedName).join();
      return `${childRows(key, 'all')} AND (${columns}) IS NOT (${key.replacements.join()})`;
    });
  return [`FROM main.${quotedName(table)}`, ...changeable].map((rows) =>
    Number(runOwn(connection, `SELECT count(*) ${rows}`)[0]?.[0]),
  );
}
