import type { Value } from '../../protocol/values.ts';
import type { DecimalMark, ThousandsMark } from './table.ts';

export type NumberValue = Extract<Value, { type: 'integer' | 'float' }> & {
  /** The number was written with more digits than a double holds. */
  readonly isRounded?: true;
};

/**
 * What the declared type of a column asks for. With `nothing`, a cell that may be a code is not a
 * number. With `exact`, a whole number is an integer however it is written.
 */
export type Expectation = 'nothing' | 'float' | 'exact';

/** Programs print a double with so many digits at most. A longer number is meant to be exact, and would be rounded. */
const maxFloatDigits = 19;
/** A double holds every decimal number with this many digits. */
const safeDigits = 15;

const plainInteger = /^(?:0|-?[1-9]\d{0,14})$/;
const plainFraction = {
  '.': /^-?(?:0|[1-9]\d*)\.\d+$/,
  ',': /^-?(?:0|[1-9]\d*),\d+$/,
};
const decimalNumber = /^([-+]?)(?=\.?\d)(\d*)(?:\.(\d+))?(?:e([-+]?\d+))?$/i;

/** Banks and accountants write a negative amount as (8.50) or as 8.50-. */
const accountingNegative = /^\((.+)\)$|^(.+)[-−]$/;

/**
 * Codes like 007, +49, +1.555.123.456 and 12E3. Whether a cell is a code must not depend on the
 * decimal mark: a cell that is a number with only one mark counts as proof of that mark.
 */
const code = /^[-+−]?(?:0\d|\d+e\d+$)|^\+(?:\d+|\d+(?:\.\d+){2,})$/i;
const spacedCode = /^[-+−]?\d+(?: \d+)+$/;

const groupCharacters: Readonly<Record<ThousandsMark, string>> = {
  '.': '.',
  ',': ',',
  "'": "'’",
  space: ' \u00a0\u202f',
  none: '',
};

/** One way to write numbers. */
export interface Notation {
  readonly mark: DecimalMark;
  readonly thousands: ThousandsMark | undefined;
  /** Has the groups `sign`, `whole`, `fraction` and `exponent`. */
  readonly spelling: RegExp;
}

/** Without `thousands`, any of the usual marks may separate them. */
export function notationOf(mark: DecimalMark, thousands: ThousandsMark | undefined): Notation {
  const allowed = thousands ? groupCharacters[thousands] : Object.values(groupCharacters).join('');
  const group = `[${allowed.replace(mark, '')}]`;
  // In India, the groups above the thousands have two digits.
  const indian = thousands === ',' ? '|[1-9]\\d?(?:,\\d\\d)+,\\d{3}' : '';
  const whole = `\\d*|[1-9]\\d{0,2}(?<group>${group})\\d{3}(?:\\k<group>\\d{3})*${indian}`;
  const spelling = new RegExp(
    `^(?<sign>[-+−]?)(?<whole>${whole})(?:[${mark}](?<fraction>\\d+))?(?<exponent>e[-+]?\\d+)?$`,
    'i',
  );
  return { mark, thousands, spelling };
}

/** A shortcut for most integers in files. `numberIn` gives the same value. */
export function plainIntegerIn(cell: string): NumberValue | undefined {
  return plainInteger.test(cell) ? { type: 'integer', value: BigInt(Number(cell)) } : undefined;
}

/** A shortcut for most fractions in files, which a double holds. `numberIn` gives the same value. */
export function plainFractionIn(cell: string, mark: DecimalMark): NumberValue | undefined {
  if (!plainFraction[mark].test(cell)) return undefined;
  const text = mark === '.' ? cell : cell.replace(',', '.');
  const value = Number(text);
  const isHeld = text.length <= safeDigits + 1 || String(value) === text;
  return isHeld ? { type: 'float', value } : undefined;
}

/** Whether a number is written like (8.50) or 8.50-. */
export function isAccountingNegative(cell: string): boolean {
  return accountingNegative.test(cell.trim());
}

/** Whether a cell is like (3) or 1995-, which may be a footnote or a period as well as an amount. */
export function isBareNegative(cell: string): boolean {
  return /^\s*(?:\(\d+\)|\d+[-−])\s*$/.test(cell);
}

/**
 * The number in a cell, for evidence, typing and conversion alike. Returns undefined if the cell
 * has none, or if SQLite could not hold it.
 */
