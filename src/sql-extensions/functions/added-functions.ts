import { assert } from '../../base/assert.ts';
import type { ExtensionApi } from '../../sql/engines/build.ts';
import type { CoreConnection, SqliteCore } from '../../sql/engines/core.ts';
import { instantiate } from '../../sql/engines/small-modules.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { Calls, type ScalarFunction } from './call.ts';
import { pragmaFunctions } from './pragma-functions.ts';
import { RegexpFunction } from './regexp.ts';
import { generateSeries } from './series.ts';
import { sha256Function } from './sha256.ts';
import { soundexFunction } from './soundex.ts';
import { StandardDeviation } from './stddev.ts';
import { TableFunctions } from './table-functions.ts';
import { uuidFunction } from './uuids.ts';
import { vectorTopK } from './vector-top-k.ts';
import { type VectorFunctions, vectorFunctions } from './vectors.ts';

// Flags for `sqlite3_create_function`: https://www.sqlite.org/c3ref/c_deterministic.html
const flag = { utf8: 1, deterministic: 0x800, innocuous: 0x20_0000 } as const;

type EngineParts = { core: SqliteCore; regexp: RegexpFunction; vectors: VectorFunctions };

/** Maps each scalar function's name in SQL to its implementation for one engine. */
const scalarFunctions: Record<string, (engine: EngineParts) => ScalarFunction> = {
  libsql_vector_idx: ({ vectors }) => vectors.index,
  regexp: ({ regexp }) => regexp,
  sha256: ({ core }) => sha256Function(core.replayableHost),
  soundex: () => soundexFunction,
  uuid4: ({ core }) => uuidFunction(core, 4),
  uuid7: ({ core }) => uuidFunction(core, 7),
  vector: ({ vectors }) => vectors.blob,
  vector32: ({ vectors }) => vectors.blob,
  vector_distance_cos: ({ vectors }) => vectors.cosine,
  vector_distance_l2: ({ vectors }) => vectors.l2,
  vector_extract: ({ vectors }) => vectors.text,
};
const deviationName = 'stddev';
const addedTableFunctions = [generateSeries, vectorTopK];
const tableFunctions = [...addedTableFunctions, ...pragmaFunctions];

/** The names of the functions that the default engine adds to stock SQLite. */
export const addedFunctionNames = [...Object.keys(scalarFunctions), deviationName].sort();
export const addedTableFunctionNames = addedTableFunctions.map(({ name }) => name);

/** Provides the SQL functions that libSQL has and SQLite lacks to all connections of one engine. */
export class AddedFunctions {
  /** Each callback registers one function on a `sqlite3 *` and returns SQLite's result code. */
  readonly #additions: ((connection: number) => number)[];

  constructor(core: SqliteCore, api: ExtensionApi) {
    const { build } = core;
    const calls = new Calls(core, api);
    const regexp = new RegexpFunction(calls.meter);
    core.functionMemory = {
      statementEnded: () => regexp.statementEnded(),
      close: () => calls.meter.close(),
    };
    const parts = { core, regexp, vectors: vectorFunctions(core) };
    const scalars = Object.values(scalarFunctions).map((create) => create(parts));
    const tables = new TableFunctions(calls, tableFunctions);
    const callbacks = { ...functionCallbacks(calls, scalars), ...tables.methods };
    const pointers = build.install(
      instantiate('functionCallbacks', callbacks) as Record<
        keyof typeof callbacks,
        WebAssembly.ExportValue
      >,
    );
    const { addRow, finalValue, removeRow, scalar, windowValue } = pointers;
    const module = tables.createModule(pointers);
    const flags = flag.utf8 | flag.innocuous;
    const stddev = build.memory.permanentCString(deviationName);
    this.#additions = [
      ...Object.keys(scalarFunctions).map((name, index) => {
        const { argumentCount, deterministic } = scalars[index] as ScalarFunction;
        const pointer = build.memory.permanentCString(name);
        const all = deterministic ? flags | flag.deterministic : flags;
        return (connection: number) =>
          api.sqlite3_create_function(connection, pointer, argumentCount, all, index, scalar, 0, 0);
      }),
      ...tableFunctions.map(({ name }, index) => {
        const pointer = build.memory.permanentCString(name);
        return (connection: number) =>
          build.api.sqlite3_create_module(connection, pointer, module, index);
      }),
      (connection) =>
        api.sqlite3_create_window_function(
          connection,
          stddev,
          1,
          flags,
          0,
          addRow,
          finalValue,
          windowValue,
          removeRow,
          0,
        ),
    ];
  }

  /**
   * Registers the functions on a connection. Call this before the connection loads the schema,
   * which may refer to them.
   * @throws DqliteError if memory is exhausted
   */
  addTo(connection: CoreConnection): void {
    for (const add of this.#additions) {
      if (add(connection.pointer) !== resultCode.ok) throw connection.failure();
    }
  }
}

/**
 * Creates the callbacks that SQLite invokes (see function-callbacks.wat). A scalar function is
 * identified by its index in `scalars`.
 */
function functionCallbacks(calls: Calls, scalars: readonly ScalarFunction[]) {
  const deviation = new StandardDeviation(calls);
  return {
    scalar(context: number, count: number, values: number): void {
      const called = scalars[calls.api.sqlite3_user_data(context)];
      assert(called !== undefined, 'SQLite calls functions that it was given');
      calls.run(context, count, values, (call) => called.run(call));
    },
    addRow: (context: number, count: number, values: number) =>
      calls.run(context, count, values, (call) => deviation.change(context, call, 1)),
    removeRow: (context: number, count: number, values: number) =>
      calls.run(context, count, values, (call) => deviation.change(context, call, -1)),
    windowValue: (context: number) =>
      void calls.api.sqlite3_result_double(context, deviation.value(context, false)),
    // Bypass the usual error handling, because SQLite also calls this while cleaning up after a
    // statement, when it must not report an error.
    finalValue: (context: number) =>
      void calls.api.sqlite3_result_double(context, deviation.value(context, true)),
  };
}
