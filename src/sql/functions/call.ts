import { DqliteError } from '../../base/errors.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { outOfMemory } from '../connection-errors.ts';
import { storageClass } from '../engine.ts';
import type { ExtensionApi } from '../engines/build.ts';
import type { CoreConnection, SqliteCore } from '../engines/core.ts';
import type { SqlValue } from '../own-sql.ts';

/** An SQL function with one value for each call. */
export interface ScalarFunction {
  readonly name: string;
  /** -1 for any number. */
  readonly argumentCount: number;
  /** The same arguments always give the same value. Only such a function can be a part of an index. */
  readonly deterministic: boolean;
  /** @throws DqliteError */
  run(args: Arguments, context: number): SqlValue;
}

/** SQLITE_TRANSIENT: SQLite copies the value. */
const transient = -1;

/** The arguments of one call from SQLite: an array of `sqlite3_value *`. The first one has the number 0. */
export class Arguments {
  readonly count: number;
  readonly #calls: Calls;
  readonly #values: number;

  constructor(calls: Calls, count: number, values: number) {
    this.#calls = calls;
    this.count = count;
    this.#values = values;
  }

  /** A number of `storageClass`. */
  type(index: number): number {
    return this.#calls.api.sqlite3_value_type(this.#at(index));
  }

  isNull(index: number): boolean {
    return this.type(index) === storageClass.null;
  }

  integer(index: number): bigint {
    return this.#calls.api.sqlite3_value_int64(this.#at(index));
  }

  float(index: number): number {
    return this.#calls.api.sqlite3_value_double(this.#at(index));
  }

  /** A blob, or anything else as text. The bytes lie in the engine's memory, and are valid until the next call into the engine. */
  bytes(index: number): Uint8Array {
    const { api, core } = this.#calls;
    const value = this.#at(index);
    const pointer = api.sqlite3_value_blob(value) >>> 0;
    const length = api.sqlite3_value_bytes(value);
    if (pointer === 0 && length > 0) throw outOfMemory(core);
    return core.build.memory.bytes.subarray(pointer, pointer + length);
  }

  text(index: number): string {
    const { buffer, byteOffset, length } = this.bytes(index);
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
      case storageClass.blob:
        return this.bytes(index).slice();
      default:
        return null;
    }
  }

  #at(index: number): number {
    return this.#calls.core.build.memory.readUint32(this.#values + 4 * index);
  }
}

/** How functions of this server talk to one instance of SQLite. A `context` is the `sqlite3_context *` of a call. */
export class Calls {
  readonly core: SqliteCore;
  readonly api: ExtensionApi;

  constructor(core: SqliteCore, api: ExtensionApi) {
    this.core = core;
    this.api = api;
  }

  connectionOf(context: number): CoreConnection {
    return this.core.connectionAt(this.api.sqlite3_context_db_handle(context));
  }

  /** Sets the result of a call. A blob must not lie in the engine's memory. */
  answer(context: number, value: SqlValue): void {
    if (value === null) return;
    if (typeof value === 'bigint') this.api.sqlite3_result_int64(context, value);
    else if (typeof value === 'number') this.api.sqlite3_result_double(context, value);
    else {
      const isText = typeof value === 'string';
      const bytes = isText ? Buffer.from(value) : value;
      const pointer = this.core.text.place(bytes, 0);
      const set = isText ? this.api.sqlite3_result_text : this.api.sqlite3_result_blob;
      if (pointer === 0) this.api.sqlite3_result_error_code(context, resultCode.noMemory);
      else set(context, pointer, bytes.length, transient);
    }
  }

  /** Lets a call fail. Any other error than a DqliteError is a bug: it is thrown again, and ends the engine. */
  fail(context: number, error: unknown): void {
    if (!(error instanceof DqliteError)) throw error;
    const message = Buffer.from(error.message);
    this.core.build.api.sqlite3_result_error(
      context,
      this.core.text.place(message, 0),
      message.length,
    );
    this.api.sqlite3_result_error_code(context, error.wire);
  }
}
