// Plan: both-nodes

import t from 'tap';
import { system } from '../../../src/runtime/native/system.ts';
import { collectWhenIdle } from '../../../src/runtime/process/memory-policy/collector.ts';
import { coarseClock } from '../../../src/runtime/process/node-clock.ts';

/** Replaces a method. `t.capture` would record a stack trace for each of thousands of calls. */
function stub(t, object, name, fake) {
  const original = object[name];
  object[name] = fake;
  t.teardown(() => {
    object[name] = original;
  });
}

/**
 * Simulates a thread through consecutive five-second intervals, each given as the event loop's
 * active time and the CPU time. Returns the indexes of the intervals that end with a collection.
 */
function collectionsIn(t, intervals, { knowsCpuTime = true, versionAt, growth = 0 } = {}) {
  const loop = { active: 0, idle: 0 };
  let ranMs = 1;
  let check = () => {};
  // The real function cannot do the subtraction: it returns zeros until the event loop has started.
  stub(t, performance, 'eventLoopUtilization', (now = loop, since = { active: 0, idle: 0 }) => ({
    active: now.active - since.active,
    idle: now.idle - since.idle,
  }));
  stub(t, system, 'openThreadTimes', () =>
    knowsCpuTime ? { read: () => ({ ranMs }), close() {} } : undefined,
  );
  stub(t, coarseClock, 'after', (_, run) => {
    check = run;
  });
  const collections = [];
  let index = 0;
  collectWhenIdle(
    {
      before: () => collections.push(index),
      version: versionAt && (() => versionAt(index)),
    },
    () => index * growth,
  );
  for (const [activeMs, cpuMs] of intervals) {
    loop.active += activeMs;
    loop.idle += 5000 - activeMs;
    ranMs += cpuMs;
    check();
    index++;
  }
  return collections;
}

const busy = [1000, 1000];
const idle = [1, 1];
const preempted = [1000, 1];

t.test('a thread collects when it becomes idle, and once more half a minute later', async (t) => {
  t.strictSame(collectionsIn(t, [idle, busy, busy, ...Array(30).fill(idle)]), [3, 9]);
});

t.test('a thread that only waits for a CPU is idle', async (t) => {
  t.strictSame(collectionsIn(t, [busy, ...Array(30).fill(preempted)]), [1, 7]);
});

t.test(
  'the work of heartbeats never adds up to a collection, and one write causes one',
  async (t) => {
    const hour = Array(720).fill([30, 30]);
    t.strictSame(collectionsIn(t, hour, { versionAt: () => 1 }), []);
    t.equal(collectionsIn(t, hour, { versionAt: (index) => index > 100 }).length, 1);
  },
);

t.test('but their garbage does not pile up', async (t) => {
  const { length } = collectionsIn(t, Array(720).fill(idle), {
    versionAt: () => 1,
    growth: 10_000,
  });
  t.ok(length >= 3 && length <= 30, `${length} collections in an hour`);
});

t.test('without CPU times, the event loop decides whether a thread is idle', async (t) => {
  t.strictSame(collectionsIn(t, [busy, preempted, idle], { knowsCpuTime: false }), [2]);
});

t.test(
  'a trickle of requests does not keep a thread from collecting, but a load does',
  async (t) => {
    const minute = (busyMs) => Array(12).fill([busyMs, busyMs]);
    t.strictSame(collectionsIn(t, [busy, busy, busy, ...minute(500)]), [3, 9]);
    t.strictSame(collectionsIn(t, minute(2000)), []);
  },
);
