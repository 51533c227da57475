import { assert } from '../../base/assert.ts';
import { JournalFile } from './journal-file.ts';
import { type LinearMemory, latin1At } from './linear-memory.ts';
import { MainFile } from './main-file.ts';
import type { PagedDatabase } from './paged-database.ts';
import { fileControl, openFlag, resultCode, safeAppend } from './sqlite-codes.ts';
import { TemporaryFile } from './temporary-file.ts';
import type { TemporarySpace } from './temporary-space.ts';

/** The result of a pragma that this server handles instead of SQLite. */
export interface PragmaResult {
  readonly code: number;
  /** The value of the single result row, or the error message. Undefined if there is no row. */
  readonly text?: string;
}

/**
 * The ASCII bytes "expe" as a little-endian 32-bit integer. SQLite sends a pragma named
 * "experimental_pragma_20251114" to the VFS at the start of every write transaction. Comparing the
 * first four bytes of the name with this value is a cheap way to recognize and ignore it.
 */
const announcement = 0x65707865;

/**
 * Called when SQLite compiles any pragma on a main database. Returning undefined lets SQLite handle
 * the pragma.
 */
export type PragmaHandler = (file: MainFile, name: string) => PragmaResult | undefined;

/**
 * The virtual file system (VFS) through which SQLite reads and writes databases. Each method from
 * `open` onward implements the VFS method of the same name (https://www.sqlite.org/vfs.html) and
 * returns an SQLite result code. Pointers are addresses in the engine's memory, and `file` is the
 * address of the `sqlite3_file` structure.
 *
 * The main database of an SQL connection is a `MainFile`, backed by the page store. Its
 * journal is a `JournalFile`, and every other file is a `TemporaryFile`.
 */
export class Vfs {
  readonly temporarySpace: TemporarySpace;
  /** The result of xDeviceCharacteristics. */
  readonly deviceCharacteristics: number;
  onPragma: PragmaHandler | undefined;
  readonly #mainFiles = new Map<number, MainFile>();
  readonly #temporaryFiles = new Map<number, TemporaryFile | JournalFile>();
  /** The address of each main file's name. */
  readonly #names = new WeakMap<MainFile, number>();
  #memory: LinearMemory | undefined;
  /** The database for which SQLite is currently opening a connection, if any. */
  #opening: PagedDatabase | undefined;
  /** The main file that SQLite opened most recently. */
  #opened: MainFile | undefined;

  constructor(temporarySpace: TemporarySpace, deviceCharacteristics: number) {
    this.temporarySpace = temporarySpace;
    // Without this flag, SQLite adds a header to the journal whenever it spills its small cache.
    this.deviceCharacteristics = deviceCharacteristics | safeAppend;
  }

  /** Sets the engine's memory. Must be called once, before SQLite calls any method. */
  attach(memory: LinearMemory): void {
    this.#memory = memory;
  }

