import { quotedName } from '../../base/sql-names.ts';
import { schemaNamed } from '../../sql/emulated-pragmas.ts';
import type { CoreConnection } from '../../sql/engines/core.ts';
import { ownRows, runOwn, type SqlValue, sqlError } from '../../sql/own-sql.ts';
import { rowidNameOf } from '../../sql/table-rowid.ts';
import { type VectorIndex, vectorIndexOf } from '../vector-index.ts';
import type { Call } from './call.ts';
import type { TableFunction } from './table-functions.ts';
import { floatBytes } from './vector-values.ts';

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
    const { index, schema } = findIndex(name, call);
    const floats = runOwn(connection, 'SELECT vector32(?)', vector)[0]?.[0] as Uint8Array;
    const dimensions = floats.length / floatBytes;
    if (dimensions !== (index.dimensions ?? dimensions))
      throw refusal(`dimensions are different: ${dimensions} != ${index.dimensions}`);
    const column = quotedName(index.column);
    const { isRowid, key } = keyOf(connection, schema, index.table);
    // The newline is needed because the condition may end with a comment.
    const search = `SELECT ${key} FROM ${quotedName(schema)}.${quotedName(index.table)}
      WHERE ${column} IS NOT NULL AND (${index.condition ?? '1'}\n)
      ORDER BY ${distanceFunctions[index.metric]}(${column}, ?) NULLS LAST LIMIT ?`;
    const keys: SqlValue[] = [];
    ownRows(connection, search, [floats, count], ([value = null]) => {
      call.spend(work.key + lengthOf(value) * work.keyByte);
      call.memory.add(bytesPerKey + 2 * lengthOf(value));
      keys.push(value);
    });
    return {
      rows: keys.values(),
      hidden: args,
      rowidOf: (value, position) => (isRowid && typeof value === 'bigint' ? value : position),
    };
  },
};

/**
 * Looks up `[schema.]index`, which is in the main database by default.
 * @throws DqliteError
 */
function findIndex(name: string, call: Call): { index: VectorIndex; schema: string } {
  const connection = call.connection();
  const dot = name.indexOf('.');
  const given = dot < 0 ? undefined : schemaNamed(connection, name.slice(0, dot));
  const schema = given ?? 'main';
  const lookUp = `SELECT sql FROM ${quotedName(schema)}.sqlite_master WHERE type = 'index' AND name = ? COLLATE NOCASE`;
  const sql = runOwn(connection, lookUp, given === undefined ? name : name.slice(dot + 1))[0]?.[0];
  call.spend(lengthOf(sql) * work.schemaCharacter);
  const index = typeof sql === 'string' ? vectorIndexOf(sql) : undefined;
  if (index === undefined) throw refusal(`index not found: ${name.slice(0, 100)}`);
  return { index, schema };
}

function lengthOf(value: SqlValue | undefined): number {
  return typeof value === 'string' || value instanceof Uint8Array ? value.length : 0;
}

/**
 * Returns the column that identifies a row: the rowid, or the primary key of a table without one.
 * As in libSQL, such a key also serves as the result's rowid if it has integer affinity and the
 * default collation.
 * @throws DqliteError
 */
function keyOf(
  connection: CoreConnection,
  schema: string,
  table: string,
): { key: string; isRowid: boolean } {
  const about = (query: string): SqlValue[][] => runOwn(connection, query, table, schema);
  const columns = about('SELECT name, pk, type FROM pragma_table_xinfo(?, ?)');
  const hasRowid =
    about('SELECT 1 FROM pragma_table_list(?) WHERE schema = ? COLLATE NOCASE AND wr').length === 0;
  const rowid = hasRowid ? rowidNameOf(columns.map(([name]) => String(name))) : undefined;
  if (rowid !== undefined) return { key: rowid, isRowid: true };
  const [key, ...others] = columns.filter(([, position]) => position !== 0n);
  if (key === undefined || others.length > 0)
    throw refusal('the table needs a rowid, or a primary key of one column');
  const [name, , type] = key;
  const collated =
    "SELECT 1 FROM pragma_index_xinfo(?, ?) WHERE key AND coll <> 'BINARY' COLLATE NOCASE";
  return {
    key: quotedName(String(name)),
    isRowid: /INT/i.test(String(type)) && about(collated).length === 0,
  };
}

function refusal(reason: string) {
  return sqlError(`vector index(search): ${reason}`);
}
