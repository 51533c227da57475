import { assert } from '../../base/assert.ts';
import { latin1At } from '../../vfs/files/linear-memory.ts';
import {
  apiNames,
  type CExtensionApi,
  cExtensionNames,
  type ExtensionApi,
  extensionNames,
  type PreupdateApi,
  type SqliteApi,
  type SqliteBuild,
} from './build.ts';
import type { EngineHost } from './host.ts';
import { StackGuard } from './stack-guard.ts';
import { refuse, type SystemImport, systemImports, writeLocalTime } from './system-imports.ts';
import { WasmMemory } from './wasm-memory.ts';

/**
 * WebAssembly memory sizes, in pages of 64 KiB. The initial 256 pages are 16 MiB. The maximum of
 * 32,768 pages is 2 GiB, which is the most that the module was built for.
 */
const initialPages = 256;
const maximumPages = 32_768;

/**
 * SQLITE_CONFIG_LOOKASIDE sets the memory that each connection reserves for small allocations, here
 * 32 slots of 512 bytes. SQLite's default of 120 KB would dominate the memory of an idle
 * connection, and measurements showed no speedup from it.
 */
const configLookaside = 13;
const lookasideBytes = 512;
const lookasideCount = 32;

/**
 * SQLITE_CONFIG_MEMSTATUS controls SQLite's memory statistics. They are disabled because this
 * server does not use them.
 */
const configMemoryStatus = 9;

/** EBADF in WASI. */
const badDescriptor = 8;

/**
 * Instantiates the official build from sqlite.org, the npm package `@sqlite.org/sqlite-wasm`. It
 * passes 64-bit integers as BigInts. The builds of `npm run sqlite` have the same interface.
 * @param label tells this build from all others
 */
export function instantiateSqliteWasm(
  module: WebAssembly.Module,
  host: EngineHost,
  label = 'sqlite-wasm',
): SqliteBuild {
  const wasm = new WebAssembly.Memory({ initial: initialPages, maximum: maximumPages });
  const memory = new WasmMemory(wasm, maximumPages * 65_536);
  const { exports } = new WebAssembly.Instance(module, importsFor(module, wasm, memory, host));
  // The cast is safe: `functionsOf` checks that the exports exist, and their types match the
  // package version in package.json.
  const call = functionsOf(exports, [...apiNames, ...wideNames]) as SqliteApi & WideApi;
  memory.useAllocator(call.sqlite3_malloc, call.sqlite3_free);
  call.__wasm_call_ctors();
  const table = exports.__indirect_function_table as WebAssembly.Table;
  const ownLayout = ownLayoutOf(exports);
  const stackGuard = new StackGuard({
    isOwnBuild: ownLayout.staticEnd !== undefined,
    memory,
    table,
    configure: call.sqlite3__wasm_config_i,
    stackPointer: call.emscripten_stack_get_current,
    stackAllocate: call._emscripten_stack_alloc,
    stackRestore: call._emscripten_stack_restore,
  });
  const lookaside = call.sqlite3__wasm_config_ii(configLookaside, lookasideBytes, lookasideCount);
  assert(lookaside === 0, 'sqlite3_config takes the option');
  const uncounted = call.sqlite3__wasm_config_i(configMemoryStatus, 0);
  assert(uncounted === 0, 'sqlite3_config takes the option');
  assert(call.sqlite3_initialize() === 0, 'SQLite initializes');
  return {
    ...ownLayout,
    name: `${label} ${latin1At(memory.bytes, call.sqlite3_libversion())}`,
    api: call,
    extensions: functionsOf(exports, extensionNames) as ExtensionApi,
    memory,
    table,
    stackGuard,
    preupdate: call,
    batchAtomic: false,
    install(functions) {
      const first = table.grow(Object.keys(functions).length);
      const pointers = Object.entries(functions).map(([name, one], i) => {
        table.set(first + i, one);
        return [name, first + i];
      });
      return Object.fromEntries(pointers) as Record<keyof typeof functions, number>;
    },
    configure(connection, option, value) {
      const code = call.sqlite3__wasm_db_config_ip(connection, option, value, 0);
      assert(code === 0, 'sqlite3_db_config takes the option');
    },
    bindInteger: (statement, index, value) => call.sqlite3_bind_int64(statement, index, value),
    columnInteger: (statement, column) => call.sqlite3_column_int64(statement, column),
    lastInsertRowid: (connection) => call.sqlite3_last_insert_rowid(connection),
    changes: (connection) => call.sqlite3_changes64(connection),
    columnDeclaredType: (statement, column) => call.sqlite3_column_decltype(statement, column),
  };
}

