import { assert } from '../base/assert.ts';
import { DqliteError, WireError } from '../base/errors.ts';
import { blob, float64, int64, type Kind, takeWholeText, text, uint64 } from './kinds.ts';
import {
  readValue,
  sampleValue,
  type Value,
  type ValueType,
  valueCode,
  valueTable,
  writeValue,
} from './values.ts';
import { padded, Reader, Writer } from './words.ts';

/** The parameters of a request, not yet decoded or validated. */
export interface Parameters {
  /** The type code of each parameter (see `valueTable`). */
  readonly types: Uint8Array;
  /** The concatenated values, possibly followed by unused words. */
  readonly values: Uint8Array;
}

/** A prepared statement to which parameters can be bound. Indexes start at 1. */
export interface ParameterSink {
  bindInteger(index: number, value: bigint): void;
  bindFloat(index: number, value: number): void;
  /**
   * Binds a string. `value` should be UTF-8, but this is not checked. Its bytes may be overwritten
   * once this call returns.
   */
  bindText(index: number, value: Uint8Array): void;
  /** Binds a blob. The bytes of `value` may be overwritten once this call returns. */
  bindBlob(index: number, value: Uint8Array): void;
  bindNull(index: number): void;
}

/** A sink that discards the values, for validating or skipping parameters. */
export const nowhere: ParameterSink = {
  bindInteger() {},
  bindFloat() {},
  bindText() {},
  bindBlob() {},
  bindNull() {},
};

/**
 * The maximum number of parameters in a request with schema number 0, which encodes the count in
 * one byte.
 */
export const maxParametersOfSchema0 = 255;

export const noParameters: Parameters = { types: new Uint8Array(0), values: Buffer.alloc(0) };

/** The types that are allowed for parameters. */
const parameterTypes: readonly ValueType[] = (Object.keys(valueTable) as ValueType[]).filter(
  (type) => type !== 'unixTime',
);

/**
 * The optional last field of EXEC, QUERY, EXEC_SQL and QUERY_SQL. It consists of the parameter
 * count (one byte in schema 0, four in schema 1), one type byte per parameter, arbitrary padding,
 * and the values.
 *
 * `read` does not validate the values, because a bad value should fail only the request, whereas a
 * malformed message closes the connection.
 */
export const parameters: Kind<Parameters> = {
  name: '[parameters]',
  write(to, { types, values }, schema) {
    if (types.length === 0) return;
    assert(schema > 0 || types.length <= maxParametersOfSchema0, 'schema 0 counts up to 255');
    const countBytes = schema === 0 ? 1 : 4;
    const at = to.takePadded(countBytes + types.length);
    to.bytes.writeUIntLE(types.length, at, countBytes);
    to.bytes.set(types, at + countBytes);
    const valuesAt = to.takePadded(values.length);
    to.bytes.set(values, valuesAt);
  },
  read(from, schema) {
    if (from.remaining === 0) return noParameters;
    const countBytes = schema === 0 ? 1 : 4;
    const count = from.bytes.readUIntLE(from.take(countBytes), countBytes);
    if (count > from.remaining) throw new WireError(`the types of ${count} parameters are missing`);
    const types = from.takeBytes(count);
    from.take(padded(countBytes + count) - countBytes - count);
    return { types, values: from.takeRest() };
  },
  sample: (random) =>
    encodeParameters(
      Array.from({ length: random.int(0, 12) }, () => sampleValue(random, parameterTypes)),
    ),
};

/**
 * Hands out a request's parameters to its statements in order. Each statement consumes as many as
 * it needs.
 */
export class ParameterCursor {
  readonly #source: Parameters;
  readonly #types: Uint8Array;
  readonly #values: Reader;
  #next = 0;
  /**
   * Where the parameters consumed by the last `bind` start: `#firstType` is an offset into the type
   * codes, and `#firstValue` into the values.
   */
  #firstType = 0;
  #firstValue = 0;

  constructor(source: Parameters) {
    this.#source = source;
    this.#types = source.types;
    this.#values = new Reader(asBuffer(source.values));
  }

  /** The number of unconsumed parameters. */
  get remaining(): number {
    return this.#types.length - this.#next;
  }

  /** The encoded size of the unconsumed values. */
  get remainingBytes(): number {
    return this.#values.remaining;
  }

