import t from 'tap';
import { batchBytesLimit } from '../../src/storage/log/segment-writer.ts';
import { WriteQueue } from '../../src/storage/log/write-queue.ts';
import { append, entry, persist } from './store-support.ts';
import { broken, full, turn } from './traced-disk.ts';

const outcomes = async (...jobs: Promise<unknown>[]) =>
  (await Promise.allSettled(jobs)).map(({ reason }) => reason ?? 'done');

t.test('waiting writes that only append join the one before, up to a batch', async (t) => {
  const half = { append: [{ data: { length: batchBytesLimit / 2 - 16 } }] };
  for (const [waiting, groups] of [
    [[{}, {}, {}], '1 234'],
    [[{ vote: {} }, {}, { vote: {} }, {}], '1 23 45'],
    [[{}, { snapshot: {} }], '1 2 3'],
    [[{}, { truncateFrom: 1 }], '1 2 3'],
    [[{}, {}, 'step', 'step', {}], '1 23 step step 6'],
    [[half, half, {}], '1 23 4'],
  ]) {
    const done = [];
    const queue = new WriteQueue(async (write, entries) => {
      t.equal(write.append[0], entries[0]);
      await turn();
      done.push(entries.map(({ index }) => index).join(''));
    });
    const jobs = [{}, ...waiting].map((job, at) => {
      if (job === 'step') return queue.between(async () => void done.push(job));
      const own = { ...entry(at + 1, 1, 8), ...job.append?.[0] };
      return queue.persist(persist({ ...job, append: [own] }));
    });
    await Promise.all(jobs);
    t.equal(done.join(' '), groups);
    await t.resolves(
      turn().then(() => queue.between(async () => {})),
      'an idle queue starts again',
    );
  }
});

t.test('a failed write fails the waiting and the later jobs with the same error', async (t) => {
  let count = 0;
  const queue = new WriteQueue(async () => {
    if (++count === 1) throw broken;
  });
  t.same(await outcomes(queue.persist(append()), queue.persist(append())), [broken, broken]);
  queue.fail(full);
  queue.refuseLater(full);
  t.same([await outcomes(queue.persist(append())), count], [[broken], 1]);
});

t.test('a write that never completes can be failed from outside', async (t) => {
  const queue = new WriteQueue(() => new Promise(() => {}));
  const stuck = outcomes(queue.persist(append()), queue.between(turn));
  queue.fail(broken);
  t.same(await Promise.race([stuck, turn()]), [broken, broken]);
});

t.test('a queue can fail before its first job', async (t) => {
  const queue = new WriteQueue(turn);
  queue.fail(broken);
  await t.rejects(queue.persist(append()), broken);
});

t.test('refusing later jobs lets the earlier ones finish', async (t) => {
  const queue = new WriteQueue(turn);
  const earlier = [queue.persist(append()), queue.between(turn)];
  queue.refuseLater(broken);
  t.same(await outcomes(...earlier, queue.persist(append())), ['done', 'done', broken]);
});

t.test('a failure outside the queue stops it, unless it is harmless or a full disk', async (t) => {
  for (const [error, isHarmless, later] of [
    [broken, undefined, broken],
    [broken, () => true, 'done'],
    [full, undefined, 'done'],
  ]) {
    const queue = new WriteQueue(turn);
    t.equal(await queue.watch(Promise.resolve(7)), 7);
    await t.rejects(queue.watch(Promise.reject(error), isHarmless), error);
    t.same(await outcomes(queue.persist(append())), [later]);
  }
});
