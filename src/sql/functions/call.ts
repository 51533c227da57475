import { DqliteError } from '../../base/errors.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { outOfMemory } from '../connection-errors.ts';
import { storageClass } from '../engine.ts';
import type { ExtensionApi } from '../engines/build.ts';
import type { CoreConnection, SqliteCore } from '../engines/core.ts';
import type { SqlValue } from '../own-sql.ts';
import { Meter, Reservation } from './meter.ts';

/** An SQL function with one value for each call. */
export interface ScalarFunction {
  readonly name: string;
  /** -1 for any number. */
  readonly argumentCount: number;
  /** The same arguments always give the same value. Only such a function can be a part of an index. */
  readonly deterministic: boolean;
  /** @throws DqliteError */
  run(call: Call): SqlValue;
}

/** SQLITE_TRANSIENT: SQLite copies the value. */
const transient = -1;

/** The work that every function is charged: see `workLimits`. */
const work = { call: 250, byte: 2, decodedByte: 4 } as const;

/**
 * One call from SQLite. It is a function's only way to its arguments, and charges the statement for
 * each one that is read. The first argument has the index 0. All methods can throw a DqliteError.
 */
export class Call {
  readonly count: number;
  /** Finds the connection whose statement makes the call. */
  readonly connection: () => CoreConnection;
  /** Released when the call returns or, for a table-valued function, when its scan ends. */
  readonly memory: Reservation;
  readonly #calls: Calls;
  /** An array of `sqlite3_value *`. */
  readonly #values: number;

  constructor(calls: Calls, connection: () => CoreConnection, count: number, values: number) {
    this.#calls = calls;
    this.connection = connection;
    this.memory = new Reservation(calls.meter);
    this.count = count;
    this.#values = values;
    this.spend(work.call);
  }

  /** See `Meter.spend`. */
  spend(units: number): void {
    this.#calls.meter.spend(units, this.connection);
  }

  /** A number of `storageClass`. */
  type(index: number): number {
    return this.#calls.api.sqlite3_value_type(this.#at(index));
  }

  isNull(index: number): boolean {
    return this.type(index) === storageClass.null;
  }

  /** As CAST(argument AS INTEGER). */
  integer(index: number): bigint {
    return this.#calls.api.sqlite3_value_int64(this.#asNumber(index));
  }

  float(index: number): number {
    return this.#calls.api.sqlite3_value_double(this.#asNumber(index));
  }

  /** A blob, or anything else as text. The bytes lie in the engine's memory, and are valid until the next call into the engine. */
  bytes(index: number): Uint8Array {
    const { api, core } = this.#calls;
    const value = this.#at(index);
    const length = this.#measure(value);
    const pointer = api.sqlite3_value_blob(value) >>> 0;
    if (pointer === 0 && length > 0) throw outOfMemory(core);
    return core.build.memory.bytes.subarray(pointer, pointer + length);
  }

  text(index: number): string {
    const { buffer, byteOffset, length } = this.bytes(index);
    this.spend(length * work.decodedByte);
    // A byte can become a UTF-16 code unit.
    this.memory.add(2 * length);
    return Buffer.from(buffer, byteOffset, length).toString();
  }

  /** A copy of the argument. */
  value(index: number): SqlValue {
    switch (this.type(index)) {
      case storageClass.integer:
        return this.integer(index);
      case storageClass.float:
        return this.float(index);
      case storageClass.text:
        return this.text(index);
      case storageClass.blob: {
        const bytes = this.bytes(index);
        this.memory.add(bytes.length);
        return bytes.slice();
      }
      default:
        return null;
    }
  }

  /** Sets the result in a `sqlite3_context *`. A blob must not lie in the engine's memory. */
  answer(context: number, value: SqlValue): void {
    const { api, core } = this.#calls;
    if (value === null) return;
    if (typeof value === 'bigint') api.sqlite3_result_int64(context, value);
    else if (typeof value === 'number') api.sqlite3_result_double(context, value);
    else {
      this.spend(value.length * work.byte);
      const isText = typeof value === 'string';
      const bytes = isText ? Buffer.from(value) : value;
      const pointer = core.text.place(bytes, 0);
      const set = isText ? api.sqlite3_result_text : api.sqlite3_result_blob;
      if (pointer === 0) api.sqlite3_result_error_code(context, resultCode.noMemory);
      else set(context, pointer, bytes.length, transient);
    }
  }

  /** To convert a text or a blob to a number, SQLite may read all of it. */
  #asNumber(index: number): number {
    const type = this.type(index);
    if (type === storageClass.text || type === storageClass.blob) this.#measure(this.#at(index));
    return this.#at(index);
  }

  /** Returns the length of a value, and charges one pass over it. */
  #measure(value: number): number {
    const length = this.#calls.api.sqlite3_value_bytes(value);
    this.spend(length * work.byte);
    return length;
  }

  #at(index: number): number {
    return this.#calls.core.build.memory.readUint32(this.#values + 4 * index);
  }
}

/** How functions of this server talk to one instance of SQLite. A `context` is the `sqlite3_context *` of a call. */
export class Calls {
  readonly core: SqliteCore;
  readonly api: ExtensionApi;
  readonly meter: Meter;

  constructor(core: SqliteCore, api: ExtensionApi) {
    this.core = core;
    this.api = api;
    this.meter = new Meter(core);
  }

  /** Runs one call of a function, and gives SQLite its result or its error. */
  run(context: number, count: number, values: number, body: (call: Call) => SqlValue): void {
    const connection = () => this.core.connectionAt(this.api.sqlite3_context_db_handle(context));
    let call: Call | undefined;
    try {
      call = new Call(this, connection, count, values);
      call.answer(context, body(call));
    } catch (error) {
      this.#fail(context, error);
    } finally {
      call?.memory.release();
    }
  }

  #fail(context: number, error: unknown): void {
    const { code, message } = this.failureFor(error);
    const bytes = Buffer.from(message);
    const { build, text } = this.core;
    build.api.sqlite3_result_error(context, text.place(bytes, 0), bytes.length);
    this.api.sqlite3_result_error_code(context, code);
  }

  /** What to tell SQLite of an error. Anything but a DqliteError is a bug, and ends the engine. */
  failureFor(error: unknown): { readonly code: number; readonly message: string } {
    if (!(error instanceof DqliteError)) throw error;
    // SQLite keeps only the code of this error. The connection asks the space for the reason.
    if (error.code === 'temporaryMemoryFull') this.core.vfs.temporarySpace.refuse(error.code);
    return { code: error.wire, message: error.message };
  }
}