  /** The parameters that no statement has consumed yet. */
  get rest(): Parameters {
    const { types, values } = this.#source;
    const at = values.length - this.#values.remaining;
    if (at === 0 && this.#next === 0) return { types, values };
    return { types: types.subarray(this.#next), values: values.subarray(at) };
  }

  /** The parameters consumed by the last `bind`. */
  get bound(): Parameters {
    const { types, values } = this.#source;
    const end = values.length - this.#values.remaining;
    const isAll = this.#firstType === 0 && this.#next === types.length && end === values.length;
    if (isAll) return { types, values };
    return {
      types: types.subarray(this.#firstType, this.#next),
      values: values.subarray(this.#firstValue, end),
    };
  }

  /** Skips parameters that were bound elsewhere. */
  skip(count: number, valueBytes: number): void {
    this.#next += count;
    this.#values.take(valueBytes);
  }

  /**
   * Binds the next `count` parameters to `sink`. `isLast` marks the final statement, for which
   * leftover parameters are an error. If `sink` throws, all `count` parameters are still consumed
   * before the error propagates, so that the caller can get them from `bound` and retry the
   * statement on another thread.
   * @throws DqliteError `wrongParameters` or `textWithNul`, possibly after binding some parameters
   */
  bind(sink: ParameterSink, count: number, isLast: boolean): void {
    const { remaining } = this;
    this.#firstType = this.#next;
    this.#firstValue = this.#source.values.length - this.#values.remaining;
    if (remaining < count || (isLast && remaining > count)) {
      throw wrongParameters(count, `got ${remaining}`);
    }
    const end = this.#next + count;
    try {
      this.#bindUpTo(sink, end);
    } catch (error) {
      // If the sink threw, consume the statement's remaining parameters without binding them. That
      // is safe because a sink is called only after its value has been read, so the cursor is at a
      // value boundary.
      const isMalformed = error instanceof DqliteError && error.code === 'wrongParameters';
      if (!isMalformed) this.#bindUpTo(nowhere, end);
      throw error;
    }
  }

  #bindUpTo(sink: ParameterSink, end: number): void {
    const count = end - this.#firstType;
    while (this.#next < end) {
      const code = this.#types[this.#next++] ?? 0;
      const index = this.#next - this.#firstType;
      if (!bindOne(sink, index, code, this.#values)) {
        throw wrongParameters(count, `number ${index} has no value of its type (${code})`);
      }
    }
    // Leftover bytes indicate a string with an embedded NUL, whose remainder was misread as the
    // next value.
    if (count > 0 && this.remaining === 0 && this.#values.remaining > 0) {
      throw DqliteError.of('textWithNul');
    }
  }
}

function wrongParameters(expected: number, found: string): DqliteError {
  return DqliteError.of('wrongParameters', `expected ${expected}, ${found}`);
}

/**
 * Encodes the parameters of a request. A request with more than 255 parameters must use schema 1.
 * @param to the writer that receives the values. The default one allocates its own buffer. Passing
 * `new Writer()` uses the buffer that all writers on the thread share, which is cheaper if the
 * request is sent immediately
 */
export function encodeParameters(
  values: readonly Value[],
  to: Writer = new Writer(16 * values.length),
): Parameters {
  if (values.length === 0) return noParameters;
  const types = new Uint8Array(values.length);
  let i = 0;
  for (const value of values) {
    types[i++] = writeParameter(to, value);
  }
  return { types, values: to.takeBytes() };
}

/**
 * Writes a value and returns its type code. The common types bypass the table lookup, which is slow
 * for statements with many parameters.
 */
export function writeParameter(to: Writer, value: Value): number {
  switch (value.type) {
    case 'text':
      text.write(to, value.value, 0);
      return valueCode.text;
    case 'integer':
      int64.write(to, value.value, 0);
      return valueCode.integer;
    case 'float':
      float64.write(to, value.value, 0);
      return valueCode.float;
    default:
      writeValue(to, value);
      return valueTable[value.type].code;
  }
}

/**
 * Decodes parameter values, for tools and tests. Unlike `ParameterCursor`, it accepts the type
 * `unixTime`.
 * @throws WireError if a type is unknown or a value is truncated
 */
export function decodeParameters({ types, values }: Parameters): Value[] {
  const from = new Reader(asBuffer(values));
  return Array.from(types, (code) => readValue(from, code));
}

/** Binds one parameter. Returns false if its type is not allowed or its value is truncated. */
function bindOne(sink: ParameterSink, index: number, code: number, from: Reader): boolean {
  try {
    return bindValue(sink, index, code, from);
  } catch (error) {
    if (error instanceof WireError) return false;
    throw error;
  }
}

function bindValue(sink: ParameterSink, index: number, code: number, from: Reader): boolean {
  switch (code) {
    case valueCode.integer:
      sink.bindInteger(index, int64.read(from, 0));
      return true;
    case valueCode.float:
      sink.bindFloat(index, float64.read(from, 0));
      return true;
    case valueCode.text:
    case valueCode.iso8601:
      sink.bindText(index, takeShortText(from) ?? takeWholeText(from));
      return true;
    case valueCode.textWithNul:
      sink.bindText(index, blob.read(from, 0));
      return true;
    case valueCode.blob:
      sink.bindBlob(index, blob.read(from, 0));
      return true;
    case valueCode.null:
      from.take(8);
      sink.bindNull(index);
      return true;
    case valueCode.boolean:
      sink.bindInteger(index, uint64.read(from, 0) === 0n ? 0n : 1n);
      return true;
    default:
      return false;
  }
}

/**
 * A scratch buffer for short strings, with a preallocated view for each length. Creating a view per
 * string would cost more than the copy.
 */
const shortText = new Uint8Array(32);
const shortViews = Array.from(shortText, (_, length) => shortText.subarray(0, length));

/**
 * Like `takeWholeText`, but copies into a scratch buffer that the next call overwrites. Returns
 * undefined, without consuming anything, if the string is too long or malformed.
 */
function takeShortText(from: Reader): Uint8Array | undefined {
  const { bytes, remaining } = from;
  const start = bytes.length - remaining;
  let length = 0;
  for (; length < shortText.length; length++) {
    const byte = bytes[start + length];
    if (!byte) break;
    shortText[length] = byte;
  }
  const size = padded(length + 1);
  if (length === shortText.length || size > remaining) return undefined;
  for (let at = length; at < size; at++) if (bytes[start + at] !== 0) return undefined;
  from.take(size);
  return shortViews[length];
}

function asBuffer(bytes: Uint8Array): Buffer {
  if (bytes instanceof Buffer) return bytes;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
