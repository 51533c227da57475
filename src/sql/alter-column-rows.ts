import type { CoreConnection } from './engines/core.ts';
import { quotedName, runOwn, sqlError } from './own-sql.ts';
import { rowidNameOf } from './table-rowid.ts';

/** Holds the rows meanwhile. It is temporary, so the database does not grow by a copy. */
const holding = 'temp.dqlited_altered_rows';

/**
 * Empties a table of the main database, calls `whileEmpty`, and inserts the rows again with their
 * rowids. The caller provides the savepoint, and switches off foreign keys and triggers.
 * @throws DqliteError
 */
export function rewriteRows(
  connection: CoreConnection,
  table: string,
  whileEmpty: () => void,
): void {
  const name = `main.${quotedName(table)}`;
  const columns = storedColumnsOf(connection, table);
  const restoreTriggers = dropTemporaryTriggers(connection, table);
  const restoreSequence = saveSequence(connection, table);
  // Columns without a type keep every value exactly as it is.
  runOwn(connection, `CREATE TABLE ${holding} (${columns.map((_, i) => `c${i}`).join()})`);
  runOwn(connection, `INSERT INTO ${holding} SELECT ${columns.join()} FROM ${name} NOT INDEXED`);
  runOwn(connection, `DELETE FROM ${name}`);
  whileEmpty();
  // OR ABORT overrides ON CONFLICT clauses, which would drop or replace rows silently.
  runOwn(connection, `INSERT OR ABORT INTO ${name} (${columns.join()}) SELECT * FROM ${holding}`);
  runOwn(connection, `DROP TABLE ${holding}`);
  restoreSequence();
  restoreTriggers();
}

/** What an INSERT must list to recreate a row: the rowid, and all but the generated columns. */
function storedColumnsOf(connection: CoreConnection, table: string): string[] {
  const all = runOwn(connection, "SELECT name, hidden FROM pragma_table_xinfo(?, 'main')", table);
  const columns = all.filter(([, hidden]) => hidden === 0n).map(([n]) => quotedName(String(n)));
  const rowid = connection.rowidOf(table);
  if (rowid === undefined || rowid.alias !== undefined) return columns;
  const rowidName = rowidNameOf(all.map(([name]) => String(name)));
  if (rowidName !== undefined) return [rowidName, ...columns];
  throw sqlError(
    `ALTER COLUMN cannot keep the rowids of ${table}: rename its column rowid, _rowid_ or oid first`,
  );
}

/** SQLite fires temporary triggers even when triggers are off. The result creates them again. */
function dropTemporaryTriggers(connection: CoreConnection, table: string): () => void {
  const query = `SELECT name, sql FROM temp.sqlite_master
    WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE ORDER BY rowid`;
  const triggers = runOwn(connection, query, table);
  for (const [name] of triggers) {
    runOwn(connection, `DROP TRIGGER temp.${quotedName(String(name))}`);
  }
  return () => {
    // The schema stores each of them as "CREATE TRIGGER name".
    for (const [, sql] of triggers) {
      runOwn(connection, `CREATE TEMP ${String(sql).slice('CREATE '.length)}`);
    }
  };
}

/** An INSERT may create or raise the counter of AUTOINCREMENT. The result undoes that. */
function saveSequence(connection: CoreConnection, table: string): () => void {
  if (!connection.holds("SELECT 1 FROM main.sqlite_master WHERE name = 'sqlite_sequence'")) {
    return () => {};
  }
  const query = 'SELECT CAST(seq AS INTEGER) FROM main.sqlite_sequence WHERE name = ?';
  const last = runOwn(connection, query, table)[0]?.[0];
  return () => {
    if (typeof last === 'bigint') {
      runOwn(connection, 'UPDATE main.sqlite_sequence SET seq = ? WHERE name = ?', last, table);
    } else runOwn(connection, 'DELETE FROM main.sqlite_sequence WHERE name = ?', table);
  };
}
