import { assert } from '../../base/assert.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { ExtensionApi } from '../engines/build.ts';
import type { CoreConnection, SqliteCore } from '../engines/core.ts';
import { instantiate } from '../engines/small-modules.ts';
import { Arguments, Calls, type ScalarFunction } from './call.ts';
import { regexpFunction } from './regexp.ts';
import { generateSeries } from './series.ts';
import { soundexFunction } from './soundex.ts';
import { StandardDeviation } from './stddev.ts';
import { TableFunctions } from './table-functions.ts';
import { uuidFunctions } from './uuids.ts';
import { vectorTopK } from './vector-top-k.ts';
import { vectorFunctions } from './vectors.ts';

// https://www.sqlite.org/c3ref/c_deterministic.html
const flag = { utf8: 1, deterministic: 0x800, innocuous: 0x20_0000 } as const;

const tableFunctions = [generateSeries, vectorTopK];

/** The SQL functions that users of libSQL have and SQLite lacks, for all connections of one engine. */
export class AddedFunctions {
  /** Each adds one function to a `sqlite3 *`, and returns SQLite's code. */
  readonly #additions: ((connection: number) => number)[];

  constructor(core: SqliteCore, api: ExtensionApi) {
    const { build } = core;
    const calls = new Calls(core, api);
    const scalars = scalarFunctions(calls);
    const tables = new TableFunctions(calls, tableFunctions);
    const callbacks = { ...functionCallbacks(calls, scalars), ...tables.methods };
    const pointers = build.install(
      instantiate('functionCallbacks', callbacks) as Record<
        keyof typeof callbacks,
        WebAssembly.ExportValue
      >,
    );
    const { addRow, aggregate, removeRow, scalar } = pointers;
    const module = tables.createModule(pointers);
    const flags = flag.utf8 | flag.innocuous;
    const stddev = build.memory.permanentCString('stddev');
    this.#additions = [
      ...scalars.map(({ argumentCount, deterministic, name }, index) => {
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
          aggregate,
          aggregate,
          removeRow,
          0,
        ),
    ];
  }

  /** Call it before the connection reads the schema, which may name the functions. @throws DqliteError without memory */
  addTo(connection: CoreConnection): void {
    for (const add of this.#additions) {
      if (add(connection.pointer) !== resultCode.ok) throw connection.failure();
    }
  }
}

function scalarFunctions(calls: Calls): readonly ScalarFunction[] {
  const { core } = calls;
  const sha256: ScalarFunction = {
    name: 'sha256',
    argumentCount: 1,
    deterministic: true,
    run: (args) => (args.isNull(0) ? null : core.chance.sha256(args.bytes(0))),
  };
  return [
    regexpFunction(calls),
    sha256,
    soundexFunction,
    ...uuidFunctions(core),
    ...vectorFunctions(core),
  ];
}

/** What SQLite calls: see function-callbacks.wat. It names a scalar function by its index. */
function functionCallbacks(calls: Calls, scalars: readonly ScalarFunction[]) {
  const deviation = new StandardDeviation(calls);
  return {
    scalar(context: number, count: number, values: number): void {
      const called = scalars[calls.api.sqlite3_user_data(context)];
      assert(called !== undefined, 'SQLite calls functions that it was given');
      try {
        calls.answer(context, called.run(new Arguments(calls, count, values), context));
      } catch (error) {
        calls.fail(context, error);
      }
    },
    addRow: (context: number, count: number, values: number) =>
      deviation.change(context, new Arguments(calls, count, values), 1),
    removeRow: (context: number, count: number, values: number) =>
      deviation.change(context, new Arguments(calls, count, values), -1),
    aggregate: (context: number) => calls.answer(context, deviation.value(context)),
  };
}
