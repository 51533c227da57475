import type { TableFunction } from './table-functions.ts';

const defaultStop = 0xffff_ffffn;
const integers = { min: -(2n ** 63n), max: 2n ** 63n - 1n } as const;

/** `generate_series(start, stop, step)`: https://www.sqlite.org/series.html */
export const generateSeries: TableFunction = {
  name: 'generate_series',
  column: 'value',
  parameters: ['start', 'stop', 'step'],
  required: 1,
  isRange: true,
  argument: (call, index) => (call.isNull(index) ? null : call.integer(index)),
  scan(args, _call, { min, max, order }) {
    // Without a step, a condition on the value takes the place of an omitted argument.
    const isOpen = args[2] === undefined;
    const [
      start = isOpen ? integers.min : 0n,
      stop = isOpen && max !== undefined ? integers.max : defaultStop,
      given = 1n,
    ] = args;
    if (typeof start !== 'bigint' || typeof stop !== 'bigint' || typeof given !== 'bigint') {
      return { rows: [].values(), hidden: [] };
    }
    const step = given || 1n;
    const ascends = step > 0n;
    const [near = start, far = stop] = ascends ? [min, max] : [max, min];
    // The next three values count steps from the start.
    const first = -floorOfQuotient(start - near, step);
    const [toStop, toFar] = [
      floorOfQuotient(stop - start, step),
      floorOfQuotient(far - start, step),
    ];
    const from = start + step * (first > 0n ? first : 0n);
    const to = start + step * smaller(toFar, toStop);
    const isReversed = order === (ascends ? 'descending' : 'ascending');
    return {
      rows: isReversed ? series(to, from, -step) : series(from, to, step),
      hidden: [start, stop, step],
      rowidOf: (value) => ((value as bigint) - start) / step + 1n,
    };
  },
};

function smaller(one: bigint, other: bigint): bigint {
  if (one < other) return one;
  return other;
}

function floorOfQuotient(dividend: bigint, divisor: bigint): bigint {
  const isRoundedUp = dividend % divisor !== 0n && dividend < 0n !== divisor < 0n;
  return dividend / divisor - (isRoundedUp ? 1n : 0n);
}

function* series(start: bigint, stop: bigint, step: bigint): Iterator<bigint> {
  for (let value = start; step > 0n ? value <= stop : value >= stop; value += step) yield value;
}
