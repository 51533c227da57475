import { assert } from '../../base/assert.ts';
import { latin1At } from '../../vfs/files/linear-memory.ts';
import { apiNames, type SqliteApi, type SqliteBuild } from './build.ts';
import type { EngineHost } from './host.ts';
import { StackGuard } from './stack-guard.ts';
import { refuse, type SystemImport, systemImports, writeLocalTime } from './system-imports.ts';
import { WasmMemory } from './wasm-memory.ts';

/** The memory limit of 2 GiB, which is the maximum that the module was built for. */
const limitBytes = 0x8000_0000;

/**
 * Instantiates the synchronous build of wa-sqlite, the npm package `@journeyapps/wa-sqlite`. It
 * passes 64-bit integers as two numbers.
 *
 * The build's exports and imports have minified names such as "Nb". `glue` is the source of the
 * package's JavaScript file, which maps them to the real names.
 *
 * SQLite calls JavaScript through the build's function table. That table cannot grow, so the
 * callbacks overwrite entries that this server never uses.
 */
export function instantiateWaSqlite(
  module: WebAssembly.Module,
  glue: string,
  host: EngineHost,
): SqliteBuild {
  // The build exports its memory, so the memory is only available after instantiation. No import is
  // called before then.
  let memory: WasmMemory | undefined;
  const attached = () => {
    assert(memory !== undefined, 'the build is instantiated');
    return memory;
  };
  const { exports } = new WebAssembly.Instance(module, importsFor(module, glue, attached, host));
  const names = exportNames(glue);
  const symbol = (name: string) => {
    const value = exports[names.get(name) ?? ''];
    assert(value !== undefined, `the build has ${name}`);
    return value;
  };
  memory = new WasmMemory(symbol('wasmMemory') as WebAssembly.Memory, limitBytes);
  // The cast is safe: `symbol` checks that the exports exist, and their types match the package
  // version in package.json.
  const api = Object.fromEntries(
    apiNames.map((name) => [name, symbol(`_${name}`)]),
  ) as unknown as SqliteApi;
  memory.useAllocator(api.sqlite3_malloc, api.sqlite3_free);
  (symbol('___wasm_call_ctors') as () => void)();
  const table = symbol('wasmTable') as WebAssembly.Table;
  const stackGuard = guardStack(symbol, memory, table);
  assert(api.sqlite3_initialize() === 0, 'SQLite initializes');
  return {
    name: `wa-sqlite ${latin1At(memory.bytes, api.sqlite3_libversion())}`,
    api,
    extensions: undefined,
    memory,
    table,
    stackGuard,
    batchAtomic: true,
    columnDeclaredType: () => 0,
    install(functions) {
      const locations = systemCallSlots(attached(), api, table);
      const pointers = Object.entries(functions).map(([name, one], i) => {
        const location = locations[i];
        assert(location !== undefined, 'there are enough system calls');
        table.set(location, one);
        return [name, location];
      });
      return Object.fromEntries(pointers) as Record<keyof typeof functions, number>;
    },
    ...wideFunctions(symbol, memory),
  };
}

type Symbols = (name: string) => WebAssembly.ExportValue;
type Numeric = (...parameters: number[]) => number;

function guardStack(symbol: Symbols, memory: WasmMemory, table: WebAssembly.Table): StackGuard {
  const config = symbol('_sqlite3_config') as Numeric;
  const stackAllocate = symbol('__emscripten_stack_alloc') as Numeric;
  return new StackGuard({
    memory,
    table,
    // sqlite3_config is variadic, so it reads this argument from the stack.
    configure(option, pointer) {
      const variadic = stackAllocate(16);
      memory.writeInt32(variadic, pointer);
      return config(option, variadic);
    },
    stackPointer: symbol('_emscripten_stack_get_current') as Numeric,
    stackAllocate,
    stackRestore: symbol('__emscripten_stack_restore') as Numeric,
  });
}

