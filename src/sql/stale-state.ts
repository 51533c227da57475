import { quotedName } from '../base/sql-names.ts';
import type { CoreConnection } from './engines/core.ts';
import { runOwn } from './own-sql.ts';
import { isCorruption, isDeterministic } from './sqlite-failures.ts';

/*
 * SQLite carries some state from one transaction to the next without checking that it is still
 * valid. Our connections outlive their clients, and replay statements to validate them, so they
 * must always behave like a fresh connection.
 */

/**
 * Releases a snapshot that a failed statement has left behind. If an R*Tree has a node open while
 * SQLite rolls back, the read transaction stays open, and the next BEGIN would otherwise continue
 * on its old snapshot.
 */
export function releaseLeftoverSnapshot(connection: CoreConnection): void {
  const isLeftOver =
    connection.autocommit &&
    connection.transactionState('any') !== 'none' &&
    !connection.core.isRunning(connection.pointer);
  if (!isLeftOver) return;
  connection.holds('BEGIN');
  connection.holds('ROLLBACK');
}

/**
 * Makes SQLite recompile a statement against the schema of the version that it will read. Call this
 * before running EXPLAIN or one of `schemaPragmas`.
 */
export function refreshSchemaPragmas(connection: CoreConnection): void {
  const hasNoSnapshot =
    !connection.autocommit &&
    connection.concurrent === undefined &&
    connection.transactionState('any') === 'none';
  // Make SQLite check its cached schema against the database, normally by running a trivial query.
  // In a deferred transaction that has not read yet, that query would take the snapshot too early,
  // so discard the cached schema instead.
  if (hasNoSnapshot) connection.forgetSchema();
  else runOwn(connection, 'SELECT 1 FROM main.sqlite_schema WHERE 0');
  connection.core.expireStatements(connection);
}

/**
 * Makes SQLite recompile `PRAGMA optimize` with the schema already loaded, so that the session's
 * `plannedTables` can be marked in it.
 */
export function refreshPlannedTables(connection: CoreConnection): void {
  runOwn(connection, 'SELECT 1 FROM main.sqlite_schema WHERE 0');
  connection.core.expireStatements(connection);
}

/**
 * Refreshes the cached structure of the FTS5 indexes. Call this before running one of
 * `integrityPragmas`, because FTS5 revalidates that cache when a cursor opens, but not for an
 * integrity check.
 */
export function refreshFullTextIndexes(connection: CoreConnection): void {
  const tables = runOwn(
    connection,
    "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0 AND sql LIKE '%fts5%'",
  );
  for (const [name] of tables) {
    try {
      runOwn(connection, `SELECT 1 FROM main.${quotedName(String(name))} WHERE rowid = 0`);
    } catch (error) {
      // Ignore an unreadable table here, since the integrity check itself will report it.
      if (!isDeterministic(error) && !isCorruption(error)) throw error;
    }
  }
}
