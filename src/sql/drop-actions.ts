import { foldCase, isSameName } from '../base/sql-kinds.ts';
import type { CoreConnection } from './engines/core.ts';
import { childRows, type ForeignKey, foreignKeys, withoutForeignKeys } from './foreign-keys.ts';
import { quotedName, runOwn } from './own-sql.ts';
import type { PostponedActions } from './schema-log.ts';

/** Call this just before parent rows are deleted with foreign keys disabled. */
export function postpone(connection: CoreConnection, key: ForeignKey): PostponedActions {
  const query = `SELECT json_group_array(DISTINCT ${referenceOf(key)}) ${childRows(key, 'orphans')}`;
  const spared = String(runOwn(connection, query)[0]?.[0]);
  return { child: foldCase(key.child), parent: foldCase(key.parent), spared, restoredBy: [] };
}

/**
 * Deletes or updates child rows as their keys demand, and continues with their descendants. SQLite
 * cannot do this, because it refuses to write to a table whose parent is missing. Returns the
 * actions of those descendants, whose rows may now lack a parent too.
 * @param rows whether rows whose parent has come back are affected too
 */
export function applyActions(
  connection: CoreConnection,
  first: PostponedActions,
  rows: 'all' | 'orphans',
): PostponedActions[] {
  const counts = connection.counts();
  const queue = [first];
  for (const actions of queue) {
    for (const key of keysOf(connection, actions)) {
      const write = writeOf(key);
      const owed = owedReferences(key, actions === first ? rows : 'orphans');
      if (write === undefined || runOwn(connection, `${owed} LIMIT 1`, actions.spared).length === 0)
        continue;
      // A trigger may delete the parents of any table.
      const hasTriggers = runOwn(connection, triggersOfTable, key.child).length > 0;
      const affected = foreignKeys(connection, hasTriggers ? '' : key.child);
      queue.push(...affected.map((one) => postpone(connection, one)));
      const sql = `${write} WHERE ${referenceOf(key)} IN (${owed})`;
      withoutForeignKeys(connection, () => runOwn(connection, sql, actions.spared));
    }
  }
  connection.setCounts(counts);
  return queue.slice(1);
}

/** Returns true if a row of the child table has lost its parent since the actions were postponed. */
export function hasOrphans(connection: CoreConnection, actions: PostponedActions): boolean {
  return keysOf(connection, actions).some(
    (key) =>
      runOwn(connection, `${owedReferences(key, 'orphans')} LIMIT 1`, actions.spared).length > 0,
  );
}

const triggersOfTable =
  "SELECT 1 FROM main.sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE";

function keysOf(connection: CoreConnection, { child, parent }: PostponedActions): ForeignKey[] {
  return foreignKeys(connection, parent).filter((key) => isSameName(key.child, child));
}

function writeOf({ child, from, onDelete, replacements }: ForeignKey): string | undefined {
  const table = `main.${quotedName(child)} AS c`;
  if (onDelete === 'CASCADE') return `DELETE FROM ${table}`;
  if (!onDelete.startsWith('SET')) return undefined;
  return `UPDATE OR ABORT ${table} SET (${from.map(quotedName).join()}) = (${replacements.join()})`;
}

function owedReferences(key: ForeignKey, rows: 'all' | 'orphans'): string {
  const reference = referenceOf(key);
  return `SELECT ${reference} ${childRows(key, rows)} AND ${reference} NOT IN (SELECT value FROM json_each(?1))`;
}

/** Returns an expression for the key of the child row `c`, as one string. */
function referenceOf({ from }: ForeignKey): string {
  return `hex(${from.map((name) => `quote(c.${quotedName(name)})`).join(" || ',' || ")})`;
}
