import { firstZero } from '../../../src/protocol/kinds.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { declaredValueOf } from './declared-types.ts';
import { ClientError } from './errors.ts';
import type { ColumnValue, Parameter, Reading, Result } from './values.ts';

/** Converts a parameter for the protocol. @throws ClientError `misuse` when a statement cannot have this parameter */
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
    `a value of type ${typeof parameter} cannot be a parameter: give null, a boolean, a number, a bigint, a string, a Date or a Uint8Array`,
  );
}

/**
 * Converts a value of the protocol. A server that does not know `openFlag.plainValues` converts values to the declared type of
 * the column: it sends NULL in a BOOLEAN column as 0, and NULL in a DATE column as an empty text.
 */
export function fromWire(value: Value, { declaredTypes, integers }: Reading): ColumnValue {
  // The type `ColumnValue` has no Date and no boolean, because programs without this option would have to check for them.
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

/** Converts the answer of a server into a `Result`. */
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

/** Refuses a text with a NUL character, because the protocol ends a text there. @throws ClientError `misuse` */
export function refuseNul(text: string | Uint8Array): void {
  const isWhole = typeof text === 'string' ? !text.includes('\0') : firstZero(text) < 0;
  if (isWhole) return;
  throw new ClientError(
    'misuse',
    'a text with a NUL character cannot be sent: send it as a Buffer, and write CAST(? AS TEXT) to store a text',
  );
}

function integer(value: bigint): Value {
  if (BigInt.asIntN(64, value) === value) return { type: 'integer', value };
  throw new ClientError('misuse', `${value} does not fit into 64 bits`);
}

function isSafe(value: bigint): boolean {
  return value >= BigInt(Number.MIN_SAFE_INTEGER) && value <= BigInt(Number.MAX_SAFE_INTEGER);
}

/** The format of the Go clients, so that each client can read the dates of the other: `2006-01-02 15:04:05.123+00:00`. */
function isoText(date: Date): string {
  if (Number.isNaN(date.getTime())) throw new ClientError('misuse', 'an invalid date');
  return date.toISOString().replace('T', ' ').replace('Z', '+00:00');
}
