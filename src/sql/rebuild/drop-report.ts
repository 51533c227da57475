import { foldCase, isSameName } from '../../base/sql-kinds.ts';
import { quotedName } from '../../base/sql-names.ts';
import type { CoreConnection } from '../engines/core.ts';
import { childRows, deleteActionOf, type ForeignKey, foreignKeys } from '../foreign-keys.ts';
import { hasTriggers, runOwn } from '../own-sql.ts';
import { checksumsOf } from './restored-rows.ts';
import type { AffectedTable, DropEffects, PostponedActions } from './schema-log.ts';

/** Lists the ordinary tables, except those in which virtual tables keep their data. */
const ordinaryTables = `SELECT name FROM main.sqlite_master AS one
  WHERE type = 'table' AND rootpage > 0 AND name NOT GLOB 'sqlite_*' AND NOT EXISTS (
    SELECT 1 FROM main.sqlite_master WHERE type = 'table' AND rootpage = 0 AND instr(one.name, name || '_') = 1)`;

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
  const reached = tablesReached(connection, table);
  const before = new Map(
    [...reached].map(([child, keys]) => [child, countRows(connection, child, keys)]),
  );
  const saved = [...reached.keys()].filter((child) => restoredBy.includes(foldCase(child)));
  const oldRows = new Map(
    (isConfirmed ? [] : saved).map((child) => [child, checksumsOf(connection, child)]),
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
  const affected = (isConfirmed ? [] : children).map(
    ({ deleted, table: child }): AffectedTable => ({
      table: child,
      parent: table,
      names: [foldCase(child)],
      keys: reached.get(child) ?? [],
      hasDeletions: deleted > 0,
      oldRows: deleted > 0 ? oldRows.get(child) : undefined,
    }),
  );
  return { reports: children.length === 0 ? [] : [{ table, children }], affected };
}

/** Returns the other tables that the actions can reach, each with the keys that lead there. */
function tablesReached(connection: CoreConnection, table: string): Map<string, ForeignKey[]> {
  const reached = new Map<string, ForeignKey[]>([[table, []]]);
  let firesTriggers = false;
  for (const parent of reached.keys()) {
    for (const key of foreignKeys(connection, parent)) {
      if (deleteActionOf(key) === undefined && (parent === table || !key.actsOnUpdate)) continue;
      firesTriggers ||= hasTriggers(connection, key.child);
      if (!isSameName(key.child, table))
        reached.set(key.child, [...(reached.get(key.child) ?? []), key]);
    }
  }
  for (const [name] of firesTriggers ? runOwn(connection, ordinaryTables) : [])
    if (!reached.has(String(name)) && !isSameName(String(name), table))
      reached.set(String(name), []);
  reached.delete(table);
  return reached;
}

/** Counts a table's rows, and then those whose reference each key's actions could clear. */
function countRows(connection: CoreConnection, table: string, keys: ForeignKey[]): number[] {
  const changeable = keys
    .filter(({ actsOnUpdate, onDelete }) => actsOnUpdate || onDelete !== 'CASCADE')
    .map((key) => {
      const columns = key.from.map(quotedName).join();
      return `${childRows(key, 'all')} AND (${columns}) IS NOT (${key.replacements.join()})`;
    });
  return [`FROM main.${quotedName(table)}`, ...changeable].map((rows) =>
    Number(runOwn(connection, `SELECT count(*) ${rows}`)[0]?.[0]),
  );
}
