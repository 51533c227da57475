import type { Database } from '@sqlite.org/sqlite-wasm';
import { quotedName } from '../base/sql-names.ts';
import { vectorIndexTextOf } from '../base/vector-index-text.ts';

/**
 * The table in which libSQL stores the options of its vector indexes. It exists only in files that
 * libSQL wrote.
 */
const optionsTable = 'libsql_vector_meta_shadow';

/**
 * Removes libSQL's RANDOM ROWID table option, which prevents SQLite from reading the schema at all.
 * Existing rows keep their rowids. Returns a note for the user about each affected table.
 */
export function removeRandomRowids(database: Database): string[] {
  // With `writable_schema`, SQLite skips the schema entries that it cannot parse instead of
  // failing.
  database.exec('PRAGMA writable_schema=ON');
  const tables = database.selectArrays(
    "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND sql LIKE '%)%random%rowid%'",
  );
  const notes = tables.flatMap(([name, sql]) => {
    const end = String(sql).lastIndexOf(')') + 1;
    const options = String(sql).slice(end).split(',');
    const kept = options.filter((option) => !/^\s*random\s+rowid\s*$/i.test(option));
    if (kept.length === options.length) return [];
    database.exec({
      sql: "UPDATE sqlite_schema SET sql = ? WHERE type = 'table' AND name = ?",
      bind: [String(sql).slice(0, end) + kept.join(), String(name)],
    });
    return `${name} was declared with libSQL's RANDOM ROWID: its new rows get ascending rowids`;
  });
  database.exec('PRAGMA writable_schema=RESET');
  return notes;
}

/**
 * Converts libSQL's vector indexes, and returns a note for the user about each one.
 *
 * libSQL leaves the index itself empty, and stores a graph in shadow tables. In dqlited, a vector
 * index is an ordinary index with one entry per row. The index is therefore rebuilt, and the graph,
 * which would go stale, is dropped. The servers support only vectors of 32-bit floats, so an index
 * on any other type is dropped too: it would make every write to its column fail.
 */
export function convertVectorIndexes(database: Database): string[] {
  const hasOptions = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?";
  if (database.selectValue(hasOptions, [optionsTable]) === undefined) return [];
  const indexes = database.selectArrays(
    "SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'index' AND sql LIKE '%libsql_vector_idx%'",
  );
  const notes = indexes.flatMap(([name, table, sql]) => {
    const index = vectorIndexIn(database, String(table), String(sql));
    if (index === undefined) return [];
    database.exec(`DROP INDEX ${quotedName(String(name))}`);
    database.exec(`DROP TABLE IF EXISTS ${quotedName(`${name}_shadow`)}`);
    if (!/^(?:F32_BLOB|FLOAT32)\b/i.test(index.type)) {
      return `the vector index ${name} and its graph, ${name}_shadow, were dropped, because dqlited has only vectors of 32-bit floats: ${table} keeps its ${index.type} values as blobs, which the vector functions cannot read`;
    }
    database.exec(index.creation);
    return `the vector index ${name} was rebuilt without libSQL's graph, ${name}_shadow`;
  });
  if (notes.length > 0) database.exec(`DROP TABLE ${optionsTable}`);
  return notes;
}

/**
 * Returns the indexed column's type, and the CREATE INDEX statement with that type's dimensions
 * added as an option, just as a server adds them when it creates the index. Returns undefined if
 * the index is not a vector index.
 */
function vectorIndexIn(
  database: Database,
  table: string,
  sql: string,
): { type: string; creation: string } | undefined {
  const index = vectorIndexTextOf(sql);
  if (index === undefined) return undefined;
  const { argumentsEnd, column } = index;
  const type = database.selectValue(
    'SELECT type FROM pragma_table_xinfo(?) WHERE name = ? COLLATE NOCASE',
    [table, column],
  );
  const dimensions = /\(\s*(\d+)\s*\)$/.exec(String(type))?.[1];
  const option =
    dimensions === undefined || /'dimensions=/i.test(sql) ? '' : `, 'dimensions=${dimensions}'`;
  const creation = `${sql.slice(0, argumentsEnd)}${option}${sql.slice(argumentsEnd)}`;
  return { type: String(type), creation };
}
