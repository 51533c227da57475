import { affinityAt, lossTest } from '../base/affinity.ts';
import { quotedName, quotedText } from '../base/sql-names.ts';
import type { TableText } from '../base/table-text.ts';
import type { CoreConnection } from '../sql/engines/core.ts';
import { runOwn, sqlError } from '../sql/own-sql.ts';
import { rowidNameOf } from '../sql/table-rowid.ts';

/** The staging table for the rows. It is temporary so that the copy does not grow the database. */
const holding = 'temp.dqlited_altered_rows';

/**
 * Empties a table in the main database, calls `whileEmpty`, and reinserts the rows with their
 * original rowids. The caller must open a savepoint and disable foreign keys and triggers.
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
  // Declare the staging columns without a type, so that they store every value unchanged.
  runOwn(connection, `CREATE TABLE ${holding} (${columns.map((_, i) => `c${i}`).join()})`);
  runOwn(connection, `INSERT INTO ${holding} SELECT ${columns.join()} FROM ${name} NOT INDEXED`);
  runOwn(connection, `DELETE FROM ${name}`);
  whileEmpty();
  // OR ABORT overrides any ON CONFLICT clauses, which would silently drop or replace rows.
  runOwn(connection, `INSERT OR ABORT INTO ${name} (${columns.join()}) SELECT * FROM ${holding}`);
  runOwn(connection, `DROP TABLE ${holding}`);
  restoreSequence();
  restoreTriggers();
}

/**
 * A file from libSQL can hold `'007'` in an INTEGER column. The rebuild would turn it into 7, which
 * is only right if the statement changes that column's type.
 * @throws DqliteError
 */
export function refuseUnrequestedLoss(
  connection: CoreConnection,
  table: string,
  before: TableText,
  after: TableText,
): void {
  const stored = "SELECT cid, name FROM pragma_table_xinfo(?, 'main') WHERE NOT hidden";
  const cases = runOwn(connection, stored, table).flatMap(([cid, name]) => {
    const [affinity, quoted] = [affinityAt(before, Number(cid)), quotedName(String(name))];
    if (affinity !== affinityAt(after, Number(cid))) return [];
    const what = `quote(${quoted}) || ' in ' || ${quotedText(String(name))}`;
    return lossTest({ affinity, quoted }).map((test) => `WHEN ${test} THEN ${what}`);
  });
  if (cases.length === 0) return;
  const losses = `SELECT CASE ${cases.join(' ')} END AS loss FROM main.${quotedName(table)} NOT INDEXED`;
  const loss = runOwn(connection, `SELECT loss FROM (${losses}) WHERE loss NOTNULL LIMIT 1`)[0];
  if (loss === undefined) return;
  throw sqlError(
    `ALTER COLUMN would turn the text ${loss[0]} into a number that reads differently: make that column TEXT first, or copy the rows into a new table`,
  );
}

/**
 * Returns the columns that an INSERT must list to recreate a row: the rowid and every column that
 * is not generated.
 */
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

/**
 * Drops the table's temporary triggers, which SQLite fires even when triggers are disabled. Returns
 * a function that recreates them.
 */
function dropTemporaryTriggers(connection: CoreConnection, table: string): () => void {
  const query = `SELECT name, sql FROM temp.sqlite_master
    WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE ORDER BY rowid`;
  const triggers = runOwn(connection, query, table);
  for (const [name] of triggers) {
    runOwn(connection, `DROP TRIGGER temp.${quotedName(String(name))}`);
  }
  return () => {
    // The schema stores a temporary trigger as "CREATE TRIGGER name", so the TEMP keyword has to be
    // added back.
    for (const [, sql] of triggers) {
      runOwn(connection, `CREATE TEMP ${String(sql).slice('CREATE '.length)}`);
    }
  };
}

/**
 * Saves the table's AUTOINCREMENT counter, which an INSERT may create or advance. Returns a
 * function that restores it.
 */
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
