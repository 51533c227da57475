import { DqliteError, WireError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';
import { padded, type Reader, type Writer } from './words.ts';

/**
 * The encoder and decoder for one type of message field. A few encodings depend on the schema
 * number in the message header, which is passed as `schema`.
 */
export interface Kind<T> {
  /** The type name shown in docs/wire-protocol.md. */
  readonly name: string;
  write(to: Writer, value: T, schema: number): void;
  /**
   * @throws WireError if the bytes are malformed
   * @throws DqliteError if the value is well-formed but not allowed; the connection remains usable
   */
  read(from: Reader, schema: number): T;
  /** Returns a random value, for tests. */
  sample(random: Random, schema: number): T;
}

/** A 32-bit unsigned integer. These always come in pairs, to keep the other fields word-aligned. */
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
    // There are three cases:
    // - Zero has a fast path, because every new command contains one. The double 0.0 encodes as
    //   eight zero bytes, so no DataView is needed.
    // - Other valid values go through a DataView, because `writeBigUInt64LE` allocates several
    //   BigInts.
    // - An out-of-range value is passed to `writeBigUInt64LE` only so that it throws its range
    //   error.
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

/**
 * Returns the word at offset `at` if it is below 2^32. This fast path covers most values, and
 * avoids the four BigInts that Buffer's methods allocate per read.
 */
function smallAt(bytes: Buffer, at: number): bigint | undefined {
  return bytes.readUInt32LE(at + 4) === 0 ? BigInt(bytes.readUInt32LE(at)) : undefined;
}

/**
 * An unsigned integer that fits into a JavaScript number. Reading a value above 2^53-1 throws a
 * WireError.
 */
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
 * A NUL-terminated UTF-8 string. A value with an embedded NUL is truncated there when written.
 * Malformed UTF-8 is decoded as U+FFFD rather than rejected.
 */
export const text: Kind<string> = {
  name: 'text',
  write: (to, value) => writeText(to, value, 'utf8'),
  read: (from) => from.decodeText(from.takeText()),
  sample: (random) => 'λ'.repeat(random.int(0, 3)) + 'x'.repeat(random.int(0, 20)),
};

/**
 * Reads a client's string like `Reader.takeText`, but detects truncation at an embedded NUL.
 * Clients pad the last word with zeros, so a non-zero byte in the padding means that the string
 * continued.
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
 * Like `takeWholeText`, reads a string and rejects it if it has an embedded NUL, but for the last
 * field of a message. There, any words left after the terminator also show that the string
 * continued.
 * @throws DqliteError `textWithNul`
 */
export function takeLastText(from: Reader): Buffer {
  const text = takeWholeText(from);
  if (from.remaining > 0) throw DqliteError.of('textWithNul');
  return text;
}

/** Returns the offset of the first zero byte, or -1. */
export function firstZero({ buffer, byteOffset, length }: Uint8Array): number {
  // Wrap the bytes in a Buffer, whose `indexOf` is more than ten times faster than Uint8Array's.
  return Buffer.from(buffer, byteOffset, length).indexOf(0);
}

/**
 * A string kept as raw bytes, such as SQL. The value is a view into the message and excludes the
 * NUL terminator.
 */
export const textBytes: Kind<Uint8Array> = {
  name: 'text',
  write(to, value) {
    // Truncate at an embedded NUL. The reader would treat it as the terminator and misread the
    // remaining bytes as the next field.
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
 * A database name. Names are arbitrary byte strings and are compared bytewise. They are decoded as
 * Latin-1, which is lossless and lets them serve as Map keys. `nameOfText` and `textOfName` convert
 * from and to ordinary strings.
 */
export const nameText: Kind<string> = {
  name: 'text',
  write: (to, value) => writeText(to, value, 'latin1'),
  read: (from) => from.takeText().toString('latin1'),
  sample: (random) => Buffer.from(sampleBytes(random, 1, 255)).toString('latin1'),
};

/** Converts an ordinary string to the Latin-1 form of a database name (see `nameText`). */
export function nameOfText(value: string): string {
  return Buffer.from(value, 'utf8').toString('latin1');
}

/** Converts the Latin-1 form of a database name (see `nameText`) to an ordinary string. */
export function textOfName(name: string): string {
  return /^[ -~]*$/.test(name) ? name : Buffer.from(name, 'latin1').toString('utf8');
}

/** A length-prefixed byte string. A decoded value is a view into the message. */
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

/** A length-prefixed string, which may therefore contain NUL characters. */
export const countedText: Kind<string> = {
  name: 'blob',
  write: (to, value) => blob.write(to, Buffer.from(value), 0),
  read: (from) => from.decodeText(Buffer.from(blob.read(from, 0))),
  sample: (random) => `${text.sample(random, 0)}\0${text.sample(random, 0)}`,
};

/** An IEEE 754 double. */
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

/** Wraps a trailing field that older clients and servers omit. */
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

/** Returns the encoding for a list: a count followed by the elements. */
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
      // Do not preallocate: `count` is untrusted and may be huge.
      for (let i = 0; i < count; i++) values.push(kind.read(from, schema));
      return values;
    },
    sample: (random, schema) =>
      Array.from({ length: random.int(0, 4) }, () => kind.sample(random, schema)),
  };
}

/** Returns the encoding for an object whose fields are written consecutively. */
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

/**
 * For strings up to this length, encoding them in a JavaScript loop is faster than a native call.
 */
const shortTextLength = 32;

function writeText(to: Writer, value: string, encoding: 'utf8' | 'latin1'): void {
  if (value.length <= shortTextLength && writeAscii(to, value)) return;
  const zero = value.indexOf('\0');
  const written = zero < 0 ? value : value.slice(0, zero);
  const size = encoding === 'latin1' ? written.length : Buffer.byteLength(written);
  const at = to.takePadded(size + 1);
  // Latin-1 is used for database names, which are short, so a loop is faster than the native
  // `write`.
  if (encoding === 'latin1')
    for (let i = 0; i < size; i++) to.bytes[at + i] = written.charCodeAt(i);
  else to.bytes.write(written, at);
  to.bytes[at + size] = 0;
}

/**
 * Fast path for ASCII. Returns false, having written nothing, if the string contains a NUL or a
 * non-ASCII character.
 */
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
