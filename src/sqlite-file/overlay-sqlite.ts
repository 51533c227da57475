import { openSync } from 'node:fs';
import loadSqlite, { type Database, type Sqlite3Static } from '@sqlite.org/sqlite-wasm';
import { UsageError } from '../base/errors.ts';
import { compileEngine } from '../runtime/sql-threads/engine-loader.ts';
import { OverlayFile } from './overlay-file.ts';

const vfsName = 'overlay';
const maxPathBytes = 4096;

type Instantiate = (
  imports: WebAssembly.Imports,
  done: (instance: WebAssembly.Instance, module: WebAssembly.Module) => void,
) => void;

/**
 * The SQLite of the servers, on files of the disk. SQLite itself recovers a write-ahead log or a hot journal, and changes no file: all its
 * writes go into overlays. Locks are not taken.
 */
export class OverlaySqlite {
  readonly api: Sqlite3Static;
  /** The first error of the file system. SQLite knows it only as "disk I/O error". */
  failure: unknown;
  readonly #connections: Database[] = [];
  /** By path. Undefined: the file does not exist, or SQLite has deleted it. */
  readonly #files = new Map<string, OverlayFile | undefined>();
  /** By `sqlite3_file *`. */
  readonly #open = new Map<number, { readonly file: OverlayFile; readonly isNamed: boolean }>();

  static async load(): Promise<OverlaySqlite> {
    // The package would look for its WebAssembly beside the bundle.
    const { module } = compileEngine('sqlite-wasm');
    const instantiateWasm: Instantiate = (imports, done) =>
      done(new WebAssembly.Instance(module, imports), module);
    const load = loadSqlite as (options: object) => Promise<Sqlite3Static>;
    return new OverlaySqlite(await load({ instantiateWasm }));
  }

