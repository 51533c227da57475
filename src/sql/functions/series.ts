import type { TableFunction } from './table-functions.ts';

const defaultStop = 0xffff_ffffn;

/** `generate_series(start, stop, step)`: https://www.sqlite.org/series.html */
export const generateSeries: TableFunction = {
  name: 'generate_series',
  column: 'value',
  parameters: ['start', 'stop', 'step'],
  required: 1,
  argument: (call, index) => (call.isNull(index) ? null : call.integer(index)),
  scan([start, stop = defaultStop, given = 1n]) {
    if (typeof start !== 'bigint' || typeof stop !== 'bigint' || typeof given !== 'bigint') {
      return { rows: [].values(), hidden: [] };
    }
    const step = given || 1n;
    return { rows: series(start, stop, step), hidden: [start, stop, step] };
  },
};

function* series(start: bigint, stop: bigint, step: bigint): Iterator<bigint> {
  for (let value = start; step > 0n ? value <= stop : value >= stop; value += step) yield value;
}
