import { assert } from '../../base/assert.ts';
import { type LinearMemory, latin1At } from './linear-memory.ts';
import { MainFile } from './main-file.ts';
import type { PagedDatabase } from './paged-database.ts';
import { fileControl, openFlag, resultCode } from './sqlite-codes.ts';
import { TemporaryFile } from './temporary-file.ts';
import type { TemporarySpace } from './temporary-space.ts';

/** The answer to a pragma that this server handles instead of SQLite. */
export interface PragmaAnswer {
  readonly code: number;
  /** The value of the only row, or the error message. Undefined: no row. */
  readonly text?: string;
}

/**
 * The letters "expe". With the pragma "experimental_pragma_20251114" SQLite announces each write transaction, so its answer must
 * be quick.
 */
const announcement = 0x65707865;

/** Called for every pragma on a main database when SQLite compiles it. Return undefined to let SQLite handle the pragma. */
export type PragmaHandler = (
  file: MainFile,
  name: string,
  argument: string | undefined,
) => PragmaAnswer | undefined;

/**
 * The virtual file system (VFS) through which SQLite reads and writes databases. Each method from `open` on implements the
 * VFS method of that name (https://www.sqlite.org/vfs.html). Its pointers are addresses in the engine's memory, and `file` is
 * the address of the `sqlite3_file` structure. The methods return SQLite's result codes.
 *
 * The main database of an SQL connection is a `MainFile`, with pages from the page store. Every other file is a
 * `TemporaryFile`.
 */
export class Vfs {
  readonly temporarySpace: TemporarySpace;
  /** The result of xDeviceCharacteristics. */
  readonly deviceCharacteristics: number;
  onPragma: PragmaHandler | undefined;
  readonly #mainFiles = new Map<number, MainFile>();
  readonly #temporaryFiles = new Map<number, TemporaryFile>();
  #memory: LinearMemory | undefined;
  /** While SQLite opens an SQL connection: the database that it is for. */
  #opening: PagedDatabase | undefined;
  /** The main file that SQLite has opened last. */
  #opened: MainFile | undefined;

  constructor(temporarySpace: TemporarySpace, deviceCharacteristics: number) {
    this.temporarySpace = temporarySpace;
    this.deviceCharacteristics = deviceCharacteristics;
  }

  /** Sets the engine's memory. Call it once, before SQLite calls any method. */
  attach(memory: LinearMemory): void {
    this.#memory = memory;
  }

  /** A connection has the write lock of its database. */
  get isWriting(): boolean {
    for (const { writing } of this.#mainFiles.values()) if (writing) return true;
    return false;
  }

  /** Calls `open`, in which SQLite opens an SQL connection to `database`. Returns the connection's main file. */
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

  /** Closes all files and releases their locks. Call it when the engine has failed and is not used any more. */
  abandon(): void {
    for (const file of this.#mainFiles.values()) file.abandon();
    for (const file of this.#temporaryFiles.values()) file.close();
    this.#mainFiles.clear();
    this.#temporaryFiles.clear();
  }

  open(file: number, flags: number): number {
    if ((flags & openFlag.mainDatabase) === 0) {
      this.#temporaryFiles.set(file, new TemporaryFile(this.temporarySpace));
      return resultCode.ok;
    }
    // SQLite opens another main database only for an ATTACH statement, which is not supported.
    if (this.#opening === undefined) return resultCode.cannotOpen;
    this.#opened = new MainFile(this.#opening);
    this.#opening = undefined;
    this.#mainFiles.set(file, this.#opened);
    return resultCode.ok;
  }

  /** For a main database the result is the name that the client has opened: `PRAGMA database_list` shows it. */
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
        // Other connections see no page before the transaction ends. So all its writes are atomic anyway.
        const batch =
          operation >= fileControl.beginAtomic && operation <= fileControl.rollbackAtomic;
        return batch ? resultCode.ok : resultCode.notFound;
      }
    }
  }

  /** `argument` points to three `char *`: for the answer, the pragma's name, and its argument or NULL. */
  #pragma(main: MainFile, argument: number): number {
    if (this.onPragma === undefined) return resultCode.notFound;
    const memory = this.#attached();
    const namePointer = memory.readUint32(argument + 4);
    if (memory.readUint32(namePointer) === announcement) return resultCode.notFound;
    const name = latin1At(memory.bytes, namePointer).toLowerCase();
    const value = memory.readUint32(argument + 8);
    const text = value === 0 ? undefined : latin1At(memory.bytes, value);
    const answer = this.onPragma(main, name, text);
    if (answer === undefined) return resultCode.notFound;
    if (answer.text !== undefined) {
      const pointer = memory.allocate(answer.text.length + 1);
      if (pointer === 0) return resultCode.noMemory;
      Buffer.from(memory.bytes.buffer, pointer).write(`${answer.text}\0`, 'latin1');
      memory.writeInt32(argument, pointer);
    }
    return answer.code;
  }

  #file(file: number): MainFile | TemporaryFile {
    const found = this.#mainFiles.get(file) ?? this.#temporaryFiles.get(file);
    assert(found !== undefined, 'SQLite uses files that it has opened');
    return found;
  }

  #attached(): LinearMemory {
    assert(this.#memory !== undefined, 'the memory is attached before SQLite is called');
    return this.#memory;
  }
}
