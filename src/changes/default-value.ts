import { RawText, type SqlValue, textValue } from './change.ts';
import { behind, type Token } from './tokens.ts';

// ADD COLUMN does not rewrite rows. For the fields that a record lacks SQLite gives the column's default, which is then a constant.

/** https://www.sqlite.org/datatype3.html#type_affinity */
export type Affinity = 'integer' | 'text' | 'blob' | 'real' | 'numeric';

export function affinityOf(type: readonly Token[]): Affinity {
  const name = type.map(({ text }) => text).join(' ');
  if (/int/i.test(name)) return 'integer';
  if (/char|clob|text/i.test(name)) return 'text';
  if (/blob|^$/i.test(name)) return 'blob';
  return /real|floa|doub/i.test(name) ? 'real' : 'numeric';
}

/** The value of what follows DEFAULT. NULL if that is no constant. */
export function defaultValue(tokens: readonly Token[], affinity: Affinity): SqlValue {
  const [first] = tokens;
  // Outside of parentheses a name stands for a text.
  const isName = first?.kind === 'name' || (first?.kind === 'word' && !keywords.test(first.word));
  if (isName) return converted(first.text, affinity);
  const isSigned = first?.word === '-' || first?.word === '+';
  return constant(tokens.slice(0, isSigned ? 2 : 1), affinity);
}

const keywords = /^(NULL|TRUE|FALSE|CURRENT_(TIME|DATE|TIMESTAMP))$/;
const numberPrefix = /^[ \t-\r]*[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?[ \t-\r]*/i;
const largestInteger = 2n ** 63n - 1n;

function constant(tokens: readonly Token[], affinity: Affinity): SqlValue {
  const [first, ...rest] = tokens;
  if (first === undefined) return null;
  if (first.word === '+') return constant(rest, affinity);
  if (first.word === '-') return negative(rest, affinity);
  if (first.word === 'CAST' && rest.length === 1) {
    const inner = rest[0]?.inner ?? [];
    const type = behind(inner, 'AS');
    const value = constant(inner.slice(0, -type.length - 1), affinityOf(type));
    return converted(cast(value, affinityOf(type)), affinity);
  }
  if (rest.length > 0) return null;
  if (first.inner !== undefined) return constant(first.inner, affinity);
  if (first.kind === 'number') return literal('', first.text, affinity);
  if (first.kind === 'string') return converted(first.text, affinity);
  if (first.kind === 'blob') return Buffer.from(first.text.slice(2, -1), 'hex');
  if (first.word !== 'TRUE' && first.word !== 'FALSE') return null;
  return converted(first.word === 'TRUE' ? 1n : 0n, affinity);
}

function negative(tokens: readonly Token[], affinity: Affinity): SqlValue {
  const only = tokens.length === 1 ? tokens[0] : undefined;
  if (only?.inner !== undefined) return negative(only.inner, affinity);
  if (only?.kind === 'number') return literal('-', only.text, affinity);
  const value = constant(tokens, affinity);
  return value === null ? null : converted(-numberIn(value), affinity);
}

function literal(sign: '' | '-', written: string, affinity: Affinity): SqlValue {
  const digits = written.replaceAll('_', '');
  if (!/^(\d+|0x[\da-f]+)$/i.test(digits)) return converted(Number(sign + digits), affinity);
  const size = /x/i.test(digits) ? BigInt.asIntN(64, BigInt(digits)) : BigInt(digits);
  const value = sign === '' ? size : -size;
  const staysExact = BigInt.asIntN(64, value) === value || affinity === 'text';
  return converted(staysExact ? value : Number(value), affinity);
}

/** The value that a column with this affinity makes of it. */
function converted(value: SqlValue, affinity: Affinity): SqlValue {
  if (typeof value === 'object' || affinity === 'blob') return value;
  if (affinity === 'text') return textOf(value);
  if (typeof value === 'string' && numberPrefix.exec(value)?.[0] !== value) return value;
  return affinity === 'real' ? Number(numberIn(value)) : numberIn(value);
}

function cast(value: SqlValue, affinity: Affinity): SqlValue {
  if (value === null) return null;
  const content = value instanceof RawText ? value.bytes : value;
  const bytes = content instanceof Uint8Array ? Buffer.from(content) : Buffer.from(textOf(content));
  if (affinity === 'text') return textValue(bytes);
  if (affinity === 'blob') return bytes;
  const number = numberIn(value);
  if (affinity === 'real') return Number(number);
  if (affinity === 'numeric' || typeof number === 'bigint') return number;
  if (Math.abs(number) < 2 ** 63) return BigInt(Math.trunc(number));
  return number > 0 ? largestInteger : -largestInteger - 1n;
}

/** The number with which a value begins, as an integer if it is one. */
function numberIn(value: NonNullable<SqlValue>): bigint | number {
  if (typeof value === 'bigint') return value;
  if (typeof value === 'number') {
    return Number.isInteger(value) && Math.abs(value) < 2 ** 63 ? BigInt(value) : value;
  }
  const text = numberPrefix.exec(textOf(value))?.[0] ?? '0';
  const fits = !/[.e]/i.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
  return fits ? BigInt(text) : numberIn(Number(text));
}

function textOf(value: NonNullable<SqlValue>): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString();
  if (typeof value !== 'number') return String(value);
  const size = Math.abs(value);
  if (size === Number.POSITIVE_INFINITY) return value > 0 ? 'Inf' : '-Inf';
  const text = size >= 1e17 || (size > 0 && size < 1e-4) ? value.toExponential() : String(value);
  // SQLite always writes a fraction, and two digits of an exponent.
  return text.replace(/^(-?\d+)(?=e|$)/, '$1.0').replace(/(e[-+])(\d)$/, '$10$2');
}