  /** True if any connection holds its database's write lock. */
  get isWriting(): boolean {
    for (const { writing } of this.#mainFiles.values()) if (writing) return true;
    return false;
  }

  /**
   * Runs `open`, which must make SQLite open a connection to `database`, and returns that
   * connection's main file.
   */
  opening(database: PagedDatabase, open: () => void): MainFile | undefined {
    this.#opening = database;
    this.#opened = undefined;
    try {
      open();
      return this.#opened;
    } finally {
      this.#opening = undefined;
    }
  }

  /**
   * Closes all files and releases their locks. Call this when the engine has failed and will not be
   * used again.
   */
  abandon(): void {
    for (const file of this.#mainFiles.values()) file.abandon();
    for (const file of this.#temporaryFiles.values()) file.close();
    this.#mainFiles.clear();
    this.#temporaryFiles.clear();
  }

  open(name: number, file: number, flags: number): number {
    if ((flags & openFlag.mainDatabase) === 0) {
      const stored = new TemporaryFile(this.temporarySpace);
      // The journal of a temporary or attached database has no name.
      const main = flags & openFlag.mainJournal && name !== 0 ? this.#ownerOf(name) : undefined;
      this.#temporaryFiles.set(file, main === undefined ? stored : new JournalFile(main, stored));
      return resultCode.ok;
    }
    // Reject a main database that the server did not ask for. SQLite opens one only to ATTACH a
    // file, which is not supported.
    if (this.#opening === undefined) return resultCode.cannotOpen;
    this.#opened = new MainFile(this.#opening);
    this.#opening = undefined;
    this.#mainFiles.set(file, this.#opened);
    this.#names.set(this.#opened, name);
    return resultCode.ok;
  }

  /**
   * Finds a journal's main file the way `sqlite3_filename_database` does, which not every build
   * exports: the journal's name follows the database's, which follows four zeros.
   */
  #ownerOf(journalName: number): MainFile | undefined {
    const memory = this.#attached();
    let name = journalName;
    while (memory.readUint32(name - 4) !== 0) name--;
    for (const main of this.#mainFiles.values()) if (this.#names.get(main) === name) return main;
    return undefined;
  }

  /**
   * Implements xFullPathname. While a connection is being opened, the "path" is the database name
   * that the client requested, which is what `PRAGMA database_list` then shows. Any other name is
   * copied unchanged.
   */
  fullPathname(name: number, capacity: number, target: number): number {
    const { bytes } = this.#attached();
    const length = this.#opening?.name.length ?? bytes.indexOf(0, name) - name;
    if (length + 1 > capacity) return resultCode.cannotOpen;
    if (this.#opening === undefined) bytes.copyWithin(target, name, name + length);
    else Buffer.from(bytes.buffer, target, length).write(this.#opening.name, 'latin1');
    bytes[target + length] = 0;
    return resultCode.ok;
  }

  close(file: number): number {
    const main = this.#mainFiles.get(file);
    if (main !== undefined) {
      main.abandon();
      this.#mainFiles.delete(file);
    } else {
      this.#temporaryFiles.get(file)?.close();
      this.#temporaryFiles.delete(file);
    }
    return resultCode.ok;
  }

  read(file: number, pointer: number, length: number, offset: number): number {
    return this.#file(file).read(this.#attached().bytes, pointer, length, offset);
  }

  write(file: number, pointer: number, length: number, offset: number): number {
    return this.#file(file).write(this.#attached().bytes, pointer, length, offset);
  }

  truncate(file: number, sizeBytes: number): number {
    return this.#file(file).truncate(sizeBytes);
  }

  fileSize(file: number, target: number): number {
    const { sizeBytes } = this.#file(file);
    this.#attached().writeInt32(target, sizeBytes | 0);
    this.#attached().writeInt32(target + 4, Math.floor(sizeBytes / 0x1_0000_0000));
    return resultCode.ok;
  }

  lock(file: number, level: number): number {
    const main = this.#mainFiles.get(file);
    return main === undefined ? resultCode.ok : main.lock(level);
  }

  unlock(file: number, level: number): number {
    const main = this.#mainFiles.get(file);
    return main === undefined ? resultCode.ok : main.unlock(level);
  }

  checkReservedLock(file: number, target: number): number {
    const main = this.#mainFiles.get(file);
    this.#attached().writeInt32(target, main?.database.writing === true ? 1 : 0);
    return resultCode.ok;
  }

  fileControl(file: number, operation: number, argument: number): number {
    const main = this.#mainFiles.get(file);
    if (main === undefined) return resultCode.notFound;
    switch (operation) {
      case fileControl.commitPhaseTwo:
        return main.commitPhaseTwo();
      case fileControl.pragma:
        return this.#pragma(main, argument);
      default: {
        // Batch-atomic writes need no extra work. Other connections see no pages until the
        // transaction ends, so all of its writes are atomic anyway.
        const batch =
          operation >= fileControl.beginAtomic && operation <= fileControl.rollbackAtomic;
        return batch ? resultCode.ok : resultCode.notFound;
      }
    }
  }

  /**
   * Handles SQLITE_FCNTL_PRAGMA. `argument` points to an array of three `char *`: the result, the
   * pragma's name, and its argument or NULL.
   */
  #pragma(main: MainFile, argument: number): number {
    if (this.onPragma === undefined) return resultCode.notFound;
    const memory = this.#attached();
    const namePointer = memory.readUint32(argument + 4);
    if (memory.readUint32(namePointer) === announcement) return resultCode.notFound;
    const name = latin1At(memory.bytes, namePointer).toLowerCase();
    const result = this.onPragma(main, name);
    if (result === undefined) return resultCode.notFound;
    if (result.text !== undefined) {
      const pointer = memory.allocate(result.text.length + 1);
      if (pointer === 0) return resultCode.noMemory;
      Buffer.from(memory.bytes.buffer, pointer).write(`${result.text}\0`, 'latin1');
      memory.writeInt32(argument, pointer);
    }
    return result.code;
  }

  #file(file: number): MainFile | TemporaryFile | JournalFile {
    const found = this.#mainFiles.get(file) ?? this.#temporaryFiles.get(file);
    assert(found !== undefined, 'SQLite uses files that it has opened');
    return found;
  }

  #attached(): LinearMemory {
    assert(this.#memory !== undefined, 'the memory is attached before SQLite is called');
    return this.#memory;
  }
}
