import { DqliteError } from '../../base/errors.ts';
import { outOfMemory } from '../../sql/connection-errors.ts';
import { storageClass } from '../../sql/engine.ts';
import type { ExtensionApi } from '../../sql/engines/build.ts';
import type { CoreConnection, SqliteCore } from '../../sql/engines/core.ts';
import type { SqlValue } from '../../sql/own-sql.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { Meter, Reservation } from './meter.ts';

/** An SQL function that returns one value per call. */
export interface ScalarFunction {
  /** The number of arguments, or -1 for a variadic function. */
  readonly argumentCount: number;
  /**
   * True if the same arguments always produce the same result. Only deterministic functions can be
   * used in an index.
   */
  readonly deterministic: boolean;
  /** @throws DqliteError */
  run(call: Call): SqlValue;
}

/** SQLITE_TRANSIENT, which makes SQLite copy the value. */
const transient = -1;

/**
 * The estimated CPU cost, in roughly nanoseconds, that is counted against a statement for each
 * function call, and for each byte of an argument that is read or decoded. See `workLimits`.
 */
const work = { call: 250, byte: 2, decodedByte: 4 } as const;

/**
 * One invocation of an SQL function. The function reads its arguments only through this class,
 * which counts each read against the statement's time budget. Argument indexes start at 0. Any
 * method can throw a DqliteError.
 */
export class Call {
  readonly count: number;
  /** Returns the connection whose statement made the call. */
  readonly connection: () => CoreConnection;
  /**
   * The memory reserved by the call. It is released when the call returns or, for a table-valued
   * function, when its scan ends.
   */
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

  /**
   * Counts `units` of upcoming work (roughly nanoseconds) against the statement, and throws if the
   * statement must stop. See `Meter.spend`.
   */
  spend(units: number): void {
    this.#calls.meter.spend(units, this.connection);
  }

  /** Returns an argument's `storageClass`. */
  type(index: number): number {
    return this.#calls.api.sqlite3_value_type(this.#at(index));
  }

  isNull(index: number): boolean {
    return this.type(index) === storageClass.null;
  }

  /** Reads an argument as if by CAST(argument AS INTEGER). */
  integer(index: number): bigint {
    return this.#calls.api.sqlite3_value_int64(this.#asNumber(index));
  }

  float(index: number): number {
    return this.#calls.api.sqlite3_value_double(this.#asNumber(index));
  }

  /**
   * Returns the bytes of a blob, or the text form of any other value. They point into the engine's
   * memory, and are only valid until the next call into the engine.
   */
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
    // Reserve two bytes per input byte, because in the worst case each one becomes a UTF-16 code
    // unit.
    this.memory.add(2 * length);
    return Buffer.from(buffer, byteOffset, length).toString();
  }

  /** Returns a copy of an argument. */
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

  /** Sets the result on a `sqlite3_context *`. A blob must not point into the engine's memory. */
  setResult(context: number, value: SqlValue): void {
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

  /**
   * Returns the `sqlite3_value *` of an argument that is about to be read as a number. For a string
   * or blob, counts the cost of a pass over it against the statement, since SQLite may scan the
   * entire value to convert it.
   */
  #asNumber(index: number): number {
    const type = this.type(index);
    if (type === storageClass.text || type === storageClass.blob) this.#measure(this.#at(index));
    return this.#at(index);
  }

  /**
   * Returns the length of a value, and counts the cost of one pass over it against the statement's
   * time budget.
   */
  #measure(value: number): number {
    const length = this.#calls.api.sqlite3_value_bytes(value);
    this.spend(length * work.byte);
    return length;
  }

  #at(index: number): number {
    return this.#calls.core.build.memory.readUint32(this.#values + 4 * index);
  }
}

/**
 * Connects the server's SQL functions to one SQLite instance. Throughout, `context` is the
 * `sqlite3_context *` of a call.
 */
export class Calls {
  readonly core: SqliteCore;
  readonly api: ExtensionApi;
  readonly meter: Meter;

  constructor(core: SqliteCore, api: ExtensionApi) {
    this.core = core;
    this.api = api;
    this.meter = new Meter(core);
  }

  /** Runs one function call and passes its result or error to SQLite. */
  run(context: number, count: number, values: number, body: (call: Call) => SqlValue): void {
    const connection = () => this.core.connectionAt(this.api.sqlite3_context_db_handle(context));
    let call: Call | undefined;
    try {
      call = new Call(this, connection, count, values);
      call.setResult(context, body(call));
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

  /**
   * Converts an error to the code and message to report to SQLite. Anything other than a
   * DqliteError is a bug, and is rethrown, which breaks the engine.
   */
  failureFor(error: unknown): { readonly code: number; readonly message: string } {
    if (!(error instanceof DqliteError)) throw error;
    // SQLite discards the message of this error and keeps only its code, so record the reason in
    // `TemporarySpace`, where the connection can retrieve it.
    if (error.code === 'temporaryMemoryFull') this.core.vfs.temporarySpace.refuse(error.code);
    return { code: error.wire, message: error.message };
  }
}
