import { outOfMemory } from '../../sql/connection-errors.ts';
import { storageClass } from '../../sql/engine.ts';
import type { ExtensionApi } from '../../sql/engines/build.ts';
import type { SqliteCore } from '../../sql/engines/core.ts';
import type { SqlValue } from '../../sql/own-sql.ts';
import { statementError } from './user-code.ts';

/** SQLITE_TRANSIENT, which makes SQLite copy the value. */
const transient = -1;

/** A string of up to this many UTF-16 code units is encoded straight into SQLite's memory. */
const shortLength = 1024;
const maxBytesPerUnit = 3;

/** Converts between SQLite's values and JavaScript's, by the rules of `node:sqlite`. */
export class Values {
  readonly #core: SqliteCore;
  readonly #api: ExtensionApi;
  readonly #shortText: number;
  #buffer: Buffer = Buffer.alloc(0);

  constructor(core: SqliteCore, api: ExtensionApi) {
    this.#core = core;
    this.#api = api;
    this.#shortText = core.build.memory.allocate(shortLength * maxBytesPerUnit);
  }

  /**
   * Returns copies of the arguments of a call.
   * @param array an array of `sqlite3_value *`
   * @throws DqliteError
   */
  read(count: number, array: number, useBigInts: boolean): SqlValue[] {
    const { memory } = this.#core.build;
    const values = new Array<SqlValue>(count);
    for (let i = 0; i < count; i++) {
      values[i] = this.#valueAt(memory.readUint32(array + 4 * i), useBigInts);
    }
    return values;
  }

  textAt(pointer: number, length: number): string {
    return this.#memory().toString('utf8', pointer, pointer + length);
  }

  /**
   * Sets the result on a `sqlite3_context *`.
   * @throws DqliteError if memory is exhausted
   */
  setResult(context: number, value: SqlValue): void {
    const api = this.#api;
    if (typeof value === 'number') api.sqlite3_result_double(context, value);
    else if (typeof value === 'bigint') api.sqlite3_result_int64(context, value);
    else if (typeof value === 'string' && value.length <= shortLength) {
      const length = this.#memory().write(value, this.#shortText, shortLength * maxBytesPerUnit);
      api.sqlite3_result_text(context, this.#shortText, length, transient);
    } else if (value !== null) {
      const isText = typeof value === 'string';
      const bytes = isText ? Buffer.from(value) : value;
      const pointer = this.#core.text.place(bytes, 0);
      if (pointer === 0) throw outOfMemory(this.#core);
      const set = isText ? api.sqlite3_result_text : api.sqlite3_result_blob;
      set(context, pointer, bytes.length, transient);
    }
  }

  #valueAt(value: number, useBigInts: boolean): SqlValue {
    const api = this.#api;
    const type = api.sqlite3_value_type(value);
    if (type === storageClass.integer) {
      if (useBigInts) return api.sqlite3_value_int64(value);
      const number = api.sqlite3_value_double(value);
      if (Number.isSafeInteger(number)) return number;
      throw statementError(
        `Value is too large to be represented as a JavaScript number: ${api.sqlite3_value_int64(value)}`,
      );
    }
    if (type === storageClass.float) return api.sqlite3_value_double(value);
    if (type === storageClass.null) return null;
    const length = api.sqlite3_value_bytes(value);
    const pointer = api.sqlite3_value_blob(value) >>> 0;
    if (pointer === 0 && length > 0) throw outOfMemory(this.#core);
    if (type === storageClass.text) return this.textAt(pointer, length);
    return this.#core.build.memory.bytes.slice(pointer, pointer + length);
  }

  /** Growing the memory detaches the old buffer, which then has length 0. */
  #memory(): Buffer {
    if (this.#buffer.length === 0) this.#buffer = Buffer.from(this.#core.build.memory.bytes.buffer);
    return this.#buffer;
  }
}
