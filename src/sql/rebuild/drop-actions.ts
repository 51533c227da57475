import { foldCase, isSameName } from '../../base/sql-kinds.ts';
import { quotedName } from '../../base/sql-names.ts';
import type { CoreConnection } from '../engines/core.ts';
import type { ForeignKey } from '../foreign-keys.ts';
import { childRows, deleteActionOf, foreignKeys, withoutForeignKeys } from '../foreign-keys.ts';
import { hasTriggers, runOwn } from '../own-sql.ts';
import { reportActions } from './drop-report.ts';
import type { PostponedActions } from './schema-log.ts';

type Link = Pick<ForeignKey, 'child' | 'parent'>;

/** Call this just before parent rows are deleted with foreign keys disabled. */
export function postpone(connection: CoreConnection, key: ForeignKey): PostponedActions {
  const spared = orphansOf(connection, keysOf(connection, key));
  return { child: foldCase(key.child), parent: foldCase(key.parent), restoredBy: [], spared };
}

/** Returns the references that violate these keys, as a JSON array. */
export function orphansOf(connection: CoreConnection, keys: readonly ForeignKey[]): string {
  const queries = keys.map((key) => `${owedRows(key, 'orphans')} GROUP BY 1`);
  return JSON.stringify(queries.flatMap((query) => runOwn(connection, query, '[]').flat()));
}

/**
 * Deletes or updates child rows as their keys demand, and continues with their descendants. SQLite
 * cannot do this, because it refuses to write to a table whose parent is missing. Returns the
 * actions that it has visited, whose child tables may still have rows without a parent.
 * @param rows whether rows whose parent has come back are affected too
 */
export function applyActions(
  connection: CoreConnection,
  first: PostponedActions,
  rows: 'all' | 'orphans',
): PostponedActions[] {
  const { isConfirmed = false } = first;
  const queue: PostponedActions[] = [{ ...first, restoredBy: [] }];
  const apply = (key: ForeignKey, spared: string, owed: string): void => {
    const action = deleteActionOf(key);
    if (!action || runOwn(connection, `${owed} LIMIT 1`, spared).length === 0) return;
    // A trigger may delete the parents of any table.
    const parent = hasTriggers(connection, key.child) ? undefined : key.child;
    for (const next of foreignKeys(connection, parent))
      queue.push({ ...postpone(connection, next), isConfirmed });
    const write = `${action} WHERE ${referenceOf(key)} IN (${owed})`;
    withoutForeignKeys(connection, () => runOwn(connection, write, spared));
  };
  const counts = connection.counts();
  const restoredBy = rows === 'all' ? first.restoredBy : [];
  const effects = reportActions(connection, { ...first, restoredBy }, () => {
    for (const [index, actions] of queue.entries()) {
      for (const key of keysOf(connection, actions))
        apply(key, actions.spared, owedRows(key, index === 0 ? rows : 'orphans'));
    }
  });
  connection.setCounts(counts);
  connection.schemaLog.addEffects(effects);
  return queue;
}

/** Returns true if a row of the child table has no parent, and is not among those in `spared`. */
export function hasOrphans(connection: CoreConnection, tables: Link, spared: string): boolean {
  const queries = keysOf(connection, tables).map((key) => `${owedRows(key, 'orphans')} LIMIT 1`);
  return queries.some((query) => runOwn(connection, query, spared).length > 0);
}

function keysOf(connection: CoreConnection, { child, parent }: Link): ForeignKey[] {
  return foreignKeys(connection, parent).filter((key) => isSameName(key.child, child));
}

/** Returns a query for the references of child rows, except those in the parameter `spared`. */
function owedRows(key: ForeignKey, rows: 'all' | 'orphans'): string {
  return `SELECT ${referenceOf(key)} AS reference ${childRows(key, rows)}
    AND ${referenceOf(key)} NOT IN (SELECT value FROM json_each(?1))`;
}

/** Returns an expression for the key of the child row `c`, as one string. */
function referenceOf({ from }: ForeignKey): string {
  return `hex(${from.map((name) => `quote(c.${quotedName(name)})`).join(" || ',' || ")})`;
}
