import type { CoreConnection } from './engines/core.ts';
import { quotedName, runOwn } from './own-sql.ts';
import { isCorruption, isDeterministic } from './sqlite-failures.ts';

/*
 * SQLite keeps some state from one transaction to the next without checking that it still holds.
 * Our connections outlive their clients, and replay statements to validate them, so they must
 * always answer as a new connection would.
 */

/**
 * Call this after a statement has failed. If an R*Tree has a node open while SQLite rolls back,
 * the read transaction stays open, and the next BEGIN would continue on its old snapshot.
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

/** Call this before EXPLAIN or one of `schemaPragmas` runs. It makes SQLite compile the statement again, with the schema of the version that it reads. */
export function refreshSchemaAnswers(connection: CoreConnection): void {
  const hasNoSnapshot =
    !connection.autocommit &&
    connection.concurrent === undefined &&
    connection.transactionState('any') === 'none';
  // A query compares the schema with the database, but would fix a deferred transaction's snapshot early.
  if (hasNoSnapshot) connection.forgetSchema();
  else runOwn(connection, 'SELECT 1 FROM main.sqlite_schema WHERE 0');
  connection.core.expireStatements(connection);
}

/** Call this before one of `integrityPragmas` runs. FTS5 checks its cached index structure when a cursor opens, but not for the pragma. */
export function refreshFullTextIndexes(connection: CoreConnection): void {
  const tables = runOwn(
    connection,
    "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0 AND sql LIKE '%fts5%'",
  );
  for (const [name] of tables) {
    try {
      runOwn(connection, `SELECT 1 FROM main.${quotedName(String(name))} WHERE rowid = 0`);
    } catch (error) {
      // The check itself reports a table that cannot be read.
      if (!isDeterministic(error) && !isCorruption(error)) throw error;
    }
  }
}
