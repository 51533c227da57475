import { assert } from '../base/assert.ts';
import { DqliteError } from '../base/errors.ts';
import { hasKeyword } from '../base/sql-kinds.ts';
import { SqlLexer } from '../base/sql-lexer.ts';
import { quotedName } from '../base/sql-names.ts';
import { TableText } from '../base/table-text.ts';
import type { CoreConnection } from '../sql/engines/core.ts';
import { atomically, runOwn, sqlError } from '../sql/own-sql.ts';
import type { CommitCheck } from '../sql/rebuild/schema-log.ts';
import { isFailedConstraint } from '../sql/sqlite-failures.ts';
import { checkForeignKeys } from './alter-column-foreign-keys.ts';
import { refuseUnrequestedLoss, rewriteRows } from './alter-column-rows.ts';
import type { ColumnChange } from './alter-column-syntax.ts';
import { resizeVectorIndexes } from './vector-index.ts';

/*
 * ALTER COLUMN rebuilds the table: it sets the rows aside, replaces the definition while the table
 * and its indexes are empty, and inserts the rows again. No stored row or index entry outlives the
 * definition it was written under, and INSERT converts and checks each row.
 *
 * https://www.sqlite.org/lang_altertable.html drops the old table and renames a new one. Refilling
 * the same table instead leaves its indexes, triggers, views and statistics in place.
 */

// Option codes for `sqlite3_db_config`: https://www.sqlite.org/c3ref/c_dbconfig_defensive.html
const option = { foreignKeys: 1002, triggers: 1003 } as const;

/**
 * Redefines a column atomically.
 * @throws DqliteError
 */
export function alterColumn(connection: CoreConnection, change: ColumnChange): void {
  const { core, pointer } = connection;
  const counts = connection.counts();
  const inTransaction = !connection.autocommit;
  let check: CommitCheck | undefined;
  let wasSound = true;
  const hasForeignKeys = connection.holds('PRAGMA foreign_keys');
  // Disable foreign keys and triggers. Changing the column deletes and reinserts the table's rows,
  // but they are logically unchanged, so that must not fire cascades or triggers.
  core.build.configure(pointer, option.foreignKeys, 0);
  core.build.configure(pointer, option.triggers, 0);
  try {
    atomically(connection, () => {
      const { table, create } = tableOf(connection, change);
      const changed = changedSchema(connection, table, create, change);
      wasSound =
        runOwn(connection, `PRAGMA main.quick_check(${quotedName(table)})`)[0]?.[0] === 'ok';
      if (!wasSound)
        refuseUnrequestedLoss(connection, table, new TableText(create), new TableText(changed));
      rewriteRows(connection, table, () => {
        replaceSchema(connection, table, changed, change);
        resizeVectorIndexes(connection, table, change.column);
      });
      if (hasForeignKeys) check = checkForeignKeys(connection, table, change.column, inTransaction);
    });
    const { history } = connection.schemaLog;
    if (check !== undefined) history.checks = [...history.checks, check];
  } catch (error) {
    if (!isFailedConstraint(error)) throw error;
    // An UPDATE of rows that were never converted could change other values than those it names.
    const advice = wasSound
      ? 'a row does not fit the new definition of the column, so change the rows first'
      : 'the rows already violate the old definition, so run the repair that the import printed, or copy them into a new table';
    throw DqliteError.fromSqlite(error.wire, `${error.message}: ${advice}`);
  } finally {
    if (!core.broken) {
      core.build.configure(pointer, option.foreignKeys, hasForeignKeys ? 1 : 0);
      core.build.configure(pointer, option.triggers, 1);
      connection.setCounts(counts);
    }
  }
}

/**
 * Replaces the CREATE TABLE statement of an empty table.
 * @throws DqliteError
 */
function replaceSchema(
  connection: CoreConnection,
  table: string,
  create: string,
  { column }: ColumnChange,
): void {
  const keys = keysOf(connection, table);
  const version = runOwn(connection, 'PRAGMA main.schema_version')[0]?.[0];
  try {
    runOwn(connection, 'PRAGMA writable_schema=ON');
    const update = "UPDATE main.sqlite_master SET sql = ? WHERE type = 'table' AND name = ?";
    runOwn(connection, update, create, table);
  } finally {
    // Discarding the cached schema also restores the client's own setting of writable_schema.
    if (!connection.core.broken) connection.forgetSchema();
  }
  // Setting the schema version makes SQLite discard its parsed schema on any later rollback. This
  // must come after `forgetSchema`, which would cancel that effect.
  runOwn(connection, `PRAGMA main.schema_version=${Number(version) + 1}`);
  if (!hasKeys(connection, table, keys)) throw needsRebuild(column);
}

