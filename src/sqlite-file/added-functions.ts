import type { Database, Sqlite3Static } from '@sqlite.org/sqlite-wasm';
import { DqliteError } from '../base/errors.ts';
import { type Connection, type Statement, storageClass } from '../sql/engine.ts';
import { scratchDatabase } from '../sql/schema-queries.ts';
import { loadEngine } from '../sql-loader/engine-loader.ts';

/** SQLITE_UTF8, SQLITE_DETERMINISTIC and SQLITE_INNOCUOUS */
const flags = (1 | 0x800 | 0x20_0000) as never;

/** The server's engine, which computes the functions. */
let server: Connection | undefined;

/**
 * Runs `work` while a file's connection has these scalar functions of the servers. Values pass
 * between the engines as SQLite has them, since JavaScript would confuse 1 with 1.0.
 */
export function withAddedFunctions<Result>(
  api: Sqlite3Static,
  database: Database,
  names: readonly string[],
  work: () => Result,
): Result {
  const { capi, wasm } = api;
  const statements = new Map<string, Statement | undefined>();
  const call = (name: string, context: number, count: number, values: number): void => {
    const sql = `SELECT ${name}(${Array(count).fill('?')})`;
    server ??= loadEngine('sqlite-wasm')().connect(scratchDatabase());
    if (!statements.has(sql)) statements.set(sql, server.prepare(Buffer.from(sql)).statement);
    const statement = statements.get(sql) as Statement;
    statement.reset();
    for (let i = 0; i < count; i++) bind(api, statement, i + 1, wasm.peek32(values + 4 * i));
    statement.step();
    setResult(api, context, statement);
  };
  const pointers = names.map((name) => {
    const pointer = wasm.installFunction('v(pip)', (...words: [number, number, number]) => {
      try {
        call(name, ...words);
      } catch (error) {
        if (!(error instanceof DqliteError)) throw error;
        capi.sqlite3_result_error(words[0], error.message, -1);
      }
    });
    capi.sqlite3_create_function(database, name, -1, flags, 0, pointer, 0, 0);
    return pointer;
  });
  try {
    return work();
  } finally {
    for (const pointer of pointers) wasm.uninstallFunction(pointer);
    for (const statement of statements.values()) statement?.finalize();
  }
}

function bind({ capi, wasm }: Sqlite3Static, to: Statement, index: number, value: number): void {
  const type = capi.sqlite3_value_type(value);
  if (type === storageClass.null) to.bindNull(index);
  else if (type === storageClass.integer) to.bindInteger(index, capi.sqlite3_value_int64(value));
  else if (type === storageClass.float) to.bindFloat(index, capi.sqlite3_value_double(value));
  else {
    const start = Number(capi.sqlite3_value_blob(value));
    const bytes = wasm.heap8u().subarray(start, start + capi.sqlite3_value_bytes(value));
    if (type === storageClass.text) to.bindText(index, bytes);
    else to.bindBlob(index, bytes);
  }
}

function setResult({ capi, wasm }: Sqlite3Static, context: number, from: Statement): void {
  const type = from.columnType(0);
  if (type === storageClass.integer) capi.sqlite3_result_int64(context, from.columnInteger(0));
  else if (type === storageClass.float) capi.sqlite3_result_double(context, from.columnFloat(0));
  else if (type !== storageClass.null) {
    const bytes = from.columnBytes(0);
    const set = type === storageClass.text ? 'sqlite3_result_text' : 'sqlite3_result_blob';
    wasm.exports[set](
      context,
      wasm.allocFromTypedArray(bytes),
      bytes.length,
      capi.SQLITE_WASM_DEALLOC,
    );
  }
}
