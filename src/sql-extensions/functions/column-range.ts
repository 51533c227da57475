import { storageClass } from '../../sql/engine.ts';
import type { Call } from './call.ts';

/** An inclusive range outside of which no integer satisfies a query's conditions on a column. */
export interface ColumnRange {
  /** A limit is undefined if no condition bounds that side. */
  readonly min: bigint | undefined;
  readonly max: bigint | undefined;
}

/** The sides from which a condition bounds the column, as bits. */
export const side = { lower: 1, upper: 2, bitCount: 2 } as const;

/** The sides for SQLITE_INDEX_CONSTRAINT_EQ, GT, LE, LT, GE and IS. */
export const sidesByOperator: Readonly<Record<number, number>> = {
  2: side.lower | side.upper,
  4: side.lower,
  8: side.upper,
  16: side.upper,
  32: side.lower,
  72: side.lower | side.upper,
};

/** Beyond every integer of SQLite. */
const infinity = 2 ** 64;

/**
 * Intersects the bounds that are passed in a call's arguments from `first` on.
 * @param sides the `side` bits of each bound, starting with the lowest
 */
export function rangeOf(call: Call, first: number, sides: number): ColumnRange {
  let min: bigint | undefined;
  let max: bigint | undefined;
  for (let i = first, rest = sides; i < call.count; i++, rest >>= side.bitCount) {
    if (call.isNull(i)) return { min: 1n, max: 0n };
    const bound = boundAt(call, i);
    if (rest & side.lower && (min === undefined || bound > min)) min = bound;
    if (rest & side.upper && (max === undefined || bound < max)) max = bound;
  }
  return { min, max };
}

function boundAt(call: Call, index: number): bigint {
  const type = call.type(index);
  if (type === storageClass.integer) return call.integer(index);
  // The column has no affinity, so text and blobs sort after every number.
  const value = type === storageClass.float ? call.float(index) : infinity;
  return BigInt(Math.floor(Math.max(-infinity, Math.min(value, infinity))));
}
