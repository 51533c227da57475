import { quotedText } from '../base/sql-names.ts';
import { RawText, type SqlValue } from '../changes/diff/change.ts';

/** The largest power of two that is an SQL integer. */
const maxShift = 62;

/**
 * Returns an SQL expression for exactly this value. It has no control characters, which shells
 * drop and terminals interpret.
 */
export function literalOf(value: SqlValue): string {
  if (value === null) return 'NULL';
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'number') return realLiteral(value);
  if (typeof value === 'string' && !/\p{Cc}/u.test(value)) return quotedText(value);
  const hex = `X'${bytesOf(value).toString('hex')}'`;
  return value instanceof Uint8Array ? hex : `CAST(${hex} AS TEXT)`;
}

/** Returns the bytes that SQLite stores for a text or a blob. */
export function bytesOf(value: string | Uint8Array | RawText): Buffer {
  if (typeof value === 'string') return Buffer.from(value);
  if (value instanceof RawText) return value.bytes;
  return Buffer.from(value.buffer, value.byteOffset, value.length);
}

/**
 * SQLite does not round every decimal literal correctly, and its versions differ in that. This
 * therefore writes only integers that a double holds exactly, and leaves the rest to IEEE 754
 * arithmetic: 19.99 becomes `1999/100.0`.
 */
function realLiteral(value: number): string {
  // SQLite reads a stored NaN as NULL.
  if (Number.isNaN(value)) return 'NULL';
  if (!Number.isFinite(value)) return value > 0 ? '9e999' : '-9e999';
  if (Number.isSafeInteger(value)) return Object.is(value, -0) ? '-0.0' : `${value}.0`;
  for (let scale = 10; scale <= 1e15; scale *= 10) {
    const digits = Math.round(value * scale);
    if (Number.isSafeInteger(digits) && digits / scale === value) return `${digits}/${scale}.0`;
  }
  const isFraction = !Number.isInteger(value);
  let [mantissa, shift] = [value, 0];
  for (; !Number.isSafeInteger(mantissa); shift++) mantissa *= isFraction ? 2 : 0.5;
  let text = `${mantissa}.0`;
  for (; shift > 0; shift -= maxShift) {
    text += `${isFraction ? '/' : '*'}(1<<${Math.min(shift, maxShift)})`;
  }
  return text;
}
