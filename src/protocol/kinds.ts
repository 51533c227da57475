import { DqliteError, WireError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';
import { padded, type Reader, type Writer } from './words.ts';

/**
 * One kind of field in a message: how to write and read a value. The few kinds that depend on the schema of the message
 * get it as `schema`.
 */
export interface Kind<T> {
  /** The name in docs/wire-protocol.md. */
  readonly name: string;
  write(to: Writer, value: T, schema: number): void;
  /**
   * @throws WireError when the bytes are not a value of this kind
   * @throws DqliteError when the value is not allowed; the connection stays usable
   */
  read(from: Reader, schema: number): T;
  /** Returns a random value, for tests. */
  sample(random: Random, schema: number): T;
}

/** Four bytes. These fields come in pairs, because everything in a message starts at a whole word. */
export const uint32: Kind<number> = {
  name: 'uint32',
  write(to, value) {
    const at = to.take(4);
    to.bytes.writeUInt32LE(value, at);
  },
  read(from) {
    return from.bytes.readUInt32LE(from.take(4));
  },
  sample: (random) => random.int(0, 0xffffffff),
};

/** An unsigned integer that may use all 64 bits, such as an id or flags. */
export const uint64: Kind<bigint> = {
  name: 'uint64',
  write(to, value) {
    const at = to.take(8);
    // Each new command has a zero, and needs no DataView for it: the number 0.0 has eight zero bytes.
    // Buffer's own method makes several BigInts, and throws for a value that does not fit.
    if (value === 0n) to.bytes.writeDoubleLE(0, at);
    else if (BigInt.asUintN(64, value) === value) to.view.setBigUint64(at, value, true);
    else to.bytes.writeBigUInt64LE(value, at);
  },
  read(from) {
    const at = from.take(8);
    return smallAt(from.bytes, at) ?? from.bytes.readBigUInt64LE(at);
  },
  sample: (random) =>
    (BigInt(random.int(0, 0xffffffff)) << 32n) | BigInt(random.int(0, 0xffffffff)),
};

/** A signed integer that may use all 64 bits, such as a rowid. */
export const int64: Kind<bigint> = {
  name: 'int64',
  write(to, value) {
    const at = to.take(8);
    if (BigInt.asIntN(64, value) === value) to.view.setBigInt64(at, value, true);
    else to.bytes.writeBigInt64LE(value, at);
  },
  read(from) {
    const at = from.take(8);
    return smallAt(from.bytes, at) ?? from.bytes.readBigInt64LE(at);
  },
  sample: (random) => BigInt.asIntN(64, uint64.sample(random, 0)),
};

/** The word at this place, if it is below 2^32. Most are, and Buffer's own methods make four BigInts for one. */
function smallAt(bytes: Buffer, at: number): bigint | undefined {
  return bytes.readUInt32LE(at + 4) === 0 ? BigInt(bytes.readUInt32LE(at)) : undefined;
}

/** An unsigned integer that fits into a JavaScript number. Reading a value above 2^53-1 throws a WireError. */
export const count64: Kind<number> = {
  name: 'uint64',
  write(to, value) {
    const at = to.take(8);
    to.bytes.writeUInt32LE(value % 0x1_0000_0000, at);
    to.bytes.writeUInt32LE(Math.floor(value / 0x1_0000_0000), at + 4);
  },
  read(from) {
    const at = from.take(8);
    const high = from.bytes.readUInt32LE(at + 4);
    if (high > 0x1f_ffff) throw new WireError('an integer has more than 53 bits');
    return high * 0x1_0000_0000 + from.bytes.readUInt32LE(at);
  },
  sample: (random) => random.int(0, Number.MAX_SAFE_INTEGER),
};

/**
 * UTF-8 text that ends with a zero byte. If the value itself holds a NUL character, only the text before it is written.
 * Malformed UTF-8 is not an error: it is read as U+FFFD.
 */
export const text: Kind<string> = {
  name: 'text',
  write: (to, value) => writeText(to, value, 'utf8'),
  read: (from) => from.decodeText(from.takeText()),
  sample: (random) => 'λ'.repeat(random.int(0, 3)) + 'x'.repeat(random.int(0, 20)),
};

/**
 * Reads a text that a client has sent, like `Reader.takeText`, but finds out when the protocol has cut the text at a NUL
 * character. Clients fill the rest of the last word with zeros, so any other byte there belongs to such a text.
 * @throws DqliteError `textWithNul`
 */
export function takeWholeText(from: Reader): Buffer {
  const { bytes } = from;
  const text = from.takeText();
  const end = bytes.length - from.remaining;
  for (let at = text.byteOffset - bytes.byteOffset + text.length + 1; at < end; at++) {
    if (bytes[at] !== 0) throw DqliteError.of('textWithNul');
  }
  return text;
}

/**
 * Like `takeWholeText`, for a text that is the last field of a message. If more words follow, they too belong to a text
 * with a NUL character.
 * @throws DqliteError `textWithNul`
 */
export function takeLastText(from: Reader): Buffer {
  const text = takeWholeText(from);
  if (from.remaining > 0) throw DqliteError.of('textWithNul');
  return text;
}

/** The position of the first zero byte, or -1. */
export function firstZero({ buffer, byteOffset, length }: Uint8Array): number {
  // `indexOf` of a Buffer is more than ten times as fast as that of a Uint8Array.
  return Buffer.from(buffer, byteOffset, length).indexOf(0);
}

/** Text that is not decoded, such as SQL. The value has no zero byte at the end, and is a view of the message. */
export const textBytes: Kind<Uint8Array> = {
  name: 'text',
  write(to, value) {
    // Write only the bytes before a zero. The reader takes the zero as the end of the text, and would read the other bytes
    // as the next field.
    const zero = firstZero(value);
    const size = zero < 0 ? value.length : zero;
    const at = to.takePadded(size + 1);
    to.bytes.set(zero < 0 ? value : value.subarray(0, size), at);
    to.bytes[at + size] = 0;
  },
  read: takeWholeText,
  sample: (random) => sampleBytes(random, 1, 255),
};

/**
 * The name of a database. Names may have any bytes, and two names are equal only if all bytes are equal. In the code a
 * name is a string with one character for each byte, so it can be the key of a Map. `nameOfText` and `textOfName`
 * convert to and from normal strings.
 */
export const nameText: Kind<string> = {
  name: 'text',
  write: (to, value) => writeText(to, value, 'latin1'),
  read: (from) => from.takeText().toString('latin1'),
  sample: (random) => Buffer.from(sampleBytes(random, 1, 255)).toString('latin1'),
};

/** Converts a normal string to a database name, as `nameText` has it. */
export function nameOfText(value: string): string {
  return Buffer.from(value, 'utf8').toString('latin1');
}

/** Converts a database name, as `nameText` has it, to a normal string. */
export function textOfName(name: string): string {
  return Buffer.from(name, 'latin1').toString('utf8');
}

/** Any bytes, with their length before them. A value that was read is a view of the message. */
export const blob: Kind<Uint8Array> = {
  name: 'blob',
  write(to, value) {
    count64.write(to, value.length, 0);
    const at = to.takePadded(value.length);
    to.bytes.set(value, at);
  },
  read(from) {
    const size = count64.read(from, 0);
    if (size > from.remaining) {
      throw new WireError(`a blob has ${size} bytes, and ${from.remaining} are left`);
    }
    const bytes = from.takeBytes(size);
    from.take(padded(size) - size);
    return bytes;
  },
  sample: (random) => sampleBytes(random, 0, 255),
};

/** A text with its length before it, so that it may hold any characters. */
export const countedText: Kind<string> = {
  name: 'blob',
  write: (to, value) => blob.write(to, Buffer.from(value), 0),
  read: (from) => from.decodeText(Buffer.from(blob.read(from, 0))),
  sample: (random) => `${text.sample(random, 0)}\0${text.sample(random, 0)}`,
};

/** A floating-point number with 64 bits (IEEE 754). */
export const float64: Kind<number> = {
  name: 'float',
  write(to, value) {
    const at = to.take(8);
    to.bytes.writeDoubleLE(value, at);
  },
  read(from) {
    return from.bytes.readDoubleLE(from.take(8));
  },
  sample: (random) => random.int(-1_000_000, 1_000_000) / 64,
};

/** The last field of a message, which older clients and servers do not send. */
export function optional<T>(kind: Kind<T>): Kind<T | undefined> {
  return {
    name: `[${kind.name}]`,
    write(to, value, schema) {
      if (value !== undefined) kind.write(to, value, schema);
    },
    read: (from, schema) => (from.remaining === 0 ? undefined : kind.read(from, schema)),
    sample: (random, schema) => (random.int(0, 1) === 0 ? undefined : kind.sample(random, schema)),
  };
}

/** A list: the number of values, then the values. */
export function listOf<T>(kind: Kind<T>): Kind<readonly T[]> {
  return {
    name: `uint64 n; n × ${kind.name}`,
    write(to, values, schema) {
      count64.write(to, values.length, 0);
      for (const value of values) kind.write(to, value, schema);
    },
    read(from, schema) {
      const count = count64.read(from, 0);
      const values: T[] = [];
      // Do not allocate memory for `count` values at once: the number may be wrong, and far too high.
      for (let i = 0; i < count; i++) values.push(kind.read(from, schema));
      return values;
    },
    sample: (random, schema) =>
      Array.from({ length: random.int(0, 4) }, () => kind.sample(random, schema)),
  };
}

/** An object whose fields are written one after the other. */
export function structOf<T extends object>(
  fields: { readonly [F in keyof T]: Kind<T[F]> },
): Kind<T> {
  const entries = Object.entries(fields) as [keyof T & string, Kind<T[keyof T]>][];
  const build = (make: (kind: Kind<T[keyof T]>) => T[keyof T]): T => {
    const value: Partial<Record<keyof T, T[keyof T]>> = {};
    for (const [field, kind] of entries) value[field] = make(kind);
    return value as T;
  };
  return {
    name: `{ ${entries.map(([field, kind]) => `${kind.name} ${field}`).join('; ')} }`,
    write(to, value, schema) {
      for (const [field, kind] of entries) kind.write(to, value[field], schema);
    },
    read: (from, schema) => build((kind) => kind.read(from, schema)),
    sample: (random, schema) => build((kind) => kind.sample(random, schema)),
  };
}

/** Up to this length a loop is faster than the calls that leave JavaScript. */
const shortTextLength = 32;

function writeText(to: Writer, value: string, encoding: 'utf8' | 'latin1'): void {
  if (value.length <= shortTextLength && writeAscii(to, value)) return;
  const zero = value.indexOf('\0');
  const written = zero < 0 ? value : value.slice(0, zero);
  const size = encoding === 'latin1' ? written.length : Buffer.byteLength(written);
  const at = to.takePadded(size + 1);
  // Names are short, and `write` leaves JavaScript.
  if (encoding === 'latin1')
    for (let i = 0; i < size; i++) to.bytes[at + i] = written.charCodeAt(i);
  else to.bytes.write(written, at);
  to.bytes[at + size] = 0;
}

/** Returns false, and writes nothing, when the text has a NUL or a character that is no ASCII. */
function writeAscii(to: Writer, value: string): boolean {
  const before = to.length;
  const at = to.takePadded(value.length + 1);
  const { bytes } = to;
  for (let i = 0; i < value.length; i++) {
    const code = value.charCodeAt(i);
    if (code === 0 || code > 0x7f) {
      to.truncate(before);
      return false;
    }
    bytes[at + i] = code;
  }
  bytes[at + value.length] = 0;
  return true;
}

function sampleBytes(random: Random, min: number, max: number): Uint8Array {
  return Buffer.from(Array.from({ length: random.int(0, 20) }, () => random.int(min, max)));
}
