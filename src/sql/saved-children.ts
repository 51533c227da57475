import { isSameName } from '../base/sql-kinds.ts';
import type { CoreConnection } from './engines/core.ts';
import { countReferences, type ForeignKey, foreignKeys, hasReference } from './foreign-keys.ts';
import { quotedName, runOwn } from './own-sql.ts';

/** The tables that would lose rows if a parent table were dropped with its cascades. */
export interface SavedChildren {
  /** Those whose rows are also in a backup table, which the cascades do not reach. */
  readonly saved: string[];
  readonly unsaved: string[];
}

/**
 * Finds out which descendants of `parent` have a backup. A migration that expects DROP TABLE to
 * cascade makes these backups first, and inserts their rows again afterwards.
 */
export function savedChildren(connection: CoreConnection, parent: string): SavedChildren {
  const reached = new Set([parent]);
  const cascades: ForeignKey[] = [];
  for (const table of reached) {
    for (const key of foreignKeys(connection, table)) {
      if (!key.cascades || key.child === parent || countReferences(connection, [key]) === 0)
        continue;
      reached.add(key.child);
      cascades.push(key);
    }
  }
  const found: SavedChildren = { saved: [], unsaved: [] };
  for (const key of cascades) {
    found[hasBackup(connection, key) ? 'saved' : 'unsaved'].push(key.child);
  }
  return found;
}

/**
 * Returns true if rows are parked in a table other than `copy` that cannot be meant to stay: a
 * temporary table, or one without any key that this transaction has created. They may be child rows
 * in another form.
 */
export function hasScratchRows(connection: CoreConnection, copy: string): boolean {
  const created = connection.schemaLog.changes.flatMap((change) =>
    change.action === 'create' ? [change.table] : [],
  );
  const isNew = (name: string): boolean => created.some((one) => isSameName(one, name));
  const namesIn = (query: string): string[] =>
    runOwn(connection, query)
      .map(([name]) => String(name))
      .filter((name) => name !== copy);
  const temporary = connection.hasTemporary ? namesIn(temporaryTables) : [];
  return [
    ...temporary.map((name) => `temp.${quotedName(name)}`),
    ...namesIn(tablesWithoutKeys)
      .filter(isNew)
      .map((name) => `main.${quotedName(name)}`),
  ].some((table) => runOwn(connection, `SELECT 1 FROM ${table} LIMIT 1`).length > 0);
}

const temporaryTables = "SELECT name FROM temp.sqlite_master WHERE type = 'table' AND rootpage > 0";
const tablesWithoutKeys = `SELECT name FROM main.sqlite_master AS t WHERE type = 'table' AND rootpage > 0
  AND NOT EXISTS (SELECT 1 FROM pragma_table_info(t.name, 'main') WHERE pk > 0)
  AND NOT EXISTS (SELECT 1 FROM pragma_foreign_key_list(t.name, 'main'))`;

function hasBackup(connection: CoreConnection, key: ForeignKey): boolean {
  const columns = runOwn(connection, "SELECT name FROM pragma_table_info(?, 'main')", key.child)
    .map(([name]) => quotedName(String(name)))
    .join();
  const rows = `SELECT ${columns} FROM main.${quotedName(key.child)} AS c WHERE ${hasReference(key)}`;
  for (const schema of connection.hasTemporary ? ['temp', 'main'] : ['main']) {
    for (const name of possibleBackups(connection, key.child, schema)) {
      const missing = `${rows} EXCEPT SELECT ${columns} FROM ${schema}.${quotedName(name)} LIMIT 1`;
      if (runOwn(connection, missing).length === 0) return true;
    }
  }
  return false;
}

/**
 * A backup has the same columns as its table, unlike an audit log, and no foreign keys, unlike a
 * sibling or a replacement. Generated columns do not count, because a backup may omit them.
 */
function possibleBackups(connection: CoreConnection, table: string, schema: string): string[] {
  const generated = "SELECT name FROM pragma_table_xinfo(?1, 'main') WHERE hidden";
  const columnsOf = (source: string): string =>
    `(SELECT group_concat(lower(name)) FROM pragma_table_info(${source}) WHERE name NOT IN (${generated}))`;
  const query = `SELECT name FROM ${schema}.sqlite_master AS t WHERE type = 'table' AND rootpage > 0
    AND NOT EXISTS (SELECT 1 FROM pragma_foreign_key_list(t.name, ?2))
    AND ${columnsOf('t.name, ?2')} = ${columnsOf("?1, 'main'")}`;
  return runOwn(connection, query, table, schema).map(([name]) => String(name));
}
