import t from 'tap';
import { stallLimitMs } from '../../src/storage/disk/stall-monitor.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, entry, storeOn } from './store-support.ts';

const directory = '/data';

/**
 * Creates a store with a virtual clock. Its disk completes a durable write only when the test calls
 * `release`.
 */
async function stalling() {
  const clock = new VirtualClock();
  const nudges: number[] = [];
  const disk = Object.assign(new MemoryDisk([directory]), {
    nudge: () => void nudges.push(clock.now()),
  });
  const store = storeOn(disk, directory, { clock, spareSegments: 1 });
  await store.load();
  await store.persist(append(entry(1, 1, 100)));
  let release = (): void => {};
  disk.beforeDurableWrite = () => new Promise((resolve) => (release = resolve));
  const passes = async (ms: number): Promise<void> => {
    const until = clock.now() + ms;
    while (clock.runNext(until)) await new Promise(setImmediate);
    await new Promise(setImmediate);
  };
  return { store, clock, nudges, passes, release: () => release() };
}

/** Tracks the state of a write: `waits`, `stored`, or its error message. */
function outcomeOf(write: Promise<void>): { is: string } {
  const outcome = { is: 'waits' };
  write.then(
    () => (outcome.is = 'stored'),
    (error: Error) => (outcome.is = error.message),
  );
  return outcome;
}

t.test('a write that takes longer than the limit is a failure of the disk', async (t) => {
  const { store, nudges, passes } = await stalling();
  await passes(10_000);
  t.equal(nudges.length, 0, 'without a write the disk is not nudged');

  const [first, second] = [2, 3].map((index) =>
    outcomeOf(store.persist(append(entry(index, 1, 100)))),
  );
  await passes(stallLimitMs - 1000);
  t.same([first?.is, second?.is], ['waits', 'waits'], 'both wait until the limit');
  t.ok(nudges.length > 50, 'the disk is nudged each second');
  await passes(3000);
  const message = `/data/open-1: a write has not completed for ${stallLimitMs / 1000} s. The disk has stalled: check the kernel log`;
  t.equal(first?.is, message);
  t.equal(second?.is, message, 'the write that waits for the first one fails, too');
  await t.rejects(store.persist(append(entry(2, 1, 100))), { code: 'DQL_DISK_STALLED' });
});

t.test('several slow writes are no failure, if each stays below the limit', async (t) => {
  const { store, passes, release } = await stalling();
  for (let index = 2; index < 6; index++) {
    const write = outcomeOf(store.persist(append(entry(index, 1, 100))));
    await passes(stallLimitMs - 2000);
    t.equal(write.is, 'waits');
    release();
    await passes(0);
    t.equal(write.is, 'stored');
  }
});

t.test('a write may take longer than the limit when the process is suspended', async (t) => {
  const { store, clock, passes, release } = await stalling();
  const write = outcomeOf(store.persist(append(entry(2, 1, 100))));
  // Simulate a suspended process by making every timer fire 1000 times later than requested. As
  // after a real suspension, each timer fires only once, however much time has passed.
  const late = clock.after.bind(clock);
  clock.after = (delayMs, run) => late(delayMs * 1000, run);
  await passes(10 * stallLimitMs);
  t.equal(write.is, 'waits');
  release();
  await passes(0);
  t.equal(write.is, 'stored');
});

t.test('a closed store leaves no timer', async (t) => {
  const { clock, store } = await stalling();
  await store.close();
  t.notOk(clock.runNext(10_000));
});
