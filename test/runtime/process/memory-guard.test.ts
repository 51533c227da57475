// Plan: both-nodes

import t from 'tap';
import { MemoryQueue, memoryWaitMs } from '../../../src/gateway/waiting/memory-queue.ts';
import { guardIntervalMs, MemoryGuard } from '../../../src/runtime/process/memory-guard.ts';
import { markForGrowth } from '../../../src/runtime/process/shared-headroom.ts';
import { TestClock } from '../../cluster/peers/peer-world.ts';

t.test('near the limit requests slow down, then stop and fail, and then continue', async (t) => {
  const clock = new TestClock();
  const queue = new MemoryQueue(clock);
  const outcomes: string[] = [];
  let resident = 50;
  let reclaims = 0;
  let awaitedReclaims = 0;
  let hasDemand = false;
  const guard = new MemoryGuard({
    clock,
    queue,
    limitBytes: 100,
    residentBytes: () => resident,
    reclaim: async (isAwaited) => {
      reclaims++;
      if (isAwaited) awaitedReclaims++;
    },
    hasDemand: () => hasDemand,
    onThrottle: () => {},
  });
  t.teardown(() => guard.stop());
  const wait = (name: string) =>
    queue.wait({
      resume: () => outcomes.push(name),
      fail: ({ code }) => outcomes.push(`${name}: ${code}`),
    });
  const runAt = async (bytes: number, ms = guardIntervalMs) => {
    resident = bytes;
    await clock.advance(ms);
    return outcomes.splice(0);
  };

  await runAt(50);
  t.same([reclaims, queue.isHolding], [0, false]);
  await runAt(75);
  t.same([reclaims, queue.isHolding], [1, false]);
  await runAt(85);
  t.ok(queue.isHolding);
  wait('gone').cancel();
  for (const name of ['a', 'b']) wait(name);
  t.same(await runAt(85), ['a']);
  t.notOk(guard.isExhausted, 'brief throttling is not reported');
  t.same(await runAt(95, memoryWaitMs), ['b: memoryLimit']);
  t.ok(guard.isExhausted);
  for (const name of ['c', 'd']) wait(name);
  t.same(await runAt(60), ['c', 'd']);
  t.notOk(queue.isHolding);
  t.notOk(guard.isExhausted);

  reclaims = 0;
  await runAt(50, 2000);
  hasDemand = true;
  await runAt(50);
  t.equal(reclaims, 1, 'a statement that waits for memory has it reclaimed below the mark');
  t.equal(awaitedReclaims, 1, 'and no earlier reclaim was for a statement');
});

t.test('only small steps of a small heap may pass the throttle mark', async (t) => {
  const markFor = (stepMib: number, heapMib: number) => markForGrowth(stepMib << 20, heapMib << 20);
  t.same([markFor(1, 20), markFor(15, 32), markFor(1, 100)], [0.88, 0.8, 0.8]);
});
