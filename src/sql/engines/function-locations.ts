import { Failure } from '../../base/errors.ts';
import { latin1At } from '../../vfs/files/linear-memory.ts';
import type { SqliteBuild } from './build.ts';
import { offsets, sizes, flags as sqliteFlags } from './private-structs.ts';

const { Fts5Auxiliary, FuncDef } = offsets;

/**
 * The fields of `FuncDef`, SQLite's descriptor of an SQL function, and of `Fts5Auxiliary`, as
 * offsets in 32-bit words.
 */
const functionLayout = {
  flagsAt: FuncDef.funcFlags / 4,
  functionAt: FuncDef.xSFunc / 4,
  finalizeAt: FuncDef.xFinalize / 4,
  nameAt: FuncDef.zName / 4,
  words: sizes.FuncDef / 4,
};
const auxiliaryLayout = {
  nameAt: Fts5Auxiliary.zFunc / 4,
  functionAt: Fts5Auxiliary.xFunc / 4,
  words: sizes.Fts5Auxiliary / 4,
};

/** Upper bounds on the addresses of SQLite's static data, and of its first connection. */
const usualStaticEnd = 256 * 1024;
const firstConnectionBytes = 256 * 1024;

/** Where the C implementation of an SQL function is in the WebAssembly function table. */
export interface FunctionLocation {
  readonly name: string;
  /** Several functions may share an implementation, as LIKE and GLOB do. */
  readonly index: number;
  /** True for an auxiliary function of FTS5, which has a different C signature. */
  readonly isAuxiliary: boolean;
  /** True if this is the step of an aggregate or window function. */
  readonly isAggregate: boolean;
}

/** What the server has to know about a build's private structures. See private-layout.ts. */
export interface PrivateLayout {
  /** See `strideOfValues`. */
  readonly stride: number;
  readonly locations: readonly FunctionLocation[];
  /** See `findAttach`. */
  readonly attachIndex: number;
  /** The address of the `sqlite3_module` of `sqlite_dbpage`. Undefined if the build lacks that table. */
  readonly rawModule: number | undefined;
}

/** Returns the error for a build of SQLite whose functions cannot be wrapped. */
export function unsupportedBuild(reason: string): Failure {
  return new Failure(`this build of SQLite is not supported (${reason}): install dqlited again`);
}

/**
 * Finds the descriptors of all SQL functions in SQLite's memory.
 * @param connection the instance's first `sqlite3 *`, before the server has added its functions
 * @param listed the names that `PRAGMA function_list` reports, which omits internal functions
 * @throws Failure if one of them is not found
 */
export function findFunctions(
  { memory, staticEnd = usualStaticEnd, table }: SqliteBuild,
  connection: number,
  listed: ReadonlySet<string>,
): FunctionLocation[] {
  const words = new Uint32Array(memory.bytes.buffer);
  const locations: FunctionLocation[] = [];
  const add = (start: number, layout: typeof functionLayout | typeof auxiliaryLayout): void => {
    const index = words[start + layout.functionAt] ?? 0;
    const pointer = words[start + layout.nameAt] ?? 0;
    if (index === 0 || index >= table.length || pointer >= memory.bytes.length) return;
    const name = latin1At(memory.bytes, pointer);
    const isAuxiliary = layout === auxiliaryLayout;
    const isFunction = listed.has(name) || /^sqlite_\w+$/.test(name);
    if (isFunction && table.get(index)?.length === (isAuxiliary ? 5 : 3)) {
      const isAggregate = !isAuxiliary && words[start + functionLayout.finalizeAt] !== 0;
      locations.push({ name, index, isAuxiliary, isAggregate });
    }
  };
  for (let start = 0; start < staticEnd / 4; start++) {
    const flags = words[start + functionLayout.flagsAt] ?? 0;
    if ((flags & sqliteFlags.SQLITE_FUNC_BUILTIN) !== 0) add(start, functionLayout);
  }
  // Extensions register their functions on each connection. Such a descriptor is on the heap, which
  // is aligned to two words, and is directly followed by its name.
  for (const layout of [functionLayout, auxiliaryLayout]) {
    for (let start = connection / 4; start < (connection + firstConnectionBytes) / 4; start += 2) {
      if (words[start + layout.nameAt] === 4 * (start + layout.words)) add(start, layout);
    }
  }
  for (const name of listed) indexOfFunction(locations, name);
  if (listed.has('fts5') && !locations.some(({ isAuxiliary }) => isAuxiliary)) {
    throw unsupportedBuild('the auxiliary functions of FTS5 were not found');
  }
  return locations;
}

/**
 * Returns the index in the function table of the function that runs ATTACH, which is not registered.
 * @throws Failure if it is not found
 */
export function findAttach({ memory, staticEnd = usualStaticEnd, table }: SqliteBuild): number {
  const { buffer } = memory.bytes;
  const words = new Uint32Array(buffer, 0, staticEnd / 4);
  const name = Buffer.from(buffer, 0, staticEnd).indexOf('sqlite_attach\0');
  const index = words[words.indexOf(name) - functionLayout.nameAt + functionLayout.functionAt];
  if (index !== undefined && index < table.length && table.get(index)?.length === 3) return index;
  throw unsupportedBuild('its ATTACH was not found');
}

/**
 * Returns the index of an SQL function in the function table.
 * @throws Failure if the function was not found
 */
export function indexOfFunction(locations: readonly FunctionLocation[], name: string): number {
  const location = locations.find((one) => one.name === name);
  if (location === undefined) throw unsupportedBuild(`its function ${name}() was not found`);
  return location.index;
}
