import t from 'tap';
import { MainThreadWatchdog } from '../../../src/cluster/raft-thread/main-thread-watchdog.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

/**
 * Creates a watchdog with a one-second limit, for a simulated main thread. The thread responds to
 * the watchdog if `responses` is true, and uses `per100Ms` milliseconds of CPU time in every 100 ms.
 * The server is the leader from `leadsFromMs` on. With a `heap`, it responds once.
 */
function watched(responses: boolean, per100Ms: number, sleeps = false, leadsFromMs = 0, heap = 0) {
  const clock = new VirtualClock();
  const seen = { hangs: 0, asked: 0 };
  const watch = new MainThreadWatchdog({
    clock,
    tickClock: clock,
    limitMs: 1000,
    leads: () => clock.now() >= leadsFromMs,
    ask: (responded) => {
      seen.asked++;
      if (responses || (heap > 0 && seen.asked === 1)) responded(heap);
    },
    activity: () => ({ processorMs: (clock.now() / 100) * per100Ms, sleeps }),
    hangs: () => seen.hangs++,
  });
  const until = (ms: number) => {
    while (clock.runNext(ms));
    return seen;
  };
  return { watch, until };
}

t.test('a main thread that responds does not hang', (t) => {
  const { until, watch } = watched(true, 100);
  t.equal(until(60_000).hangs, 0);
  t.ok(until(60_000).asked > 50);
  watch.close();
  t.end();
});

t.test('it is asked when its server begins to lead', (t) => {
  t.equal(watched(true, 0, true, 5000).until(60_000).hangs, 0);
  t.equal(watched(false, 100, false, 5000).until(5900).hangs, 0);
  t.equal(watched(false, 100, false, 5000).until(6300).hangs, 1);
  t.end();
});

t.test('one that runs or sleeps without a response hangs', (t) => {
  t.equal(watched(false, 100).until(1900).hangs, 0);
  t.equal(watched(false, 100).until(2100).hangs, 1);
  t.equal(watched(false, 0, true).until(4000).hangs, 0, 'it may wait for another thread');
  t.equal(watched(false, 0, true).until(6000).hangs, 1);
  t.end();
});

t.test('one that gets no processor time does not', (t) => {
  t.equal(watched(false, 0).until(60_000).hangs, 0);
  t.equal(watched(false, 1).until(60_000).hangs, 0);
  t.end();
});

t.test('one with a large heap may pause for a garbage collection', (t) => {
  const { until } = watched(false, 100, false, 0, 1024 ** 3);
  t.equal(until(15_000).hangs, 0);
  t.equal(until(30_000).hangs, 1);
  t.equal(watched(false, 100, false, 0, 1024 ** 2).until(3100).hangs, 1, 'a small heap may not');
  t.end();
});
