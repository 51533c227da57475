import type { Value } from '../protocol/values.ts';
import { ClientError } from '../wire/client-error.ts';
import { refuseNul } from '../wire/refuse-nul.ts';
import { declaredValueOf } from './declared-types.ts';
import type { ColumnValue, Parameter, Reading, Result } from './values.ts';

/**
 * Converts a parameter to a wire value.
 * @throws ClientError `misuse` if the value cannot be used as a parameter
 */
export function toWire(parameter: Parameter): Value {
  if (parameter === null || parameter === undefined) return { type: 'null' };
  if (typeof parameter === 'string') {
    refuseNul(parameter);
    return { type: 'text', value: parameter };
  }
  if (typeof parameter === 'bigint') return integer(parameter);
  if (typeof parameter === 'boolean') return { type: 'boolean', value: parameter ? 1n : 0n };
  if (typeof parameter === 'number') {
    return Number.isSafeInteger(parameter)
      ? integer(BigInt(parameter))
      : { type: 'float', value: parameter };
  }
  if (parameter instanceof Date) return { type: 'iso8601', value: isoText(parameter) };
  if (parameter instanceof Uint8Array) return { type: 'blob', value: parameter };
  if (parameter instanceof ArrayBuffer) return { type: 'blob', value: new Uint8Array(parameter) };
  throw new ClientError(
    'misuse',
    `a value of type ${typeof parameter} cannot be a parameter: pass null, a boolean, a number, a bigint, a string, a Date or a Uint8Array`,
  );
}

/**
 * Converts a wire value to a JavaScript value. A server that does not support
 * `openFlag.plainValues` coerces values to the column's declared type. C dqlite before 1.18.8 even
 * sends NULL as 0 in a BOOLEAN column, and as an empty string in a DATE column.
 */
export function fromWire(value: Value, { declaredTypes, integers }: Reading): ColumnValue {
  // With `declaredTypes`, the result may be a Date or a boolean, which needs a cast. `ColumnValue`
  // deliberately omits those two types, so that programs that don't use the option need not check
  // for them.
  const declared = declaredTypes ? declaredValueOf(value) : undefined;
  if (declared !== undefined) return declared as unknown as ColumnValue;
  switch (value.type) {
    case 'null':
      return null;
    case 'integer':
    case 'boolean':
    case 'unixTime':
      return integers === 'mixed' && isSafe(value.value) ? Number(value.value) : value.value;
    case 'float':
    case 'text':
    case 'textWithNul':
    case 'blob':
      return value.value;
    case 'iso8601':
      return value.value === '' ? null : value.value;
  }
}

/** Converts a server's response to a `Result`. */
export function resultOf(
  result: { readonly lastInsertId: bigint; readonly rowsAffected: bigint },
  { integers }: Reading,
): Result {
  const { lastInsertId, rowsAffected } = result;
  const exact = BigInt(Number(lastInsertId)) === lastInsertId && integers === 'mixed';
  return {
    lastInsertId: exact ? Number(lastInsertId) : lastInsertId,
    rowsAffected: Number(rowsAffected),
  };
}

function integer(value: bigint): Value {
  if (BigInt.asIntN(64, value) === value) return { type: 'integer', value };
  throw new ClientError('misuse', `${value} does not fit in 64 bits`);
}

function isSafe(value: bigint): boolean {
  return value >= BigInt(Number.MIN_SAFE_INTEGER) && value <= BigInt(Number.MAX_SAFE_INTEGER);
}

/**
 * Formats a date as the Go clients do (`2006-01-02 15:04:05.123+00:00`), so that each client can
 * read the other's dates.
 */
function isoText(date: Date): string {
  if (Number.isNaN(date.getTime())) throw new ClientError('misuse', 'an invalid date');
  return date.toISOString().replace('T', ' ').replace('Z', '+00:00');
}
