import { assert } from '../../base/assert.ts';
import type { EngineHost } from './host.ts';
import type { WasmMemory } from './wasm-memory.ts';

/**
 * A function that a build imports. Depending on the build, a 64-bit parameter is passed as a BigInt
 * or as two numbers.
 */
export type SystemImport = (...parameters: never[]) => unknown;

/** ENOSYS ("function not implemented") in WASI and Emscripten. */
const notImplemented = 52;

/**
 * Implements the system calls that the builds import, under their Emscripten names. Every other
 * system call returns "not implemented", so SQLite has no access to files, the environment or the
 * network.
 */
export function systemImports(
  host: EngineHost,
  memory: () => WasmMemory,
): Readonly<Record<string, SystemImport>> {
  const fail = (what: string) => () => assert(false, `SQLite called ${what}`);
  return {
    emscripten_date_now: () => host.wallClockMs(),
    emscripten_get_now: () => host.wallClockMs(),
    emscripten_get_heap_max: () => memory().sizeBytes,
    emscripten_resize_heap: (neededBytes: number) => (memory().grow(neededBytes >>> 0) ? 1 : 0),
    environ_sizes_get: (count: number, sizeBytes: number) => {
      memory().writeInt32(count, 0);
      memory().writeInt32(sizeBytes, 0);
      return 0;
    },
    environ_get: () => 0,
    _tzset_js: () => 0,
    _abort_js: fail('abort'),
    __assert_fail: fail('assert'),
    proc_exit: fail('exit'),
  };
}

/** The stub for every other import. */
export const refuse: SystemImport = () => notImplemented;

/**
 * Writes the local time as a C `struct tm`, for the `localtime` modifier of the SQL date functions.
 */
export function writeLocalTime(
  host: EngineHost,
  memory: WasmMemory,
  seconds: number,
  target: number,
): void {
  const date = new Date((seconds + (host.zoneOffsetSeconds?.(seconds) ?? 0)) * 1000);
  // SQLite reads only these leading fields.
  const fields = [
    date.getUTCSeconds(),
    date.getUTCMinutes(),
    date.getUTCHours(),
    date.getUTCDate(),
    date.getUTCMonth(),
    date.getUTCFullYear() - 1900,
  ];
  for (const [i, field] of fields.entries()) memory.writeInt32(target + 4 * i, field);
}
