import type { Value } from '../../protocol/values.ts';
import type { DecimalMark, ThousandsMark } from './table.ts';

export type NumberValue = Extract<Value, { type: 'integer' | 'float' }> & {
  /** Set if the number had more digits than a double can hold. */
  readonly isRounded?: true;
};

/**
 * How cells are parsed as numbers, depending on the column's declared type. With `nothing`, the
 * type does not call for a number, so a cell that might be an identifier, such as 007, stays text.
 * With `float` and `exact`, such a cell is a number. With `exact`, a whole number also becomes an
 * integer no matter how it is written.
 */
export type Expectation = 'nothing' | 'float' | 'exact';

/**
 * Programs print at most this many digits for a double. A number with more digits was therefore not
 * a double to begin with, and storing it as one would lose precision.
 */
const maxFloatDigits = 19;
/**
 * Any decimal number with at most this many significant digits survives conversion to a double and
 * back.
 */
const safeDigits = 15;

const plainFraction = {
  '.': /^-?(?:0|[1-9]\d*)\.\d+$/,
  ',': /^-?(?:0|[1-9]\d*),\d+$/,
};
const decimalNumber = /^([-+]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([-+]?\d+))?$/i;

/**
 * Matches identifiers that look like numbers, such as 007, +49, +1.555.123.456 and 12E3. The match
 * must not depend on the decimal mark, because a cell that is a number with only one of the marks
 * is taken as proof that the file uses that mark.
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

/** One convention for writing numbers. */
export interface Notation {
  readonly mark: DecimalMark;
  readonly thousands: ThousandsMark | undefined;
  /** Has the named groups `sign`, `whole`, `fraction` and `exponent`. */
  readonly spelling: RegExp;
}

/** Builds a notation. If `thousands` is undefined, any of the usual separators is accepted. */
export function notationOf(mark: DecimalMark, thousands: ThousandsMark | undefined): Notation {
  const allowed = thousands ? groupCharacters[thousands] : Object.values(groupCharacters).join('');
  const group = `[${allowed.replace(mark, '')}]`;
  // In Indian notation, the groups above the thousands have two digits.
  const indian = thousands === ',' ? '|[1-9]\\d?(?:,\\d\\d)+,\\d{3}' : '';
  const whole = `\\d*|[1-9]\\d{0,2}(?<group>${group})\\d{3}(?:\\k<group>\\d{3})*${indian}`;
  const fraction = mark === '.' ? '\\d*' : '\\d+';
  const spelling = new RegExp(
    `^(?<sign>[-+−]?)(?<whole>${whole})(?:[${mark}](?<fraction>${fraction}))?(?<exponent>e[-+]?\\d+)?$`,
    'i',
  );
  return { mark, thousands, spelling };
}

/** Small integers are common, and sharing their values saves two allocations per cell. */
const smallIntegers = new Array<NumberValue | undefined>(16_384);

/**
 * A fast path for the common case of a plain integer. Where it returns a value, `numberIn` would
 * return the same one.
 */