/**
 * Looks up the table's canonical name and its CREATE TABLE statement.
 * @throws DqliteError
 */
function tableOf(connection: CoreConnection, { schema, table }: ColumnChange) {
  // Sort `temp` first, because a temporary table shadows any other table of the same name.
  const query = `SELECT schema, name, type FROM pragma_table_list(?1) WHERE ?2 = '' OR schema = ?2 COLLATE NOCASE
    ORDER BY schema <> 'temp', schema <> 'main'`;
  const [foundIn, name, type] = runOwn(connection, query, table, schema ?? '')[0] ?? [];
  if (typeof name !== 'string') throw sqlError(`no such table: ${table}`);
  if (foundIn !== 'main' || type !== 'table' || name.toLowerCase().startsWith('sqlite_')) {
    throw sqlError(
      `ALTER COLUMN changes only ordinary tables of the main database, and ${table} is not one`,
    );
  }
  const create = runOwn(
    connection,
    "SELECT sql FROM main.sqlite_master WHERE type = 'table' AND name = ?",
    name,
  )[0]?.[0];
  return { table: name, create: String(create) };
}

/**
 * Returns the CREATE TABLE statement with the new column definition, after checking that SQLite can
 * compile it.
 * @throws DqliteError
 */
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
  const tokens = new TableText(create).columns[Number(position)]?.tokens;
  const [start, end] = [tokens?.[0]?.start, tokens?.at(-1)?.end];
  assert(start !== undefined && end !== undefined, 'CREATE TABLE defines every column');
  const countsRows = (text: string): boolean => hasKeyword(text, 'AUTOINCREMENT');
  if (isGenerated !== 0n || countsRows(definition) !== countsRows(create.slice(start, end)))
    throw needsRebuild(column);
  const changed = `${create.slice(0, start)}${definition}${create.slice(end)}`;
  try {
    runOwn(connection, trialOf(connection, table, changed));
  } catch (error) {
    // Drop the error position, because it refers to the generated CREATE TABLE statement rather
    // than to the client's SQL.
    throw error instanceof DqliteError
      ? DqliteError.restored(error.code, error.wire, error.message)
      : error;
  }
  return changed;
}

/**
 * Returns an EXPLAIN CREATE TEMP TABLE statement for the new table definition. Compiling it
 * validates the definition without creating anything. It uses the table's original name, unless a
 * temporary table already has that name.
 */
function trialOf(connection: CoreConnection, table: string, create: string): string {
  // Skip past the table name in the stored SQL, which always starts with "CREATE TABLE name". The
  // trial table reuses that name if possible, because a CHECK constraint may qualify a column with
  // it.
  const lexer = new SqlLexer(create, 'CREATE TABLE '.length);
  lexer.next();
  const taken = 'SELECT 1 FROM temp.sqlite_schema WHERE name = ? COLLATE NOCASE';
  let name = table;
  while (connection.hasTemporary && runOwn(connection, taken, name).length > 0) name += '_';
  return `EXPLAIN CREATE TEMP TABLE ${quotedName(name)}${create.slice(lexer.end)}`;
}

/**
 * Serializes a table's keys, generated columns and automatic indexes to a string for comparison.
 */
function keysOf(connection: CoreConnection, table: string): string {
  const columns = "SELECT pk, hidden FROM pragma_table_xinfo(?, 'main')";
  const indexes = `SELECT list.name, list.origin, info.cid
    FROM pragma_index_list(?1, 'main') AS list, pragma_index_info(list.name, 'main') AS info
    WHERE list.origin <> 'c' ORDER BY list.name, info.seqno`;
  return [columns, indexes].map((query) => runOwn(connection, query, table).join(';')).join('\n');
}

/** SQLITE_CORRUPT */
const malformedSchema = 11;

function hasKeys(connection: CoreConnection, table: string, keys: string): boolean {
  try {
    return keysOf(connection, table) === keys;
  } catch (error) {
    // SQLite reports corruption if the schema contains an automatic index that the new table
    // definition does not require.
    if (error instanceof DqliteError && (error.wire & 0xff) === malformedSchema) return false;
    throw error;
  }
}

function needsRebuild(column: string): DqliteError {
  return sqlError(
    `ALTER COLUMN cannot change whether ${column} is a key, unique or generated: make a new table and copy the rows, or use CREATE UNIQUE INDEX`,
  );
}
