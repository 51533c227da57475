import type { CoreConnection } from './engines/core.ts';

/*
 * Migration tools alter a table by creating a new one, copying the rows, dropping the old table and
 * renaming the new one. With foreign keys enabled, the DROP TABLE would cascade to the rows of
 * child tables. These tools expect foreign keys to be off, either because that is SQLite's default
 * or because they disabled them on a different connection. A table that is being rebuilt is
 * therefore dropped with foreign keys disabled.
 */

/**
 * The prefixes that the migration tools Drizzle and Alembic add to a table's name when they rebuild
 * it.
 */
const prefixes = ['__new_', '_alembic_tmp_'];

/** SQLITE_DBCONFIG_ENABLE_FKEY. Unlike the pragma, it works inside a transaction. */
const enableForeignKeys = 1002;

/**
 * Returns true if foreign keys are enabled and a migration tool is rebuilding this table.
 * @param table the table name, decoded as Latin-1
 */
export function isRebuilt(connection: CoreConnection, table: string): boolean {
  if (!connection.holds('PRAGMA foreign_keys')) return false;
  const names = prefixes.map((prefix) => `'${prefix}${table.replaceAll("'", "''")}'`);
  return connection.holds(
    `SELECT 1 FROM main.sqlite_master WHERE type = 'table' AND name COLLATE NOCASE IN (${names.join()})`,
  );
}

/**
 * Calls `step` with foreign keys disabled. Changing that option makes SQLite recompile the
 * statement, so it takes effect even though the statement is already prepared.
 */
export function withoutForeignKeys<Result>(connection: CoreConnection, step: () => Result): Result {
  const { core, pointer } = connection;
  core.build.configure(pointer, enableForeignKeys, 0);
  try {
    return step();
  } finally {
    if (!core.broken) core.build.configure(pointer, enableForeignKeys, 1);
  }
}
