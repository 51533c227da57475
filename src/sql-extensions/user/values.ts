import { outOfMemory } from '../../sql/connection-errors.ts';
import { storageClass } from '../../sql/engine.ts';
import type { ExtensionApi } from '../../sql/engines/build.ts';
import type { SqliteCore } from '../../sql/engines/core.ts';
import { flags, offsets } from '../../sql/engines/private-structs.ts';
import type { SqlValue } from '../../sql/own-sql.ts';
import { statementError } from './user-code.ts';

/** SQLITE_TRANSIENT, which makes SQLite copy the value. */
const transient = -1;

/** A string of up to this many UTF-16 code units is encoded straight into SQLite's memory. */
const shortLength = 1024;
const maxBytesPerUnit = 3;
/** Up to this length, a loop copies ASCII faster than a call of Node.js's encoder does. */
const tinyLength = 32;

const utf8 = 1;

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
      const { view } = memory;
      const value = view.getUint32(array + 4 * i, true);
      values[i] = this.#plainValueAt(view, value, useBigInts) ?? this.#valueAt(value, useBigInts);
    }
    return values;
  }

  textAt(pointer: number, length: number): string {
    // The default encoding is UTF-8, and needs no lookup.
    return this.#memory().toString(undefined, pointer, pointer + length);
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
      api.sqlite3_result_text(context, this.#shortText, this.#encodeShort(value), transient);
    } else if (value !== null) {
      const isText = typeof value === 'string';
      const bytes = isText ? Buffer.from(value) : value;
      const pointer = this.#core.text.place(bytes, 0);
      if (pointer === 0) throw outOfMemory(this.#core);
      const set = isText ? api.sqlite3_result_text : api.sqlite3_result_blob;
      set(context, pointer, bytes.length, transient);
    }
  }

  /** Writes a text to `#shortText`, and returns its length in bytes. */
  #encodeShort(text: string): number {
    const memory = this.#memory();
    const start = this.#shortText;
    if (text.length <= tinyLength) {
      let allBits = 0;
      for (let i = 0; i < text.length; i++) {
        const unit = text.charCodeAt(i);
        allBits |= unit;
        memory[start + i] = unit;
      }
      if (allBits < 0x80) return text.length;
    }
    return memory.write(text, start, shortLength * maxBytesPerUnit);
  }

  /**
   * Reads a number or a text straight from SQLite's `Mem`, because calls into WebAssembly would cost
   * more than a small function does. Returns undefined for any other value.
   */
  #plainValueAt(view: DataView, value: number, useBigInts: boolean): SqlValue | undefined {
    const { Mem } = offsets;
    const type = view.getUint16(value + Mem.flags, true) & flags.MEM_AffMask;
    if (type === flags.MEM_Real) return view.getFloat64(value + Mem.u, true);
    if (type === flags.MEM_Int) {
      if (useBigInts) return view.getBigInt64(value + Mem.u, true);
      const low = view.getInt32(value + Mem.u, true);
      return view.getInt32(value + Mem.u + 4, true) === low >> 31 ? low : undefined;
    }
    if (type !== flags.MEM_Str || view.getUint8(value + Mem.enc) !== utf8) return undefined;
    return this.textAt(view.getUint32(value + Mem.z, true), view.getInt32(value + Mem.n, true));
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
