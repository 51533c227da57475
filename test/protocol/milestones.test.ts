import t from 'tap';
import { isOutdated } from '../../src/protocol/milestones.ts';

const lineage = [
  { starts: 4, run: 44, index: 50 },
  { starts: 5, run: 55, index: 100 },
  { starts: 6, run: 66, index: 200 },
];
const lacks = (starts, run, index, own = lineage) =>
  isOutdated(own, { address: 'any', starts, run, index });

t.test('a directory is outdated if it lacks a start, or entries from one', async (t) => {
  t.same([lacks(5, 55, 200), lacks(5, 55, 201)], [false, true]);
  t.same([lacks(6, 66, 900), lacks(7, 77, 0)], [false, true]);
  t.ok(lacks(5, 99, 0), 'a copy cannot catch up by restarting');
  t.same([lacks(2, 22, 50), lacks(2, 22, 51)], [false, true], 'before the recorded starts');
});

t.test('a lineage that begins anew covers every earlier start', async (t) => {
  const anew = [{ starts: 8, run: 88 }];
  t.same([lacks(7, 77, 900, anew), lacks(8, 99, 0, anew)], [false, true]);
});

t.test('of a milestone from 0.6.0, only the number of starts counts', async (t) => {
  t.same([lacks(5, undefined, 900), lacks(7, undefined, 0)], [false, true]);
  t.notOk(isOutdated(undefined, { address: 'any', starts: 1, run: 1, index: 1 }));
});
