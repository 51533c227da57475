import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { Expiry, maxExpiredPerRun } from '../../../src/changes/feed/expiry.ts';

/** Returns feeds with a segment of ten bytes for each of the times, and counts their use. */
function feedsWith(times: readonly (readonly number[])[]) {
  const work = { reads: 0, expired: [] };
  const logs = times.map((own) => {
    const segments = own.map((lastTimeMs) => ({ lastTimeMs, length: 10 }));
    return {
      get segments() {
        work.reads += segments.length;
        return segments;
      },
      // The time 0 marks an unfinished transaction.
      get oldest() {
        return segments[0]?.lastTimeMs === 0 ? undefined : segments[0];
      },
      expire(segment) {
        if (segments.shift() !== segment) throw new Error('a segment expires out of order');
        work.expired.push(segment.lastTimeMs);
      },
    };
  });
  return { logs, work };
}

function expiryOf(logs, maxBytes = 2 ** 30) {
  const expiry = new Expiry({ keepMs: 100, maxBytes });
  for (const log of logs) expiry.update(log);
  return expiry;
}

function expiredOf(times, maxBytes, nowMs) {
  const { logs, work } = feedsWith(times);
  expiryOf(logs, maxBytes).run(nowMs);
  return work.expired;
}

t.test('old segments go, and then the oldest of all feeds until the rest fits', async (t) => {
  const times = [
    [1, 4, 7],
    [2, 3, 9],
  ];
  t.same(expiredOf(times, 60, 101), []);
  t.same(expiredOf(times, 60, 104), [1, 2, 3]);
  t.same(expiredOf(times, 20, 102), [1, 2, 3, 4]);
  t.same(expiredOf([[5, 1], [3]], 10, 0), [3, 5], 'even if the clock was set back');
  t.same(expiredOf([[1, 0, 2]], 0, 500), [1], 'but not an unfinished transaction');
});

t.test('a run visits only the feeds that are due, and a bounded number of them', async (t) => {
  const { logs, work } = feedsWith(Array.from({ length: 3000 }, (_, i) => [i + 1]));
  const expiry = expiryOf(logs);
  work.reads = 0;
  t.same([expiry.run(101).size, work.reads], [0, 0]);
  t.same([expiry.run(103).size, work.expired], [2, [1, 2]]);
  t.equal(expiry.run(10_000).size, maxExpiredPerRun);
  while (expiry.run(10_000).size > 0);
  t.equal(work.expired.length, 3000);
});

t.test('a segment that has grown since its update is kept', async (t) => {
  const { logs, work } = feedsWith([[1], [2]]);
  const expiry = expiryOf(logs);
  logs[0].oldest.lastTimeMs = 150;
  expiry.run(200);
  t.same(work.expired, [2]);
});

t.test('segments expire in order of age while feeds are deleted', async (t) => {
  const random = seededRandom(1);
  const ascending = (a: number, b: number) => a - b;
  const times = Array.from({ length: 200 }, () =>
    [random.int(1, 999), random.int(1, 999)].sort(ascending),
  );
  const { logs, work } = feedsWith(times);
  const expiry = expiryOf(logs, 1000);
  for (const log of logs.filter((_, at) => at % 3 === 0)) expiry.delete(log);
  expiry.run(0);
  const kept = times.filter((_, at) => at % 3 !== 0).flat();
  t.same(work.expired, kept.sort(ascending).slice(0, -100));
});
