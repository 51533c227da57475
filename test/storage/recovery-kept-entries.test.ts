import t from 'tap';
import { released } from '../../src/raft/released-entry.ts';
import { KeptEntries } from '../../src/storage/recovery/kept-entries.ts';
import { sqlStateFormat } from '../../src/vfs/checkpoint/sql-state-format.ts';
import { change, part } from './recovery-files.ts';
import { entry } from './store-support.ts';

const location = { segment: { path: '/data/log' }, batchAt: 8, batchBytes: 5000, dataAt: 40 };
const small = (...indexes: number[]) => indexes.map((index) => entry(index, 1, 8));

/** Adds entries, and lists the older ones and the newest. A `-` marks an entry without payload. */
function after(kept: KeptEntries, ...entries): string {
  for (const one of entries) kept.add(one, location);
  const list = (some) => some.map(({ data, index }) => `${index}${data ? '' : '-'}`).join(' ');
  return `${list(kept.older)} | ${list(kept.entries)}`.trim();
}

t.test('without a limit, every payload stays in memory', async (t) => {
  t.equal(after(new KeptEntries(), ...small(1), part(2), ...small(3)), '| 1 2 3');
});

t.test('a quarter over the limit, the oldest payloads are dropped down to the limit', async (t) => {
  const kept = new KeptEntries({ memoryBytes: 32, pagesStay: true });
  t.equal(after(kept, ...small(1, 2, 3, 4, 5)), '| 1 2 3 4 5');
  t.equal(after(kept, ...small(6)), '1- 2- | 3 4 5 6');
  t.equal(after(kept, ...small(7)), '1- 2- | 3 4 5 6 7');
  t.equal(after(kept, ...small(8)), '1- 2- 3- 4- | 5 6 7 8');
});

t.test('a configuration change keeps its payload whatever the limit', async (t) => {
  const kept = new KeptEntries({ memoryBytes: 0 });
  t.equal(after(kept, change(1, 'voter'), ...small(2)), '1 2- |');
  t.strictSame(kept.older[0], change(1, 'voter'));
});

t.test(
  'the pages of a part stay on disk, and the entries between parts fill the memory',
  async (t) => {
    const kept = new KeptEntries({ memoryBytes: 16, pagesStay: true });
    t.equal(after(kept, ...small(1), part(2), ...small(3, 4), part(5)), '1 2- 3 4- 5- |');
    t.match(kept.older[1], { stub: { rest: { batchAt: 8 } } });
    t.equal(after(kept, ...small(6, 7)), '1 2- 3 4- 5- | 6 7');
    kept.clear();
    t.equal(after(kept, ...small(8), part(9), ...small(10, 11)), '8 9- | 10 11', 'after a clear');
  },
);

t.test('an entry that is too large to keep leaves the room to a smaller one', async (t) => {
  const kept = new KeptEntries({ memoryBytes: 16, pagesStay: true });
  t.equal(after(kept, ...small(1), part(2), entry(3, 1, 16), part(4)), '1 2- 3- 4- |');
  t.equal(after(kept, ...small(5), part(6)), '1 2- 3- 4- 5 6- |');
});

t.test('a part whose pages cannot stay on disk is not kept between the others', async (t) => {
  const kept = new KeptEntries({ pagesStay: true });
  t.equal(after(kept, part(1, 257), part(2)), '1- 2- |');
});

t.test('only a state machine that can read pages from the log gets their location', async (t) => {
  const stub = { head: Buffer.alloc(8), rest: location };
  for (const pagesStay of [true, false]) {
    const kept = new KeptEntries({ pagesStay });
    after(kept, ...small(1));
    kept.addWithoutData(released(part(2), sqlStateFormat, stub));
    kept.addWithoutData(change(3, 'voter'));
    t.equal(after(kept), pagesStay ? '1 2- 3 |' : '1- 2- 3 |');
    t.equal(kept.older[1].stub, pagesStay ? stub : undefined);
    t.strictSame(kept.older[2], change(3, 'voter'));
  }
});
