import type { CoreConnection } from '../engines/core.ts';
import { quotedName, runOwn, type SqlValue, sqlError } from '../own-sql.ts';
import type { TableFunction } from './table-functions.ts';
import { vectorIndexOf } from './vector-index.ts';

const distanceFunctions = { cosine: 'vector_distance_cos', l2: 'vector_distance_l2' } as const;

/** `vector_top_k(index, vector, k)`: the keys of the k nearest rows, the nearest first. It compares the vector with every row. */
export const vectorTopK: TableFunction = {
  name: 'vector_top_k',
  column: 'id',
  parameters: ['idx', 'vector', 'k'],
  required: 3,
  rows([name, vector, given], connection) {
    const count = typeof given === 'number' && Number.isSafeInteger(given) ? BigInt(given) : given;
    if (typeof count !== 'bigint' || count < 0n)
      throw refusal('k must be an integer that is not negative');
    if (typeof vector !== 'string' && !(vector instanceof Uint8Array))
      throw refusal('the vector must be a text or a blob');
    const lookUp =
      "SELECT sql FROM main.sqlite_master WHERE type = 'index' AND name = ? COLLATE NOCASE";
    const sql = runOwn(connection, lookUp, String(name).replace(/^main\./i, ''))[0]?.[0];
    const index = typeof sql === 'string' ? vectorIndexOf(sql) : undefined;
    if (index === undefined) throw refusal(`index not found: ${String(name).slice(0, 100)}`);
    const column = quotedName(index.column);
    // The condition may end with a comment.
    const search = `SELECT ${keyOf(connection, index.table)} FROM main.${quotedName(index.table)}
      WHERE ${column} IS NOT NULL AND (${index.condition ?? '1'}\n)
      ORDER BY ${distanceFunctions[index.metric]}(${column}, vector32(?)) NULLS LAST LIMIT ?`;
    return runOwn(connection, search, vector, count)
      .map(([key = null]): SqlValue => key)
      .values();
  },
};

/** The rowid, or the primary key of a table without one. @throws DqliteError */
function keyOf(connection: CoreConnection, table: string): string {
  const withoutRowid = "SELECT 1 FROM pragma_table_list(?) WHERE schema = 'main' AND wr";
  if (runOwn(connection, withoutRowid, table).length === 0) return '_rowid_';
  const keys = runOwn(connection, "SELECT name FROM pragma_table_info(?, 'main') WHERE pk", table);
  if (keys.length > 1) throw refusal('the table needs a rowid, or a primary key of one column');
  return quotedName(String(keys[0]?.[0]));
}

function refusal(reason: string) {
  return sqlError(`vector index(search): ${reason}`);
}