  private constructor(api: Sqlite3Static) {
    this.api = api;
    // The library would print each failed step on stderr, beside the error that it throws.
    Object.assign(api.config, { warn: () => {} });
    const { capi } = api;
    const io = Object.assign(new capi.sqlite3_io_methods(), { $iVersion: 1 });
    // Time and chance are those of the default VFS.
    const standard = new capi.sqlite3_vfs(capi.sqlite3_vfs_find(0 as never));
    const vfs = Object.assign(new capi.sqlite3_vfs(), {
      $iVersion: 1,
      $szOsFile: 8,
      $mxPathname: maxPathBytes,
      $xRandomness: Reflect.get(standard, '$xRandomness'),
      $xSleep: Reflect.get(standard, '$xSleep'),
      $xCurrentTime: Reflect.get(standard, '$xCurrentTime'),
    });
    api.vfs.installVfs({
      io: { struct: io, methods: this.#fileMethods() as never },
      vfs: { struct: vfs, methods: this.#vfsMethods(Number(io.pointer)) as never, name: vfsName },
    });
  }

  /** Opens an SQL connection. @param path absolute, and without links: the log and the journal are beside it */
  connect(path: string): Database {
    const database = new this.api.oo1.DB(path, 'c', vfsName);
    this.#connections.push(database);
    // Without other connections, a write-ahead log needs no shared memory.
    database.exec('PRAGMA locking_mode=EXCLUSIVE');
    // The servers allow texts in double quotes.
    const { capi } = this.api;
    capi.sqlite3_db_config(database, capi.SQLITE_DBCONFIG_DQS_DML, 1, 0);
    capi.sqlite3_db_config(database, capi.SQLITE_DBCONFIG_DQS_DDL, 1, 0);
    return database;
  }

  /** A file as SQLite sees it. Undefined: there is none. @throws UsageError when it cannot be read */
  file(path: string): OverlayFile | undefined {
    if (this.#files.has(path)) return this.#files.get(path);
    try {
      this.#files.set(path, OverlayFile.over(openSync(path, 'r')));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code !== 'ENOENT' && code !== 'ENAMETOOLONG' && code !== 'ENOTDIR') {
        throw new UsageError(`${path} cannot be read: ${message.split(',')[0]}`);
      }
    }
    return this.#files.get(path);
  }

  /** Closes all connections, and all files but `kept`. */
  close(kept?: OverlayFile): void {
    for (const database of this.#connections.splice(0)) database.close();
    for (const file of this.#files.values()) if (file !== kept) file?.close();
    this.#files.clear();
    this.failure = undefined;
  }

  #vfsMethods(ioMethods: number) {
    const { capi, wasm } = this.api;
    const pathAt = (name: number): string => wasm.cstrToJs(name) ?? '';
    return {
      xOpen: (_vfs: number, name: number, handle: number, flags: number, flagsTarget: number) =>
        this.#guarded(() => {
          wasm.poke32(handle, 0);
          const isNamed = name !== 0;
          const file =
            (isNamed ? this.file(pathAt(name)) : undefined) ?? OverlayFile.over(undefined);
          if (isNamed) this.#files.set(pathAt(name), file);
          this.#open.set(handle, { file, isNamed });
          wasm.poke32(handle, ioMethods);
          if (flagsTarget !== 0) wasm.poke32(flagsTarget, flags);
        }),
      xDelete: (_vfs: number, name: number) =>
        this.#guarded(() => {
          this.#files.get(pathAt(name))?.close();
          this.#files.set(pathAt(name), undefined);
        }),
      xAccess: (_vfs: number, name: number, _flags: number, target: number) =>
        this.#guarded(() => {
          wasm.poke32(target, (this.file(pathAt(name))?.state.sizeBytes ?? 0) > 0 ? 1 : 0);
        }),
      xFullPathname: (_vfs: number, name: number, capacity: number, target: number) =>
        wasm.cstrncpy(target, name, capacity) < capacity ? 0 : capi.SQLITE_CANTOPEN,
      xGetLastError: () => 0,
    };
  }

  #fileMethods() {
    const { capi, wasm } = this.api;
    const fileOf = (handle: number): OverlayFile => this.#open.get(handle)?.file as OverlayFile;
    const bytesAt = (pointer: number, length: number): Uint8Array =>
      wasm.heap8u().subarray(pointer, pointer + length);
    return {
      xClose: (handle: number) =>
        this.#guarded(() => {
          if (this.#open.get(handle)?.isNamed === false) fileOf(handle).close();
          this.#open.delete(handle);
        }),
      xRead: (handle: number, target: number, length: number, offset: bigint) =>
        this.#guarded(() => {
          const count = fileOf(handle).read(bytesAt(target, length), Number(offset));
          return count < length ? capi.SQLITE_IOERR_SHORT_READ : 0;
        }),
      xWrite: (handle: number, source: number, length: number, offset: bigint) =>
        this.#guarded(() => fileOf(handle).write(bytesAt(source, length), Number(offset))),
      xTruncate: (handle: number, sizeBytes: bigint) =>
        this.#guarded(() => fileOf(handle).truncate(Number(sizeBytes))),
      xFileSize: (handle: number, target: number) =>
        this.#guarded(() => void wasm.poke64(target, BigInt(fileOf(handle).state.sizeBytes))),
      xCheckReservedLock: (_handle: number, target: number) =>
        this.#guarded(() => void wasm.poke32(target, 0)),
      xSync: () => 0,
      xLock: () => 0,
      xUnlock: () => 0,
      xFileControl: () => capi.SQLITE_NOTFOUND,
      xSectorSize: () => 512,
      xDeviceCharacteristics: () => 0,
    };
  }

  /** An exception must not pass through SQLite. Returns SQLite's result code. */
  #guarded(method: () => unknown): number {
    try {
      return Number(method() ?? 0);
    } catch (error) {
      this.failure ??= error;
      return this.api.capi.SQLITE_IOERR;
    }
  }
}
