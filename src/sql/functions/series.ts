import type { SqlValue } from '../own-sql.ts';
import type { TableFunction } from './table-functions.ts';

const defaultStop = 0xffff_ffffn;
const largest = 2n ** 63n - 1n;

/** `generate_series(start, stop, step)`: https://www.sqlite.org/series.html */
export const generateSeries: TableFunction = {
  name: 'generate_series',
  column: 'value',
  parameters: ['start', 'stop', 'step'],
  required: 1,
  *rows([start = null, stop = defaultStop, step = 1n]) {
    if (start === null || stop === null || step === null) return;
    const [last, stride] = [integerOf(stop), integerOf(step) || 1n];
    for (let value = integerOf(start); stride > 0n ? value <= last : value >= last; value += stride)
      yield value;
  },
};

/** As CAST(value AS INTEGER). */
function integerOf(value: Exclude<SqlValue, null>): bigint {
  if (typeof value === 'bigint') return value;
  const number =
    typeof value === 'number' ? value : Number.parseInt(Buffer.from(value).toString(), 10) || 0;
  if (Math.abs(number) >= Number(largest)) return number > 0 ? largest : -largest - 1n;
  return BigInt(Math.trunc(number));
}
