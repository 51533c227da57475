import { DqliteError } from '../base/errors.ts';
import { hasKeyword } from '../base/sql-kinds.ts';
import { type ColumnChange, placeOfColumn } from './alter-column-syntax.ts';
import type { CoreConnection } from './engines/core.ts';
import { atomically, quotedName, runOwn, sqlError } from './own-sql.ts';
import { isFailedConstraint } from './sqlite-failures.ts';

/*
 * The definition of a column is replaced in the text of the schema, the way that https://www.sqlite.org/lang_altertable.html
 * describes. SQLite trusts that the rows obey their schema, so each row is written again under the new one, which converts and checks it.
 */

// https://www.sqlite.org/c3ref/c_dbconfig_defensive.html
const option = { foreignKeys: 1002, triggers: 1003 } as const;

/** Changes a column, completely or not at all. @throws DqliteError */
export function alterColumn(connection: CoreConnection, change: ColumnChange): void {
  const { core, pointer } = connection;
  const counts = connection.counts();
  const hasForeignKeys = connection.holds('PRAGMA foreign_keys');
  // The rows keep their meaning, so nothing should act on their update.
  core.build.configure(pointer, option.foreignKeys, 0);
  core.build.configure(pointer, option.triggers, 0);
  try {
    atomically(connection, () => replaceDefinition(connection, change));
  } catch (error) {
    if (error instanceof DqliteError) connection.forgetSchema();
    throw error;
  } finally {
    if (!core.broken) {
      core.build.configure(pointer, option.foreignKeys, hasForeignKeys ? 1 : 0);
      core.build.configure(pointer, option.triggers, 1);
      connection.setCounts(counts);
    }
  }
}

function replaceDefinition(connection: CoreConnection, change: ColumnChange): void {
  const { table, create } = tableOf(connection, change);
  const changed = changedSchema(connection, table, create, change);
  const [name, column] = [`main.${quotedName(table)}`, quotedName(change.column)];
  const rewrite = `UPDATE OR ABORT ${name} SET ${column} = ${column}`;
  const keys = keysOf(connection, table);
  // Rows from before an ADD COLUMN lack the value, and would show the new default.
  runOwn(connection, rewrite);
  runOwn(connection, 'PRAGMA writable_schema=ON');
  runOwn(
    connection,
    "UPDATE main.sqlite_master SET sql = ? WHERE type = 'table' AND name = ?",
    changed,
    table,
  );
  connection.forgetSchema();
  if (!hasKeys(connection, table, keys)) throw needsRebuild(change.column);
  try {
    // The column may have another collation.
    runOwn(connection, `REINDEX ${name}`);
    runOwn(connection, rewrite);
  } catch (error) {
    if (!isFailedConstraint(error)) throw error;
    throw DqliteError.fromSqlite(
      error.wire,
      `${error.message}: a row does not fit the new definition of the column, so change the rows first`,
    );
  }
  // Last, because SQLite then forgets the changed schema if the transaction is rolled back.
  const version = runOwn(connection, 'PRAGMA main.schema_version')[0]?.[0];
  runOwn(connection, `PRAGMA main.schema_version=${Number(version) + 1}`);
}

/** The name of the table as the schema has it, and its CREATE TABLE. @throws DqliteError */
function tableOf(connection: CoreConnection, { schema, table }: ColumnChange) {
  // A temporary table hides another one of the same name.
  const query = `SELECT schema, name, type FROM pragma_table_list(?1) WHERE ?2 = '' OR schema = ?2 COLLATE NOCASE
    ORDER BY schema <> 'temp', schema <> 'main'`;
  const [foundIn, name, type] = runOwn(connection, query, table, schema ?? '')[0] ?? [];
  if (typeof name !== 'string') throw sqlError(`no such table: ${table}`);
  if (foundIn !== 'main' || type !== 'table' || name.toLowerCase().startsWith('sqlite_')) {
    throw sqlError(
      `ALTER COLUMN changes only ordinary tables of the main database, and ${table} is none`,
    );
  }
  const create = runOwn(
    connection,
    "SELECT sql FROM main.sqlite_master WHERE type = 'table' AND name = ?",
    name,
  )[0]?.[0];
  return { table: name, create: String(create) };
}

/** The CREATE TABLE with the new definition, which SQLite has compiled once. @throws DqliteError */
function changedSchema(
  connection: CoreConnection,
  table: string,
  create: string,
  change: ColumnChange,
): string {
  const { column, definition, newName } = change;
  const query =
    "SELECT cid, hidden, name = ?3 COLLATE NOCASE FROM pragma_table_xinfo(?1, 'main') WHERE name = ?2 COLLATE NOCASE";
  const [position, isGenerated, keepsName] =
    runOwn(connection, query, table, column, newName)[0] ?? [];
  if (position === undefined) throw sqlError(`no such column: ${quotedName(column)}`);
  if (keepsName !== 1n)
    throw sqlError('ALTER COLUMN cannot rename a column: use ALTER TABLE RENAME COLUMN');
  const { start, end } = placeOfColumn(create, Number(position));
  const countsRows = (text: string): boolean => hasKeyword(text, 'AUTOINCREMENT');
  if (isGenerated !== 0n || countsRows(definition) !== countsRows(create.slice(start, end)))
    throw needsRebuild(column);
  const changed = `${create.slice(0, start)}${definition}${create.slice(end)}`;
  // The schema has each table as "CREATE TABLE name". As a temporary table the name is free.
  const trial = `EXPLAIN CREATE TEMP TABLE ${changed.slice('CREATE TABLE '.length)}`;
  try {
    runOwn(connection, trial);
  } catch (error) {
    // The place of the mistake is not one in the client's text.
    throw error instanceof DqliteError
      ? DqliteError.restored(error.code, error.wire, error.message)
      : error;
  }
  return changed;
}

/** Everything in a definition that decides how rows and automatic indexes are stored, as a text. */
function keysOf(connection: CoreConnection, table: string): string {
  const columns = "SELECT pk, hidden FROM pragma_table_xinfo(?, 'main')";
  const indexes = `SELECT list.name, list.origin, info.cid, info.desc, CASE WHEN own.wr THEN upper(info.coll) END
    FROM pragma_table_list(?1) AS own, pragma_index_list(?1, 'main') AS list, pragma_index_xinfo(list.name, 'main') AS info
    WHERE own.schema = 'main' AND list.origin <> 'c' ORDER BY list.name, info.seqno`;
  return [columns, indexes].map((query) => runOwn(connection, query, table).join(';')).join('\n');
}

/** SQLITE_CORRUPT */
const malformedSchema = 11;

function hasKeys(connection: CoreConnection, table: string, keys: string): boolean {
  try {
    return keysOf(connection, table) === keys;
  } catch (error) {
    // SQLite finds an automatic index that the new definition does not ask for.
    if (error instanceof DqliteError && (error.wire & 0xff) === malformedSchema) return false;
    throw error;
  }
}

function needsRebuild(column: string): DqliteError {
  return sqlError(
    `ALTER COLUMN cannot change whether ${column} is a key, unique or generated: make a new table and copy the rows, or use CREATE UNIQUE INDEX`,
  );
}
