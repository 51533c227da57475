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

/** The parameters of a request. The values are not decoded yet, and may be wrong. */
export interface Parameters {
  /** The type of each parameter: a code of `valueTable`. */
  readonly types: Uint8Array;
  /** The values, one after the other. Words without a meaning may follow. */
  readonly values: Uint8Array;
}

/** A compiled statement that gets the values of its parameters. The first parameter has the index 1. */
export interface ParameterSink {
  bindInteger(index: number, value: bigint): void;
  bindFloat(index: number, value: number): void;
  /** `value` should be UTF-8, but this is not checked. It is valid only during the call. */
  bindText(index: number, value: Uint8Array): void;
  /** `value` is valid only during the call. */
  bindBlob(index: number, value: Uint8Array): void;
  bindNull(index: number): void;
}

/** How many parameters a request of schema 0 can have. */
export const maxParametersOfSchema0 = 255;

export const noParameters: Parameters = { types: new Uint8Array(0), values: new Uint8Array(0) };

/** The types that are allowed for parameters. */
const parameterTypes: readonly ValueType[] = (Object.keys(valueTable) as ValueType[]).filter(
  (type) => valueTable[type].parameter !== 'refused',
);

/**
 * The last field of EXEC, QUERY, EXEC_SQL and QUERY_SQL, which may be missing. It has the number of parameters (one byte in
 * schema 0, four bytes in schema 1), one byte for the type of each, padding with any content, and the values.
 *
 * `read` does not look at the values. A wrong value is an error of the request, while a wrong message ends the connection.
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

/** Gives the parameters of a request to its statements, in order. Each statement gets as many as it needs. */
export class ParameterCursor {
  readonly #source: Parameters;
  readonly #types: Uint8Array;
  readonly #values: Reader;
  #next = 0;
  /** Where the parameters of the last `bind` begin. */
  #firstType = 0;
  #firstValue = 0;

  constructor(source: Parameters) {
    this.#source = source;
    this.#types = source.types;
    this.#values = new Reader(asBuffer(source.values));
  }

  /** How many parameters are left. */
  get remaining(): number {
    return this.#types.length - this.#next;
  }

  /** The size of the values that are left. */
  get remainingBytes(): number {
    return this.#values.remaining;
  }

  /** The parameters that no statement has taken. */
  get rest(): Parameters {
    const { types, values } = this.#source;
    const at = values.length - this.#values.remaining;
    return { types: types.subarray(this.#next), values: values.subarray(at) };
  }

  /** The parameters of the last `bind`. */
  get bound(): Parameters {
    const { types, values } = this.#source;
    const end = values.length - this.#values.remaining;
    return {
      types: types.subarray(this.#firstType, this.#next),
      values: values.subarray(this.#firstValue, end),
    };
  }

  /** Passes over parameters that were bound elsewhere. */
  skip(count: number, valueBytes: number): void {
    this.#next += count;
    this.#values.take(valueBytes);
  }

  /**
   * Binds the next `count` parameters to `sink`. If `isLast` is true, no other statement follows, and it is an error when
   * parameters are left. Errors of `sink` are not caught.
   * @throws DqliteError `wrongParameters` or `textWithNul`; some parameters may already be bound then
   */
  bind(sink: ParameterSink, count: number, isLast: boolean): void {
    const { remaining } = this;
    this.#firstType = this.#next;
    this.#firstValue = this.#source.values.length - this.#values.remaining;
    if (remaining < count || (isLast && remaining > count)) {
      throw wrongParameters(count, `got ${remaining}`);
    }
    for (let index = 1; index <= count; index++) {
      const code = this.#types[this.#next++] ?? 0;
      if (!bindOne(sink, index, code, this.#values)) {
        throw wrongParameters(count, `number ${index} has no value of its type (${code})`);
      }
    }
    // If a text holds a NUL character, the bytes after it were read as the next value, and bytes are left at the end.
    if (count > 0 && this.remaining === 0 && this.#values.remaining > 0) {
      throw DqliteError.of('textWithNul');
    }
  }
}

function wrongParameters(expected: number, found: string): DqliteError {
  return DqliteError.of('wrongParameters', `expected ${expected}, ${found}`);
}

/**
 * Encodes parameters for a request. If there are more than 255, the request must have schema 1.
 * @param to gets the values. The default has memory of its own. A new `Writer()` shares memory, and is cheaper for what is sent at once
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

/** Returns the code of the value's type. The usual types come without a search in the table, which is slow in a statement with many values. */
function writeParameter(to: Writer, value: Value): number {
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
 * Decodes the values of parameters, for tools and tests. It also accepts the type `unixTime`, which `ParameterCursor`
 * refuses.
 * @throws WireError when a type is unknown or a value is incomplete
 */
export function decodeParameters({ types, values }: Parameters): Value[] {
  const from = new Reader(asBuffer(values));
  return Array.from(types, (code) => readValue(from, code));
}

/** Binds one parameter. Returns false when its type is not allowed, or its value is incomplete. */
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

/** Memory for a short text, with a view for each length. A new view for each text would take longer than the copy. */
const shortText = new Uint8Array(32);
const shortViews = Array.from(shortText, (_, length) => shortText.subarray(0, length));

/** Like `takeWholeText`, into memory that the next call overwrites. Undefined: the text is long or malformed, and nothing was taken. */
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
