import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { minSettledBytes, settledShare } from '../../src/storage/snapshot/snapshot-policy.ts';
import { until } from '../support/until.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, content, entry, metaAt, steppingClock, storeOn, vote } from './store-support.ts';

const directory = '/data';
const mib = 1024 ** 2;

t.test(
  'a quiet leader gives up the log that it kept for a follower that has caught up',
  async (t) => {
    const disk = new MemoryDisk([directory]);
    const stepping = steppingClock();
    const timers = new Set<() => void>();
    const after = (delayMs: number, run: () => void) => {
      if (delayMs < 1000) return stepping.after(delayMs, run);
      timers.add(run);
      return { cancel: () => void timers.delete(run) };
    };
    const last = Math.ceil(settledShare.directory * (minSettledBytes / mib)) + 1;
    const snapshot = { meta: metaAt(last, 1), data: content(Buffer.alloc(minSettledBytes), mib) };
    const saves: Promise<unknown>[] = [];
    const store = storeOn(disk, directory, {
      clock: { ...stepping, after },
      segmentBytes: 8 * mib,
      onOversized: () => void saves.push(store.writeSnapshot(snapshot)),
    });
    await store.load();
    await store.persist(vote(1));
    for (let index = 1; index <= last; index++) await store.persist(append(entry(index, 1, mib)));
    await store.writeSnapshot({ ...snapshot, neededFrom: 1 });
    const keepsStart = async () => (await disk.list(directory)).some((name) => /^0+1-/.test(name));
    t.ok(await keepsStart(), 'the follower can still catch up');
    await until(async () => {
      for (const run of [...timers]) if (timers.delete(run)) run();
      await nextTurn();
      await Promise.all(saves);
      return !(await keepsStart());
    }, 'the start of the log is removed');
    await store.close();
  },
);
