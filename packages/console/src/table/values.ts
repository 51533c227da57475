import type { Cell, Statement } from '../sql.ts';

// JSON rounds large integers, cannot distinguish 1.0 from 1, and has no binary type. Queries
// therefore encode each value as a string prefixed with its type.

export type ValueType = 'null' | 'integer' | 'real' | 'text' | 'blob';

/** A value as the user reads and types it. Blobs are in hex. */
export interface Value {
  readonly type: ValueType;
  readonly text: string;
}

/** A value read from the database. */
export interface StoredValue extends Value {
  /** The value as encoded by `encodedSql`. */
  readonly encoded: string;
  /** The size in bytes of the whole string or blob, even if `text` is truncated. */
  readonly bytes: number;
  /** Whether the value is truncated. */
  readonly isCut: boolean;
  /** Whether the value is a string of invalid UTF-8, so that `text` does not preserve its bytes. */
  readonly isMalformed?: boolean;
}

/** A fragment of SQL with its parameters. */
export type Fragment = Statement;

/**
 * Returns an SQL expression that encodes `value` losslessly. A string or blob is encoded as its
 * size, followed by at most `maxBytes` of its contents.
 */
export function encodedSql(value: string, maxBytes?: number): string {
  const bytes = `CAST(${value} AS BLOB)`;
  const start = maxBytes === undefined ? bytes : `substr(${bytes}, 1, ${maxBytes})`;
  const content = `iif(typeof(${value}) IN ('text', 'blob'), length(${bytes}) || ':' || hex(${start}), quote(${value}))`;
  return `typeof(${value}) || ':' || ${content}`;
}

/**
 * Like `encodedSql`, but appends a digest to a value that it truncates, so that the encoding also
 * changes when the omitted part does.
 */
export function encodedSqlWithDigest(value: string, maxBytes: number): string {
  const bytes = `CAST(${value} AS BLOB)`;
  const digest = `iif(length(${bytes}) > ${maxBytes}, ':' || hex(sha256(${bytes})), '')`;
  return `${encodedSql(value, maxBytes)} || ${digest}`;
}

/** Returns whether `encodedSqlWithDigest` appended a digest to this value. */
export function hasDigest({ encoded }: StoredValue): boolean {
  return encoded.split(':').length > 3;
}

export function decoded(encoded: string): StoredValue {
  const [type, first = '', hex] = encoded.split(':') as [ValueType, string?, string?];
  if (hex === undefined) {
    const text = type === 'null' ? '' : first.replace(/9\.0e\+999$/, 'Inf');
    return { type, text, encoded, bytes: 0, isCut: false };
  }
  const bytes = Number(first);
  const isCut = hex.length < 2 * bytes;
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  // If the value was truncated, it may end in the middle of a UTF-8 character. In streaming mode,
  // the decoder drops that incomplete character instead of reporting it as invalid.
  const text =
    type === 'blob' ? hex.toLowerCase() : decoder.decode(bytesOf(hex), { stream: isCut });
  const isMalformed = type === 'text' && !isCut && text.includes('\ufffd') && !isUtf8(bytesOf(hex));
  return { type, text, encoded, bytes, isCut, isMalformed };
}

/**
 * Returns a fragment that reproduces a stored value exactly, even if it is a string of invalid
 * UTF-8. The value must not be truncated.
 */
export function storedFragment({ type, text, encoded }: StoredValue): Fragment {
  if (type !== 'text') return fragmentOf({ type, text });
  const { args } = fragmentOf({ type: 'blob', text: encoded.split(':')[2] ?? '' });
  // The unary plus removes the cast's affinity, which would otherwise convert the other operand of
  // a comparison.
  return { sql: '+CAST(? AS TEXT)', args };
}

/** Converts a value to a fragment. The value must be valid according to `problemOf`. */
export function fragmentOf({ type, text }: Value): Fragment {
  const parameter = (cell: Cell): Fragment => ({ sql: '?', args: [cell] });
  switch (type) {
    case 'null':
      return { sql: 'NULL', args: [] };
    case 'integer':
      return parameter({ type, value: String(BigInt(text)) });
    case 'real': {
      const value = Number(text.replace(/inf/i, 'Infinity'));
      // JSON.stringify drops the sign of zero.
      if (Object.is(value, -0)) return { sql: '-0.0', args: [] };
      if (Number.isFinite(value)) return parameter({ type: 'float', value });
      return { sql: value > 0 ? '9e999' : '-9e999', args: [] };
    }
    case 'text':
      return parameter({ type, value: text });
    case 'blob': {
      const characters = Array.from(bytesOf(hexIn(text)), (byte) => String.fromCharCode(byte));
      return parameter({ type, base64: btoa(characters.join('')) });
    }
  }
}

/** Returns why the text is not a valid value of its type, or undefined if it is valid. */
export function problemOf({ type, text }: Value): string | undefined {
  if (type === 'integer' && !isInteger(text)) return 'This is not a 64-bit integer.';
  if (type === 'real' && !isDecimal(text) && !/^-?inf$/i.test(text))
    return 'This is not a number (for example, 1.5).';
  if (type === 'blob' && !/^([\da-f]{2})*$/i.test(hexIn(text))) {
    return 'A blob needs two hexadecimal digits per byte.';
  }
  return undefined;
}

/**
 * Infers a type from the text that the user entered. The text is taken as a number only if it is
 * written as SQLite would write that number, so `007` and twenty-digit integers remain strings. A
 * decimal is classified as a real even if it has more digits than a double can hold.
 */
export function likelyType(text: string): ValueType {
  if (isInteger(text)) return String(BigInt(text)) === text ? 'integer' : 'text';
  return /^-?(0|[1-9]\d*)\.\d+(e[-+]?\d+)?$/i.test(text) ? 'real' : 'text';
}

/** Joins fragments with `separator`, and concatenates their parameters. */
export function joined(fragments: readonly (Fragment | string)[], separator = ' '): Fragment {
  return {
    sql: fragments.map((one) => (typeof one === 'string' ? one : one.sql)).join(separator),
    args: fragments.flatMap((one) => (typeof one === 'string' ? [] : one.args)),
  };
}

export function textFragment(text: string): Fragment {
  return fragmentOf({ type: 'text', text });
}

/** Whether the text is an integer that fits in 64 bits. */
export function isInteger(text: string): boolean {
  return /^\s*[-+]?\d+\s*$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
}

function isDecimal(text: string): boolean {
  return /^\s*[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?\s*$/i.test(text);
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

function hexIn(text: string): string {
  return text.replace(/\s/g, '').replace(/^x'(.*)'$/i, '$1');
}

function bytesOf(hex: string): Uint8Array {
  return Uint8Array.from({ length: hex.length / 2 }, (_, at) =>
    Number.parseInt(hex.slice(2 * at, 2 * at + 2), 16),
  );
}
