import type { TableFunction } from './table-functions.ts';

const defaultStop = 0xffff_ffffn;

/** `generate_series(start, stop, step)`: https://www.sqlite.org/series.html */
export const generateSeries: TableFunction = {
  name: 'generate_series',
  column: 'value',
  parameters: ['start', 'stop', 'step'],
  required: 1,
  endParameter: 1,
  argument: (call, index) => (call.isNull(index) ? null : call.integer(index)),
  scan([start, stop = defaultStop, given = 1n], _call, { min, max }) {
    if (typeof start !== 'bigint' || typeof stop !== 'bigint' || typeof given !== 'bigint') {
      return { rows: [].values(), hidden: [] };
    }
    const step = given || 1n;
    const ascends = step > 0n;
    const [gap, stride] = ascends ? [min - start, step] : [start - max, -step];
    const skipped = gap > 0n ? (gap + stride - 1n) / stride : 0n;
    const bound = ascends ? max : min;
    const last = (ascends ? bound < stop : bound > stop) ? bound : stop;
    const rows = series(start + skipped * step, last, step);
    return { rows, hidden: [start, stop, step], skipped };
  },
};

function* series(start: bigint, stop: bigint, step: bigint): Iterator<bigint> {
  for (let value = start; step > 0n ? value <= stop : value >= stop; value += step) yield value;
}
