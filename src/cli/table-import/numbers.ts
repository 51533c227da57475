import type { Value } from '../../protocol/values.ts';
import type { DecimalMark, ThousandsMark } from './table.ts';

export type NumberValue = Extract<Value, { type: 'integer' | 'float' }>;

/** Programs print a double with so many digits at most. A longer number is meant to be exact, and would be rounded. */
const maxFloatDigits = 19;

/** Most numbers in files are like these, and need no closer look. */
const plainInteger = /^(?:0|-?[1-9]\d{0,14})$/;
const plainFraction = {
  '.': /^-?(?:0|[1-9]\d{0,7})\.\d{1,9}$/,
  ',': /^-?(?:0|[1-9]\d{0,7}),\d{1,9}$/,
};

/** Banks and accountants write a negative amount as (8.50) or as 8.50-. */
const accountingNegative = /^\((.+)\)$|^(.+)-$/;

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
  /** The groups are the sign, the whole part, the fraction and the exponent. */
  readonly spelling: RegExp;
}

/** Without `thousands`, any of the usual marks may separate them. */
export function notationOf(mark: DecimalMark, thousands: ThousandsMark | undefined): Notation {
  const allowed = thousands ? groupCharacters[thousands] : Object.values(groupCharacters).join('');
  const group = `[${allowed.replace(mark, '')}]`;
  // In India, the groups above the thousands have two digits.
  const whole = `\\d*|[1-9]\\d{0,2}(?:${group}\\d{3})+${thousands === ',' ? '|[1-9]\\d?(?:,\\d\\d)+,\\d{3}' : ''}`;
  const spelling = new RegExp(`^([-+−]?)(${whole})(?:[${mark}](\\d+))?(?:e([-+]?\\d+))?$`, 'i');
  return { mark, thousands, spelling };
}

/**
 * The number in a cell. Undefined: the cell has none, or SQLite could not hold it.
 * @param isExpected the column is declared for numbers. Otherwise what may be a code is no number: 007, +49, 12E3, 123 456 789
 */
export function numberIn(
  cell: string,
  { mark, spelling, thousands }: Notation,
  isExpected: boolean,
): NumberValue | undefined {
  if (plainInteger.test(cell)) return { type: 'integer', value: BigInt(Number(cell)) };
  if (plainFraction[mark].test(cell)) {
    return { type: 'float', value: Number(mark === '.' ? cell : cell.replace(',', '.')) };
  }
  const text = cell.trim();
  const [, bracketed, beforeMinus] = accountingNegative.exec(text) ?? [];
  const signed = (bracketed ?? beforeMinus) === undefined ? text : `-${bracketed ?? beforeMinus}`;
  const [, sign = '', whole = '', fraction = '', exponent] = spelling.exec(signed) ?? [];
  const digits = whole.replace(/\D/g, '');
  if (digits === '' && fraction === '') return undefined;
  const mayBeCode =
    /^0\d/.test(whole) ||
    (fraction === '' && signed !== text) ||
    (fraction === '' &&
      (sign === '+' ||
        (whole.includes(' ') && thousands !== 'space') ||
        /^\d/.test(exponent ?? '')));
  if (mayBeCode && !isExpected) return undefined;
  const minus = sign === '' || sign === '+' ? '' : '-';
  if (fraction === '' && exponent === undefined) return integerOf(`${minus}${digits}`);
  const significant = `${digits}${fraction}`.replace(/^0+/, '');
  if (!isExpected && /[1-9]/.test(significant.slice(maxFloatDigits))) return undefined;
  const value = Number(`${minus}0${digits}.${fraction}e${exponent ?? 0}`);
  const isHeld = Number.isFinite(value) && (value !== 0 || significant === '');
  return isHeld ? { type: 'float', value } : undefined;
}

/** Undefined: the integer has more than 64 bits. */
export function integerOf(digits: string): NumberValue | undefined {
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
