import { openSync } from 'node:fs';
import loadSqlite, { type Database, type Sqlite3Static } from '@sqlite.org/sqlite-wasm';
import { UsageError } from '../base/errors.ts';
import { compileEngine } from '../sql-loader/engine-loader.ts';
import { OverlayFile } from './overlay-file.ts';

const vfsName = 'overlay';
const maxPathBytes = 4096;

type Instantiate = (
  imports: WebAssembly.Imports,
  done: (instance: WebAssembly.Instance, module: WebAssembly.Module) => void,
) => void;

/**
 * Runs the servers' build of SQLite on files on disk. SQLite recovers a write-ahead log or hot
 * journal as usual, but all writes go to overlays, so the files are never modified. No locks are
 * taken.
 */
export class OverlaySqlite {
  readonly api: Sqlite3Static;
  /** The first file system error, which SQLite reports only as "disk I/O error". */
  failure: unknown;
  readonly #connections: Database[] = [];
  /**
   * The files that SQLite has accessed, keyed by path. The value is undefined if the file does not
   * exist or SQLite has deleted it.
   */
  readonly #files = new Map<string, OverlayFile | undefined>();
  /** The open files, keyed by `sqlite3_file *`. */
  readonly #open = new Map<number, { readonly file: OverlayFile; readonly isNamed: boolean }>();

  static async load(): Promise<OverlaySqlite> {
    // Supply the module ourselves. Otherwise the package looks for its WebAssembly file next to the
    // bundle.
    const { module } = compileEngine('sqlite-wasm');
    const instantiateWasm: Instantiate = (imports, done) =>
      done(new WebAssembly.Instance(module, imports), module);
    const load = loadSqlite as (options: object) => Promise<Sqlite3Static>;
    return new OverlaySqlite(await load({ instantiateWasm }));
  }

  private constructor(api: Sqlite3Static) {
    this.api = api;
    // Silence the library's warnings. Otherwise it logs each failed step to stderr, in addition to
    // throwing an error.
    Object.assign(api.config, { warn: () => {} });
    const { capi } = api;
    const io = Object.assign(new capi.sqlite3_io_methods(), { $iVersion: 1 });
    // Reuse the default VFS's time and randomness functions.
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

  /**
   * Opens a database connection.
   * @param path an absolute path with symlinks resolved, because SQLite looks for the WAL and the
   * journal next to it
   */
  connect(path: string): Database {
    const database = new this.api.oo1.DB(path, 'c', vfsName);
    this.#connections.push(database);
    // Use exclusive locking mode, in which SQLite can read a write-ahead log without shared memory.
    database.exec('PRAGMA locking_mode=EXCLUSIVE');
    // Allow double-quoted string literals, as the servers do.
    const { capi } = this.api;
    capi.sqlite3_db_config(database, capi.SQLITE_DBCONFIG_DQS_DML, 1, 0);
    capi.sqlite3_db_config(database, capi.SQLITE_DBCONFIG_DQS_DDL, 1, 0);
    return database;
  }

  /**
   * Returns a file as SQLite sees it, or undefined if it does not exist.
   * @throws UsageError if the file cannot be read
   */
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

  /** Closes all connections, and all files except `kept`. */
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

  /**
   * Runs a VFS method and returns an SQLite result code. Exceptions must not unwind through SQLite.
   */
  #guarded(method: () => unknown): number {
    try {
      return Number(method() ?? 0);
    } catch (error) {
      this.failure ??= error;
      return this.api.capi.SQLITE_IOERR;
    }
  }
}
