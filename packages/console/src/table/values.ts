import type { Cell, Statement } from '../sql.ts';

// JSON rounds large integers, cannot tell 1.0 from 1, and has no bytes. So SQLite writes each value as a text that begins with its type.

export type ValueType = 'null' | 'integer' | 'real' | 'text' | 'blob';

/** A value as people read and type it. A blob is in hexadecimal digits. */
export interface Value {
  readonly type: ValueType;
  readonly text: string;
}

/** A value of a row. */
export interface StoredValue extends Value {
  /** What `encodedSql` has given. */
  readonly encoded: string;
  /** The size of a text or blob. */
  readonly bytes: number;
  /** Only the start of the value is here. */
  readonly isCut: boolean;
}

/** A piece of a statement. */
export type Fragment = Statement;

/** An expression for the exact value of another one. Of a text or blob it has the size, and at most `mostBytes`. */
export function encodedSql(value: string, mostBytes?: number): string {
  const bytes = `CAST(${value} AS BLOB)`;
  const start = mostBytes === undefined ? bytes : `substr(${bytes}, 1, ${mostBytes})`;
  const content = `iif(typeof(${value}) IN ('text', 'blob'), length(${bytes}) || ':' || hex(${start}), quote(${value}))`;
  return `typeof(${value}) || ':' || ${content}`;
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
  // As a stream, the decoder leaves out a character that is cut.
  const text =
    type === 'blob' ? hex.toLowerCase() : decoder.decode(bytesOf(hex), { stream: isCut });
  return { type, text, encoded, bytes, isCut };
}

/** The same value again, also a text that is not UTF-8. It must not be cut. */
export function storedFragment({ type, text, encoded }: StoredValue): Fragment {
  if (type !== 'text') return fragmentOf({ type, text });
  const { args } = fragmentOf({ type: 'blob', text: encoded.split(':')[2] ?? '' });
  // The plus takes away the affinity of the cast, which would convert what the value is compared with.
  return { sql: '+CAST(? AS TEXT)', args };
}

/** For a value without a `problemOf`. */
export function fragmentOf({ type, text }: Value): Fragment {
  const parameter = (cell: Cell): Fragment => ({ sql: '?', args: [cell] });
  switch (type) {
    case 'null':
      return { sql: 'NULL', args: [] };
    case 'integer':
      return parameter({ type, value: String(BigInt(text)) });
    case 'real': {
      const value = Number(text.replace(/inf/i, 'Infinity'));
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

/** Why a text is no value of its type. */
export function problemOf({ type, text }: Value): string | undefined {
  if (type === 'integer' && !isInteger(text)) return 'This is not a 64-bit integer.';
  if (type === 'real' && !isDecimal(text) && !/^-?inf$/i.test(text))
    return 'This is not a number, such as 1.5.';
  if (type === 'blob' && !/^([\da-f]{2})*$/i.test(hexIn(text))) {
    return 'A blob has two hexadecimal digits for each byte.';
  }
  return undefined;
}

/** A number if nothing of the text gets lost that way: 007 and twenty digits stay texts. */
export function likelyType(text: string): ValueType {
  if (isInteger(text)) return String(BigInt(text)) === text ? 'integer' : 'text';
  return /^-?(0|[1-9]\d*)\.\d+(e[-+]?\d+)?$/i.test(text) ? 'real' : 'text';
}

/** The fragments with `separator` between them. */
export function joined(fragments: readonly (Fragment | string)[], separator = ' '): Fragment {
  return {
    sql: fragments.map((one) => (typeof one === 'string' ? one : one.sql)).join(separator),
    args: fragments.flatMap((one) => (typeof one === 'string' ? [] : one.args)),
  };
}

export function textFragment(text: string): Fragment {
  return fragmentOf({ type: 'text', text });
}

function isInteger(text: string): boolean {
  return /^\s*[-+]?\d+\s*$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
}

function isDecimal(text: string): boolean {
  return /^\s*[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?\s*$/i.test(text);
}

function hexIn(text: string): string {
  return text.replace(/\s/g, '').replace(/^x'(.*)'$/i, '$1');
}

function bytesOf(hex: string): Uint8Array {
  return Uint8Array.from({ length: hex.length / 2 }, (_, at) =>
    Number.parseInt(hex.slice(2 * at, 2 * at + 2), 16),
  );
}
