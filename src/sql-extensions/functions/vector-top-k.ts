import type { CoreConnection } from '../../sql/engines/core.ts';
import { ownRows, quotedName, runOwn, type SqlValue, sqlError } from '../../sql/own-sql.ts';
import { rowidNameOf } from '../../sql/table-rowid.ts';
import { vectorIndexOf } from '../vector-index.ts';
import type { TableFunction } from './table-functions.ts';

const distanceFunctions = { cosine: 'vector_distance_cos', l2: 'vector_distance_l2' } as const;

/**
 * The estimated CPU cost of a search, in roughly nanoseconds. `search` is the fixed cost of
 * compiling several internal statements. Running them needs no estimate, because SQLite calls the
 * progress handler during that time.
 */
const work = { search: 200_000, schemaCharacter: 100, key: 500, keyByte: 4 } as const;
const bytesPerKey = 64;

/**
 * Implements `vector_top_k(index, vector, k)`, which returns the keys of the k nearest rows,
 * nearest first. It is an exhaustive search over all rows.
 */
export const vectorTopK: TableFunction = {
  name: 'vector_top_k',
  column: 'id',
  parameters: ['idx', 'vector', 'k'],
  required: 3,
  argument: (call, index) => call.value(index),
  scan(args, call) {
    const [name, vector, given] = args;
    const connection = call.connection();
    call.spend(work.search);
    if (typeof name !== 'string') throw refusal('the name of the index must be text');
    const count = typeof given === 'number' && Number.isSafeInteger(given) ? BigInt(given) : given;
    if (typeof count !== 'bigint' || count < 0n) throw refusal('k must be a non-negative integer');
    if (typeof vector !== 'string' && !(vector instanceof Uint8Array))
      throw refusal('the vector must be text or a blob');
    const lookUp =
      "SELECT sql FROM main.sqlite_master WHERE type = 'index' AND name = ? COLLATE NOCASE";
    const sql = runOwn(connection, lookUp, name.replace(/^main\./i, ''))[0]?.[0];
    call.spend(lengthOf(sql) * work.schemaCharacter);
    const index = typeof sql === 'string' ? vectorIndexOf(sql) : undefined;
    if (index === undefined) throw refusal(`index not found: ${name.slice(0, 100)}`);
    const column = quotedName(index.column);
    // The newline is needed because the condition may end with a comment.
    const search = `SELECT ${keyOf(connection, index.table)} FROM main.${quotedName(index.table)}
      WHERE ${column} IS NOT NULL AND (${index.condition ?? '1'}\n)
      ORDER BY ${distanceFunctions[index.metric]}(${column}, vector32(?)) NULLS LAST LIMIT ?`;
    const keys: SqlValue[] = [];
    ownRows(connection, search, [vector, count], ([key = null]) => {
      call.spend(work.key + lengthOf(key) * work.keyByte);
      call.memory.add(bytesPerKey + 2 * lengthOf(key));
      keys.push(key);
    });
    const hasRowids = keys.every((key) => typeof key === 'bigint');
    return { rows: keys.values(), hidden: args, hasRowids };
  },
};

function lengthOf(value: SqlValue | undefined): number {
  return typeof value === 'string' || value instanceof Uint8Array ? value.length : 0;
}

/**
 * Returns the column that identifies a row: the rowid, or the primary key of a table without one.
 * @throws DqliteError
 */
function keyOf(connection: CoreConnection, table: string): string {
  const withoutRowid = "SELECT 1 FROM pragma_table_list(?) WHERE schema = 'main' AND wr";
  const columns = runOwn(connection, "SELECT name, pk FROM pragma_table_xinfo(?, 'main')", table);
  const hasRowid = runOwn(connection, withoutRowid, table).length === 0;
  const rowid = hasRowid ? rowidNameOf(columns.map(([name]) => String(name))) : undefined;
  if (rowid !== undefined) return rowid;
  const keys = columns.filter(([, position]) => position !== 0n);
  if (keys.length !== 1) throw refusal('the table needs a rowid, or a primary key of one column');
  return quotedName(String(keys[0]?.[0]));
}

function refusal(reason: string) {
  return sqlError(`vector index(search): ${reason}`);
}
