import { quotedName } from '../base/sql-names.ts';
import { type VectorIndexText, vectorIndexTextOf } from '../base/vector-index-text.ts';
import type { CoreConnection } from '../sql/engines/core.ts';
import { atomically, runOwn, sqlError } from '../sql/own-sql.ts';

/*
 * In libSQL, CREATE INDEX name ON table (libsql_vector_idx(column, 'option=value', …)) builds a
 * graph. Here it creates an ordinary expression index that stores no vectors, and only tells
 * `vector_top_k` what to search.
 */

/**
 * The options of a libSQL vector index that this server uses. The other options only tune libSQL's
 * nearest-neighbor graph, which this server does not build.
 */
export interface IndexOptions {
  readonly metric: 'cosine' | 'l2';
  /** Undefined if the column's type does not specify the dimensions. */
  readonly dimensions: number | undefined;
}

/** A parsed CREATE INDEX statement that uses `libsql_vector_idx`. */
export type VectorIndex = IndexOptions & VectorIndexText;

/** @throws DqliteError */
export function indexOptionsOf(options: readonly string[]): IndexOptions {
  const given = (name: string): string | undefined =>
    options
      .findLast((option) => option.toLowerCase().startsWith(`${name}=`))
      ?.slice(name.length + 1)
      .toLowerCase();
  // libSQL accepts abbreviations, such as `cos`.
  const metric = (['cosine', 'l2'] as const).find((one) => one.startsWith(given('metric') ?? ''));
  if (metric === undefined) throw sqlError('vector index: the metric must be cosine or l2');
  const dimensions = given('dimensions');
  return { metric, dimensions: dimensions === undefined ? undefined : Number(dimensions) };
}

/**
 * Parses a CREATE INDEX statement that SQLite has accepted. Returns undefined if it is not a vector
 * index on a column.
 * @throws DqliteError
 */
export function vectorIndexOf(sql: string): VectorIndex | undefined {
  const text = vectorIndexTextOf(sql);
  return text && { ...text, ...indexOptionsOf(text.options) };
}

/**
 * Runs a CREATE INDEX statement that calls `libsql_vector_idx`. That SQL function cannot see its
 * column's declared type, such as F32_BLOB(n), so the number of dimensions, n, is appended to its
 * arguments as an extra option.
 * @throws DqliteError
 */
export function createVectorIndex(connection: CoreConnection, sql: string): void {
  const index = vectorIndexOf(sql);
  if (index === undefined)
    throw sqlError('vector index: write ON table (libsql_vector_idx(column))');
  const { argumentsEnd } = index;
  atomically(connection, () => {
    const dimensions =
      index.dimensions === undefined ? declaredDimensions(connection, index) : undefined;
    const option = dimensions === undefined ? '' : `, 'dimensions=${dimensions}'`;
    runOwn(connection, `${sql.slice(0, argumentsEnd)}${option}${sql.slice(argumentsEnd)}`);
  });
}

/**
 * Recreates the vector indexes on a column if its type now specifies different dimensions.
 * @throws DqliteError
 */
export function resizeVectorIndexes(
  connection: CoreConnection,
  table: string,
  column: string,
): void {
  const query =
    "SELECT name, sql FROM main.sqlite_master WHERE type = 'index' AND tbl_name = ? AND sql LIKE '%libsql_vector_idx%'";
  for (const [name, create] of runOwn(connection, query, table)) {
    const sql = String(create);
    const index = vectorIndexOf(sql);
    if (index?.column.toLowerCase() !== column.toLowerCase()) continue;
    const dimensions = declaredDimensions(connection, { ...index, schema: 'main' });
    if (dimensions === undefined || Number(dimensions) === index.dimensions) continue;
    const start = sql.slice(0, index.argumentsEnd).replace(/,\s*'dimensions=[^']*'/gi, '');
    runOwn(connection, `DROP INDEX main.${quotedName(String(name))}`);
    runOwn(connection, `${start}, 'dimensions=${dimensions}'${sql.slice(index.argumentsEnd)}`);
  }
}

function declaredDimensions(
  connection: CoreConnection,
  { column, schema, table }: VectorIndex,
): string | undefined {
  const query =
    "SELECT type FROM pragma_table_xinfo(?, nullif(?, '')) WHERE name = ? COLLATE NOCASE";
  const type = runOwn(connection, query, table, schema ?? '', column)[0]?.[0];
  return /^(?:F32_BLOB|FLOAT32)\s*\(\s*(\d+)\s*\)$/i.exec(String(type))?.[1];
}
