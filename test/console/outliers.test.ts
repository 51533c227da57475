import t from 'tap';
import { scaleOf } from '../../packages/console/src/outliers.ts';

const steady = (count: number, value: number): number[] => Array(count).fill(value);

t.test('one outlier is left off the scale, however short the history', (t) => {
  for (const count of [2, 60, 1800]) {
    const lines = [steady(count, 1), steady(count, 10).with(1, 5000)];
    t.strictSame(scaleOf(lines, true), { top: 11, peak: { value: 5000, at: 1 } });
    t.strictSame(scaleOf(lines, false), { top: 5500 });
  }
  t.end();
});

t.test('a lasting rise, a modest spike and a lone value stay on the scale', (t) => {
  t.strictSame(scaleOf([[...steady(90, 10), ...steady(10, 5000)]], true), { top: 5500 });
  t.strictSame(scaleOf([[...steady(90, 10), 20]], true), { top: 22 });
  t.strictSame(scaleOf([[undefined, 5000, undefined]], true), { top: 5500 });
  t.strictSame(scaleOf([[]], true), { top: 1 });
  t.end();
});
