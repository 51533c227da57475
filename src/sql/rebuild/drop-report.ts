import { foldCase, isSameName } from '../../base/sql-kinds.ts';
import { quotedName } from '../../base/sql-names.ts';
import type { CoreConnection } from '../engines/core.ts';
import { childRows, deleteActionOf, type ForeignKey, foreignKeys } from '../foreign-keys.ts';
import { runOwn } from '../own-sql.ts';
import type { DropEffects, PostponedActions } from './schema-log.ts';

/**
 * Calls `drop`, which runs the ON DELETE actions of a table, and counts the rows that they delete or
 * change in other tables. SQLite does not report those. Returns no report if there are none.
 */
export function reportActions(
  connection: CoreConnection,
  { isConfirmed, parent: name, restoredBy = [] }: Partial<PostponedActions>,
  drop: () => void,
): DropEffects {
  const table = name && foreignKeys(connection, name)[0]?.parent;
  if (!table) {
    drop();
    return { reports: [], affected: [] };
  }
  const reached = new Map<string, ForeignKey[]>([[table, []]]);
  for (const parent of reached.keys()) {
    for (const key of foreignKeys(connection, parent)) {
      if (deleteActionOf(key) === undefined || isSameName(key.child, table)) continue;
      reached.set(key.child, [...(reached.get(key.child) ?? []), key]);
    }
  }
  reached.delete(table);
  const before = new Map(
    [...reached].map(([child, keys]) => [child, countRows(connection, child, keys)]),
  );
  drop();
  const children = [...reached].flatMap(([child, keys]) => {
    const after = countRows(connection, child, keys);
    const [deleted = 0, ...unlinked] = after.map(
      (count, i) => (before.get(child)?.[i] ?? 0) - count,
    );
    const changed = Math.max(deleted, ...unlinked) - deleted;
    return deleted > 0 || changed > 0 ? [{ table: child, deleted, changed }] : [];
  });
  const affected = (isConfirmed ? [] : children).map(({ deleted, table: child }) => ({
    parent: table,
    names: [foldCase(child)],
    keys: reached.get(child) ?? [],
    minRows: deleted > 0 ? (before.get(child)?.[0] ?? 0) : 0,
    mayBeRestored: deleted > 0 && restoredBy.includes(foldCase(child)),
  }));
  return { reports: children.length === 0 ? [] : [{ table, children }], affected };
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