/** Returns what the builds of `npm run sqlite` say about themselves (see sqlite-full/). */
function ownLayoutOf(
  exports: WebAssembly.Instance['exports'],
): Pick<SqliteBuild, 'cExtensions' | 'staticEnd' | 'walkers' | 'watchEntries'> {
  if (exports.dqlited_static_end === undefined) return {};
  const read = (name: string): number => (exports[`dqlited_${name}`] as () => number)();
  return {
    cExtensions: functionsOf(exports, cExtensionNames) as CExtensionApi,
    watchEntries: exports.dqlited_watch_entries as SqliteBuild['watchEntries'],
    staticEnd: read('static_end'),
    walkers: {
      expandSelect: read('select_expander'),
      resolveExpression: read('expression_resolver'),
      hasHeights: true,
    },
  };
}

/**
 * Copies the named exports to a small object, which has a fixed layout. V8 keeps the large exports
 * object in a hash table, which would cost a lookup on every call.
 */
function functionsOf(exports: WebAssembly.Instance['exports'], names: readonly string[]): object {
  for (const name of names) assert(typeof exports[name] === 'function', `the build has ${name}`);
  return Object.fromEntries(names.map((name) => [name, exports[name]]));
}

const wideNames = [
  '__wasm_call_ctors',
  '_emscripten_stack_alloc',
  '_emscripten_stack_restore',
  'emscripten_stack_get_current',
  'sqlite3__wasm_config_i',
  'sqlite3__wasm_config_ii',
  'sqlite3__wasm_db_config_ip',
  'sqlite3_bind_int64',
  'sqlite3_column_int64',
  'sqlite3_last_insert_rowid',
  'sqlite3_changes64',
  'sqlite3_preupdate_hook',
  'sqlite3_preupdate_old',
  'sqlite3_preupdate_new',
  'sqlite3_column_decltype',
] as const;

interface WideApi extends PreupdateApi {
  __wasm_call_ctors(): void;
  _emscripten_stack_alloc(sizeBytes: number): number;
  _emscripten_stack_restore(pointer: number): void;
  emscripten_stack_get_current(): number;
  sqlite3__wasm_config_i(option: number, value: number): number;
  sqlite3__wasm_config_ii(option: number, first: number, second: number): number;
  sqlite3__wasm_db_config_ip(db: number, option: number, value: number, result: number): number;
  sqlite3_bind_int64(statement: number, index: number, value: bigint): number;
  sqlite3_column_int64(statement: number, column: number): bigint;
  sqlite3_last_insert_rowid(connection: number): bigint;
  sqlite3_changes64(connection: number): bigint;
  sqlite3_column_decltype(statement: number, column: number): number;
}

function importsFor(
  module: WebAssembly.Module,
  wasm: WebAssembly.Memory,
  memory: WasmMemory,
  host: EngineHost,
): WebAssembly.Imports {
  const known: Record<string, SystemImport> = {
    ...systemImports(host, () => memory),
    _localtime_js: (seconds: bigint, target: number) =>
      writeLocalTime(host, memory, Number(seconds), target),
    clock_time_get: (_clock: number, _precision: bigint, target: number) => {
      memory.view.setBigUint64(target, BigInt(host.wallClockMs()) * 1_000_000n, true);
      return 0;
    },
    // Only users' extensions import these. At its start, the C library asks which directories it
    // may open, and gives up on any answer but "no more".
    fd_prestat_get: () => badDescriptor,
    random_get: (target: number, length: number) => {
      host.randomBytes(memory.bytes.subarray(target, target + length));
      return 0;
    },
  };
  const imports: Record<string, Record<string, WebAssembly.ImportValue>> = {};
  for (const { module: from, name, kind } of WebAssembly.Module.imports(module)) {
    const group = imports[from] ?? {};
    imports[from] = group;
    group[name] = kind === 'memory' ? wasm : (known[name] ?? refuse);
  }
  return imports;
}