export function plainIntegerIn(cell: string): NumberValue | undefined {
  const start = cell.charCodeAt(0) === 0x2d ? 1 : 0;
  const digits = cell.length - start;
  if (digits === 0 || digits > safeDigits || (cell[start] === '0' && cell.length > 1))
    return undefined;
  let value = 0;
  for (let at = start; at < cell.length; at++) {
    const digit = cell.charCodeAt(at) - 0x30;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  if (start > 0 || value >= smallIntegers.length)
    return { type: 'integer', value: BigInt(start === 0 ? value : -value) };
  smallIntegers[value] ??= { type: 'integer', value: BigInt(value) };
  return smallIntegers[value];
}

/**
 * A fast path for the common case of a plain decimal fraction that a double can hold. Where it
 * returns a value, `numberIn` would return the same one.
 */
export function plainFractionIn(cell: string, mark: DecimalMark): NumberValue | undefined {
  if (!plainFraction[mark].test(cell)) return undefined;
  const text = mark === '.' ? cell : cell.replace(',', '.');
  const value = Number(text);
  const isHeld = text.length <= safeDigits + 1 || String(value) === text;
  return isHeld ? { type: 'float', value } : undefined;
}

/**
 * Parses the number in a cell. Notation detection, type inference and conversion all use it.
 * Returns undefined if the cell is not a number, or if SQLite cannot store it.
 */
export function numberIn(
  cell: string,
  { mark, spelling, thousands }: Notation,
  expectation: Expectation,
): NumberValue | undefined {
  const plain = plainIntegerIn(cell) ?? plainFractionIn(cell, mark);
  if (plain !== undefined) return plain;
  // A number such as 5. has the same value in any notation, so it is no evidence of the mark.
  const text = cell.trim().replace(/^([-+−]?\d+)\.$/, `$1${mark}0`);
  const parts = spelling.exec(text)?.groups;
  if (parts === undefined) return undefined;
  const { exponent = '', fraction, sign, whole = '' } = parts;
  const digits = `${whole.replace(/\D/g, '')}${fraction === undefined ? '' : `.${fraction}`}`;
  if (expectation === 'nothing') {
    if (code.test(text) || (thousands !== 'space' && spacedCode.test(text))) return undefined;
    if (significantDigits(digits).length > maxFloatDigits) return undefined;
  }
  const minus = sign === '' || sign === '+' ? '' : '-';
  const number = decimalValue(`${minus}${digits}${exponent}`, expectation);
  return number?.isRounded && number.value === 0 ? undefined : number;
}

/**
 * Parses a number in JSON or SQL syntax. Returns undefined if the string is not such a number, or
 * if it is too large.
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

/**
 * Returns true if printing `value` reproduces these significant digits, either in its shortest form
 * or when printed with the same number of digits.
 */
function isPrintedAs(value: number, digits: string): boolean {
  const printed = (decimals?: number): string =>
    significantDigits(value.toExponential(decimals).replace(/e.*/, ''));
  return printed() === digits || (digits.length <= 100 && printed(digits.length - 1) === digits);
}

/** Returns undefined if the integer doesn't fit in 64 bits. */
function integerOf(digits: string): NumberValue | undefined {
  // Reject long input before parsing it, because parsing a BigInt takes quadratic time.
  if (digits.length > 64) return undefined;
  const value = BigInt(digits);
  return BigInt.asIntN(64, value) === value ? { type: 'integer', value } : undefined;
}

/** Tracks the kinds of values in a column, to find the type that stores them all unchanged. */
export class ValueKinds {
  #hasInteger = false;
  /** Whether the column has an integer that a double would round. */
  #hasLongInteger = false;
  hasFloat = false;
  hasText = false;
  /** Whether a number has more digits than a double can hold. */
  hasRounded = false;

  add(value: Value): void {
    this.hasRounded ||= 'isRounded' in value;
    if (value.type === 'integer') {
      this.#hasInteger = true;
      this.#hasLongInteger ||= isLong(value.value);
    } else if (value.type === 'float') this.hasFloat = true;
    else if (value.type !== 'null') this.hasText = true;
  }

  /** The inferred type, or `mixed` if no single type fits all values. */
  get type(): ColumnType {
    const hasNumber = this.#hasInteger || this.hasFloat;
    if (this.hasRounded) return 'TEXT';
    if (this.hasText) return hasNumber ? 'mixed' : 'TEXT';
    if (this.hasFloat) return this.#hasLongInteger ? 'mixed' : 'REAL';
    return hasNumber ? 'INTEGER' : 'empty';
  }
}

export type ColumnType = 'INTEGER' | 'REAL' | 'TEXT' | 'mixed' | 'empty';

/** Returns true if a column of this type can store the value unchanged. */
export function fits(type: ColumnType, value: Value): boolean {
  if (type === 'mixed' || value.type === 'null') return true;
  if (value.type === 'integer')
    return type === 'INTEGER' || (type === 'REAL' && !isLong(value.value));
  return type === (value.type === 'float' ? 'REAL' : 'TEXT');
}

/** Returns true if a double might not represent the integer exactly. */
function isLong(integer: bigint): boolean {
  return !Number.isSafeInteger(Number(integer));
}
