import type { ResponseOf } from '../protocol/responses.ts';
import type { Value } from '../protocol/values.ts';
import type { RowBatch } from './first-rows.ts';

const dateTypes = ['DATE', 'DATETIME', 'TIMESTAMP'];

/**
 * Converts values to the wire types that C dqlite would send for their declared column types.
 * Unlike C dqlite, this preserves NULL.
 */
export function withDeclaredTypes({
  columns,
  done,
  rows,
}: ResponseOf<'describedRows'>['batch']): RowBatch {
  const types = columns.map(({ declaredType }) => declaredType.toUpperCase());
  return {
    columns: columns.map(({ name }) => name),
    rows: rows.map((row) => row.map((value, i) => asDeclared(value, types[i] ?? ''))),
    done,
  };
}

/**
 * Gives a value the date or boolean wire type that its column's declared type calls for, if any.
 * @param declaredType the column's declared type, in upper case
 */
export function asDeclared(value: Value, declaredType: string): Value {
  if (value.type === 'integer' && declaredType === 'BOOLEAN') return { ...value, type: 'boolean' };
  if (!dateTypes.includes(declaredType)) return value;
  if (value.type === 'integer') return { ...value, type: 'unixTime' };
  return value.type === 'text' && value.value !== '' ? { ...value, type: 'iso8601' } : value;
}

/**
 * Converts a value to a boolean or Date. Returns undefined if it is neither a boolean nor a valid
 * date.
 */
export function declaredValueOf(value: Value): Date | boolean | undefined {
  if (value.type === 'boolean') return value.value !== 0n;
  if (value.type === 'unixTime') return valid(new Date(Number(value.value) * 1000));
  return value.type === 'iso8601' ? dateOf(value.value) : undefined;
}

const isoDate = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)?(Z|[+-]\d\d:\d\d)?)?$/;

/** Parses a timestamp. As in SQLite, one without a time zone is in UTC. */
function dateOf(text: string): Date | undefined {
  const [, day, time = '00:00', zone = 'Z'] = isoDate.exec(text) ?? [];
  return day === undefined ? undefined : valid(new Date(`${day}T${time}${zone}`));
}

function valid(date: Date): Date | undefined {
  return Number.isNaN(date.getTime()) ? undefined : date;
}
