import t from 'tap';
import { expire, maxExpiredPerRun } from '../../../src/changes/feed/expiry.ts';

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
      isReceiving: ({ lastTimeMs }) => lastTimeMs === 0,
      expire(segment) {
        if (segments.shift() !== segment) throw new Error('a segment expires out of order');
        work.expired.push(segment.lastTimeMs);
      },
    };
  });
  return { logs, work };
}

function expiredOf(times, maxBytes, nowMs) {
  const { logs, work } = feedsWith(times);
  expire(logs, { keepMs: 100, maxBytes }, nowMs);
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

t.test('a backlog costs each run one pass, and a bounded number of removals', async (t) => {
  const times = Array.from({ length: 3000 }, () => [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  const { logs, work } = feedsWith(times);
  const run = () => expire(logs, { keepMs: 100, maxBytes: 2 ** 30 }, 1000);
  run();
  t.same([work.reads, work.expired.length], [2 * 30_000, maxExpiredPerRun]);
  for (let left = 30_000 - maxExpiredPerRun; left > 0; left -= maxExpiredPerRun) run();
  t.equal(work.expired.length, 30_000);
});
