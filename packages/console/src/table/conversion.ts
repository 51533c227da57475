import { isInteger, problemOf, type Value } from './values.ts';

// SQLite converts a value to suit its column, and a double holds only about 16 digits. This file
// predicts the result, so that a form can show it before the value is written.

/**
 * A column's type affinity (https://www.sqlite.org/datatype3.html#type_affinity). INTEGER affinity
 * is represented as `numeric`, because both store values in the same way.
 */
export type Affinity = 'numeric' | 'real' | 'text' | 'blob';

/**
 * Matches the text that SQLite converts to a number when storing it in a column with numeric
 * affinity. Only ASCII whitespace may surround the number.
 */
const numericText = /^[ \t-\r]*[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?[ \t-\r]*$/i;

/**
 * Matches a number written with leading or trailing zeros, such as `007` or `1.50`. The zeros are
 * lost if it is stored as a number.
 */
const padding = /^[-+]?0\d|\.\d+0(e|$)/i;

export function affinityOf(declaredType: string, isStrict: boolean): Affinity {
  if (/int/i.test(declaredType)) return 'numeric';
  if (/char|clob|text/i.test(declaredType)) return 'text';
  if (/blob|^$/i.test(declaredType) || (isStrict && /^any$/i.test(declaredType))) return 'blob';
  return /real|floa|doub/i.test(declaredType) ? 'real' : 'numeric';
}

/**
 * Returns the number that SQLite would store, after applying the column's affinity, in place of the
 * value that the user entered. Returns undefined if the value would be stored exactly as entered,
 * or is invalid.
 */
export function numberStoredFor(value: Value, affinity: Affinity): string | undefined {
  const number = numberOf(value, affinity);
  if (number === undefined) return undefined;
  const typed = value.text.trim();
  const isAsTyped =
    typeof number === 'bigint' ? String(number) === typed : fitsReal(typed) && !padding.test(typed);
  if (isAsTyped && value.type !== 'text') return undefined;
  return Object.is(number, -0) ? '-0.0' : String(number).replace('Infinity', 'Inf');
}

/** Whether a double preserves all the significant digits of a decimal number. */
export function fitsReal(text: string): boolean {
  const number = Number(text);
  if (!Number.isFinite(number)) return false;
  // Also accept the digits that SQLite would print for this number, since the user may have copied
  // them. SQLite prints 15 significant digits if they are enough to identify the double, and 17
  // otherwise.
  const printed = number.toPrecision(Number(number.toPrecision(15)) === number ? 15 : 17);
  return [String(number), printed].map(significantDigits).includes(significantDigits(text));
}

function numberOf(value: Value, affinity: Affinity): bigint | number | undefined {
  const { type, text } = value;
  const isNumber =
    type === 'text'
      ? (affinity === 'numeric' || affinity === 'real') && numericText.test(text)
      : (type === 'integer' || type === 'real') && problemOf(value) === undefined;
  if (!isNumber || /inf/i.test(text)) return undefined;
  if (type !== 'real' && isInteger(text))
    return affinity === 'real' ? Number(BigInt(text)) : BigInt(text);
  const real = Number(text);
  const isInRange = real >= -(2 ** 63) && real < 2 ** 63;
  const isIntegral = Number.isInteger(real) && isInRange && !Object.is(real, -0);
  return affinity === 'numeric' && isIntegral ? BigInt(real) : real;
}

function significantDigits(text: string): string {
  return /[1-9](\d*[1-9])?/.exec(text.replace(/e.*|\D/gi, ''))?.[0] ?? '';
}