export function numberIn(
  cell: string,
  { mark, spelling, thousands }: Notation,
  expectation: Expectation,
): NumberValue | undefined {
  const plain = plainIntegerIn(cell) ?? plainFractionIn(cell, mark);
  if (plain !== undefined) return plain;
  const text = cell.trim();
  const [, bracketed, beforeMinus] = accountingNegative.exec(text) ?? [];
  const amount = bracketed ?? beforeMinus;
  const signed = amount === undefined ? text : `-${amount.trim()}`;
  const parts = spelling.exec(signed)?.groups;
  if (parts === undefined) return undefined;
  const { exponent = '', fraction, sign, whole = '' } = parts;
  const digits = `${whole.replace(/\D/g, '')}${fraction === undefined ? '' : `.${fraction}`}`;
  if (expectation === 'nothing') {
    if (code.test(signed) || (thousands !== 'space' && spacedCode.test(signed))) return undefined;
    if (significantDigits(digits).length > maxFloatDigits) return undefined;
  }
  const minus = sign === '' || sign === '+' ? '' : '-';
  const number = decimalValue(`${minus}${digits}${exponent}`, expectation);
  return number?.isRounded && number.value === 0 ? undefined : number;
}

/**
 * The value of a number as JSON and SQL write it. Returns undefined if the text is no such number,
 * or if it is too large.
 */
export function decimalValue(text: string, expectation: Expectation): NumberValue | undefined {
  const [match, sign, whole = '', fraction, exponent] = decimalNumber.exec(text) ?? [];
  if (match === undefined) return undefined;
  if (fraction === undefined && exponent === undefined) return integerOf(text);
  const value = Number(text);
  if (!Number.isFinite(value)) return undefined;
  if (exponent === undefined && text.length <= safeDigits + 1) return { type: 'float', value };
  const all = `${whole}${fraction ?? ''}`;
  const digits = significantDigits(all);
  const isHeld = isPrintedAs(value, digits);
  if (Math.abs(value) > Number.MAX_SAFE_INTEGER && (expectation === 'exact' || !isHeld)) {
    const wholeDigits = whole.length - all.search(/[1-9]/) + Number(exponent ?? 0);
    const integer =
      digits.length <= wholeDigits && integerOf(`${sign}${digits.padEnd(wholeDigits, '0')}`);
    if (integer) return integer;
  }
  return isHeld ? { type: 'float', value } : { type: 'float', value, isRounded: true };
}

function significantDigits(mantissa: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(mantissa.replace('.', ''))?.[0] ?? '';
}

/** Whether a double gives these digits back, in its shortest form or at their precision. */
function isPrintedAs(value: number, digits: string): boolean {
  const printed = (decimals?: number): string =>
    significantDigits(value.toExponential(decimals).replace(/e.*/, ''));
  return printed() === digits || (digits.length <= 100 && printed(digits.length - 1) === digits);
}

/** Undefined: the integer has more than 64 bits. */
function integerOf(digits: string): NumberValue | undefined {
  // BigInt takes quadratic time.
  if (digits.length > 64) return undefined;
  const value = BigInt(digits);
  return BigInt.asIntN(64, value) === value ? { type: 'integer', value } : undefined;
}

/** The values that a column has had, and the type that holds them all unchanged. */
export class ValueKinds {
  #hasInteger = false;
  /** An integer that a double would round. */
  #hasLongInteger = false;
  hasFloat = false;
  hasText = false;

  add(value: Value): void {
    if (value.type === 'integer') {
      this.#hasInteger = true;
      this.#hasLongInteger ||= isLong(value.value);
    } else if (value.type === 'float') this.hasFloat = true;
    else if (value.type !== 'null') this.hasText = true;
  }

  /** `mixed`: no one type holds the values. */
  get type(): ColumnType {
    const hasNumber = this.#hasInteger || this.hasFloat;
    if (this.hasText) return hasNumber ? 'mixed' : 'TEXT';
    if (this.hasFloat) return this.#hasLongInteger ? 'mixed' : 'REAL';
    return hasNumber ? 'INTEGER' : 'empty';
  }
}

export type ColumnType = 'INTEGER' | 'REAL' | 'TEXT' | 'mixed' | 'empty';

/** Whether a column keeps its type with this value. */
export function fits(type: ColumnType, value: Value): boolean {
  if (type === 'mixed' || value.type === 'null') return true;
  if (value.type === 'integer')
    return type === 'INTEGER' || (type === 'REAL' && !isLong(value.value));
  return type === (value.type === 'float' ? 'REAL' : 'TEXT');
}

/** Whether a double may be unable to hold an integer exactly. */
function isLong(integer: bigint): boolean {
  return !Number.isSafeInteger(Number(integer));
}
