import type { CoreConnection } from './engines/core.ts';

/*
 * Tools for migrations change a table by making a new one, copying the rows, dropping the old one and renaming the new one. With
 * foreign keys on, the DROP TABLE would delete the rows of all child tables. These tools rely on SQLite's default, which is off, or
 * switch foreign keys off on another connection. So a table that is being rebuilt is dropped without them.
 */

/** What Drizzle and Alembic put before the name of the new table. */
const prefixes = ['__new_', '_alembic_tmp_'];

/** SQLITE_DBCONFIG_ENABLE_FKEY. Unlike the pragma it works inside a transaction. */
const enableForeignKeys = 1002;

/** Whether foreign keys are on, and a tool rebuilds this table. @param table one character for each byte */
export function isRebuilt(connection: CoreConnection, table: string): boolean {
  if (!connection.holds('PRAGMA foreign_keys')) return false;
  const names = prefixes.map((prefix) => `'${prefix}${table.replaceAll("'", "''")}'`);
  return connection.holds(
    `SELECT 1 FROM main.sqlite_master WHERE type = 'table' AND name COLLATE NOCASE IN (${names.join()})`,
  );
}

/** Makes a step of a statement with foreign keys off. SQLite compiles the statement again for it. */
export function withoutForeignKeys<Result>(connection: CoreConnection, step: () => Result): Result {
  const { core, pointer } = connection;
  core.build.configure(pointer, enableForeignKeys, 0);
  try {
    return step();
  } finally {
    if (!core.broken) core.build.configure(pointer, enableForeignKeys, 1);
  }
}
