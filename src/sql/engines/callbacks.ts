import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { Vfs } from '../../vfs/files/vfs.ts';
import { authorize } from '../authorizer.ts';
import type { EngineHost } from './host.ts';
import type { PlaceholderModule } from './placeholder-module.ts';
import { instantiate } from './small-modules.ts';
import type { WasmMemory } from './wasm-memory.ts';

/**
 * The milliseconds from SQLite's Julian day epoch (noon in Greenwich on 24 November 4714 BC) to the
 * Unix epoch.
 */
const julianMsOf1970 = 210_866_760_000_000;

/**
 * Called with the arguments of each authorizer callback whose action was allowed. Returns the final
 * decision. `connection` is the `sqlite3 *`.
 */
export type CompileWatcher = (
  connection: number,
  code: number,
  first: number,
  second: number,
  database: number,
  through: number,
) => number;

type Callback = (...parameters: number[]) => number;

/**
 * Creates the callbacks that SQLite invokes: the methods of `sqlite3_vfs`, `sqlite3_io_methods` and
 * `sqlite3_module`, the authorizer and the commit hook. Their signatures are declared in callbacks.wat.
 */
export function callbacksFor(
  vfs: Vfs,
  memory: WasmMemory,
  host: EngineHost,
  ioMethods: number,
  compiles: CompileWatcher,
  core: { placeholder: PlaceholderModule; isDiscarding: boolean; verdict: Error | undefined },
) {
  const callbacks = {
    xOpen: (_vfs, name, file, flags, flagsTarget) => {
      const code = vfs.open(name, file, flags);
      // SQLite calls xClose only if the file's methods pointer is set.
      memory.writeInt32(file, code === resultCode.ok ? ioMethods : 0);
      if (flagsTarget !== 0) memory.writeInt32(flagsTarget, flags);
      return code;
    },
    ...fileSystemCallbacks(vfs, memory, host),
    ...fileCallbacks(vfs),
    ...core.placeholder.callbacks,
    // SQLite ignores some errors, such as those of ALTER TABLE under `writable_schema`.
    refusesCommit: () => Number(core.isDiscarding || core.verdict !== undefined),
    authorize: (connection, code, first, second, database, through) => {
      const result = authorize(memory, code, first, second, through);
      if (result !== resultCode.ok) return result;
      return compiles(connection, code, first, second, database, through);
    },
  } satisfies Record<string, Callback>;
  return instantiate('callbacks', callbacks) as Record<
    keyof typeof callbacks,
    WebAssembly.ExportValue
  >;
}

function fileSystemCallbacks(vfs: Vfs, memory: WasmMemory, host: EngineHost) {
  return {
    xDelete: () => resultCode.ok,
    // SQLite uses this to look for journals left by an earlier process. Report that no file exists.
    xAccess: (_vfs, _name, _flags, target) => {
      memory.writeInt32(target, 0);
      return resultCode.ok;
    },
    xFullPathname: (_vfs, name, capacity, target) => vfs.fullPathname(name, capacity, target),
    xRandomness: (_vfs, length, target) => {
      host.randomBytes(memory.bytes.subarray(target, target + length));
      return length;
    },
    xSleep: () => 0,
    xCurrentTimeInt64: (_vfs, target) => {
      const now = BigInt(Math.floor(host.wallClockMs()) + julianMsOf1970);
      memory.view.setBigInt64(target, now, true);
      return resultCode.ok;
    },
  } satisfies Record<string, Callback>;
}

function fileCallbacks(vfs: Vfs) {
  return {
    xClose: (file) => vfs.close(file),
    xRead: (file, pointer, length, offset) => vfs.read(file, pointer, length, offset),
    xWrite: (file, pointer, length, offset) => vfs.write(file, pointer, length, offset),
    xTruncate: (file, sizeBytes) => vfs.truncate(file, sizeBytes),
    xSync: () => resultCode.ok,
    xFileSize: (file, target) => vfs.fileSize(file, target),
    xLock: (file, level) => vfs.lock(file, level),
    xUnlock: (file, level) => vfs.unlock(file, level),
    xCheckReservedLock: (file, target) => vfs.checkReservedLock(file, target),
    xFileControl: (file, operation, argument) => vfs.fileControl(file, operation, argument),
    xSectorSize: () => 4096,
    xDeviceCharacteristics: () => vfs.deviceCharacteristics,
  } satisfies Record<string, Callback>;
}
