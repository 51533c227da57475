import { DqliteError } from '../base/errors.ts';
import { quotedName } from '../base/sql-names.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { type Statement, storageClass } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';

/** An SQL value. Integers are represented as BigInts. */
export type SqlValue = null | bigint | number | string | Uint8Array;

/**
 * Runs an internal statement as part of a client's statement, and returns its rows. Anything that
 * interrupts the client's statement interrupts this one too.
 * @throws DqliteError
 */
export function runOwn(
  connection: CoreConnection,
  sql: string,
  ...values: (bigint | string | Uint8Array)[]
): SqlValue[][] {
  const rows: SqlValue[][] = [];
  ownRows(connection, sql, values, (row) => void rows.push(row));
  return rows;
}

/** Like `runOwn`, but passes each row to a callback as it is produced. */
export function ownRows(
  connection: CoreConnection,
  sql: string,
  values: readonly (bigint | string | Uint8Array)[],
  onRow: (row: SqlValue[]) => void,
): void {
  connection.untracked(() => {
    const { statement } = connection.prepare(Buffer.from(sql));
    if (statement === undefined) return;
    try {
      for (const [i, value] of values.entries()) bind(statement, i + 1, value);
      while (statement.step()) {
        onRow(Array.from({ length: statement.columnCount }, (_, i) => columnValue(statement, i)));
      }
    } finally {
      statement.finalize();
    }
  });
}

/**
 * Runs several internal statements atomically, as if they were a single write by the client. Like
 * any write, they see the newest version of the database.
 */
export function atomically<Result>(connection: CoreConnection, work: () => Result): Result {
  // Releasing the outermost savepoint is a commit, which would replicate pages even after ROLLBACK TO.
  const undoing = connection.autocommit
    ? ['ROLLBACK']
    : ['ROLLBACK TO dqlited_own', 'RELEASE dqlited_own'];
  runOwn(connection, 'SAVEPOINT dqlited_own');
  try {
    const result = work();
    runOwn(connection, 'RELEASE dqlited_own');
    return result;
  } catch (error) {
    // Skip the rollback if no transaction is open. After some errors, SQLite has already rolled
    // back everything, including the savepoint.
    if (error instanceof DqliteError && !connection.autocommit)
      for (const sql of undoing) connection.holds(sql);
    throw error;
  }
}

/**
 * Returns the name of an ordinary table as the schema spells it.
 * @param schema in upper case
 */
export function findTable(
  connection: CoreConnection,
  name: string,
  schema = 'MAIN',
): string | undefined {
  if (schema !== 'MAIN' && !connection.hasTemporary) return undefined;
  const query = `SELECT name FROM ${quotedName(schema)}.sqlite_master WHERE type = 'table' AND rootpage > 0 AND name = ? COLLATE NOCASE`;
  return runOwn(connection, query, name)[0]?.[0]?.toString();
}

export function hasTriggers(connection: CoreConnection, table: string): boolean {
  const query =
    "SELECT 1 FROM main.sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE";
  return runOwn(connection, query, table).length > 0;
}

/** Returns true if a table, index, view or trigger has exactly this name, and the given type if any. */
export function isInSchema(connection: CoreConnection, name: string, type?: 'view'): boolean {
  return (connection.hasTemporary ? ['main', 'temp'] : ['main']).some((schema) => {
    const query = `SELECT type FROM ${schema}.sqlite_master WHERE name = ?`;
    return runOwn(connection, query, name).some(([found]) => type === undefined || found === type);
  });
}

/** Returns SQLITE_ERROR with a custom message. */
export function sqlError(message: string): DqliteError {
  return DqliteError.fromSqlite(resultCode.error, message);
}

function bind(statement: Statement, index: number, value: bigint | string | Uint8Array): void {
  if (typeof value === 'bigint') statement.bindInteger(index, value);
  else if (typeof value === 'string') statement.bindText(index, Buffer.from(value));
  else statement.bindBlob(index, value);
}

function columnValue(statement: Statement, column: number): SqlValue {
  switch (statement.columnType(column)) {
    case storageClass.integer:
      return statement.columnInteger(column);
    case storageClass.float:
      return statement.columnFloat(column);
    case storageClass.text:
      return Buffer.from(statement.columnBytes(column)).toString();
    case storageClass.blob:
      return statement.columnBytes(column).slice();
    default:
      return null;
  }
}