function wideFunctions(symbol: Symbols, memory: WasmMemory) {
  const bindInteger = symbol('_sqlite3_bind_int64') as Numeric;
  const columnInteger = symbol('_sqlite3_column_int64') as Numeric;
  const lastInsertRowid = symbol('_sqlite3_last_insert_rowid') as Numeric;
  const changes = symbol('_sqlite3_changes64') as Numeric;
  const highWord = symbol('__emscripten_tempret_get') as () => number;
  const configure = symbol('_sqlite3_db_config') as Numeric;
  // The variadic arguments of sqlite3_db_config: the value, and a null pointer for the result.
  const variadic = memory.allocate(8);
  const wide = (low: number) => (BigInt(highWord()) << 32n) | BigInt(low >>> 0);
  return {
    bindInteger: (statement: number, index: number, value: bigint) =>
      bindInteger(statement, index, Number(value & 0xffff_ffffn) | 0, Number(value >> 32n)),
    columnInteger: (statement: number, column: number) => wide(columnInteger(statement, column)),
    lastInsertRowid: (connection: number) => wide(lastInsertRowid(connection)),
    changes: (connection: number) => wide(changes(connection)),
    configure(connection: number, option: number, value: number) {
      memory.writeInt32(variadic, value);
      memory.writeInt32(variadic + 4, 0);
      const code = configure(connection, option, variadic);
      assert(code === 0, 'sqlite3_db_config takes the option');
    },
  };
}

/**
 * Returns the function table entries that can be reused for callbacks, because only the build's own
 * VFS refers to them. These are its system calls and its methods that take file names.
 */
function systemCallSlots(memory: WasmMemory, api: SqliteApi, table: WebAssembly.Table): number[] {
  // The field offsets of sqlite3_vfs, in 32-bit words.
  const member = {
    xOpen: 6,
    xDelete: 7,
    xAccess: 8,
    xFullPathname: 9,
    xGetSystemCall: 20,
    xNextSystemCall: 21,
  };
  const unix = api.sqlite3_vfs_find(0);
  const word = (index: number) => memory.readUint32(unix + 4 * index);
  const nextSystemCall: Numeric = table.get(word(member.xNextSystemCall));
  const getSystemCall: Numeric = table.get(word(member.xGetSystemCall));
  const locations = new Set(
    [member.xOpen, member.xDelete, member.xAccess, member.xFullPathname].map(word),
  );
  let name = nextSystemCall(unix, 0);
  while (name !== 0) {
    locations.add(getSystemCall(unix, name));
    name = nextSystemCall(unix, name);
  }
  locations.delete(0);
  return [...locations];
}

/**
 * Extracts the export names from glue code such as
 * `Module["_sqlite3_step"]=wasmExports["Nb"]` or `wasmMemory=wasmExports["pa"]`.
 */
function exportNames(glue: string): Map<string, string> {
  const names = new Map<string, string>();
  const assignments = /(?:Module\["(\w+)"\]|(\w+))=wasmExports\["([^"]+)"\]/g;
  for (const [, member, variable, short] of glue.matchAll(assignments)) {
    const name = member ?? variable;
    if (name !== undefined && short !== undefined) names.set(name, short);
  }
  return names;
}

/**
 * Extracts the import names from glue code such as `wasmImports={a:___assert_fail,…}`, where the
 * real names have an extra leading underscore.
 */
function importNames(glue: string): Map<string, string> {
  const list = /wasmImports=\{([^}]*)\}/.exec(glue)?.[1];
  assert(list !== undefined, 'the glue lists its imports');
  const names = new Map<string, string>();
  for (const item of list.split(',')) {
    const [short, long] = item.split(':');
    if (short !== undefined && long !== undefined) names.set(short, long.slice(1));
  }
  return names;
}

function importsFor(
  module: WebAssembly.Module,
  glue: string,
  memory: () => WasmMemory,
  host: EngineHost,
): WebAssembly.Imports {
  const known: Record<string, SystemImport> = {
    ...systemImports(host, memory),
    _localtime_js: (low: number, high: number, target: number) =>
      writeLocalTime(host, memory(), high * 0x1_0000_0000 + (low >>> 0), target),
  };
  const names = importNames(glue);
  const group: Record<string, SystemImport> = {};
  for (const { name } of WebAssembly.Module.imports(module)) {
    group[name] = known[names.get(name) ?? ''] ?? refuse;
  }
  return { a: group };
}
