import { DqliteError } from '../base/errors.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { type Statement, storageClass } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';

/** A value of SQL. An integer is a BigInt. */
export type SqlValue = null | bigint | number | string | Uint8Array;

/**
 * Runs a statement of this server as a part of a client's statement, and returns its rows. Whatever stops the client's statement
 * stops this one, too.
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

/** Like `runOwn`, but passes on each row as it is found. */
export function ownRows(
  connection: CoreConnection,
  sql: string,
  values: readonly (bigint | string | Uint8Array)[],
  onRow: (row: SqlValue[]) => void,
): void {
  connection.unnoted(() => {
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
 * Runs several statements of this server as one write of a client: completely or not at all, and on the version on which writes build.
 * @throws DqliteError
 */
export function atomically(connection: CoreConnection, work: () => void): void {
  runOwn(connection, 'SAVEPOINT dqlited_own');
  try {
    work();
    runOwn(connection, 'RELEASE dqlited_own');
  } catch (error) {
    // After some errors SQLite has rolled back everything, the savepoint too.
    if (error instanceof DqliteError && !connection.autocommit) {
      connection.holds('ROLLBACK TO dqlited_own');
      connection.holds('RELEASE dqlited_own');
    }
    throw error;
  }
}

/** A name as a part of SQL. */
export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** SQLITE_ERROR with a message of this server. */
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
