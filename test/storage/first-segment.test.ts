import t from 'tap';
import { until } from '../support/until.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, entry, storeOn, vote } from './store-support.ts';

const directory = '/data';

t.test('a server that has a log makes space for its next entry at once', async (t) => {
  const disk = new MemoryDisk([directory]);
  const open = async (): Promise<readonly string[]> =>
    (await disk.list(directory)).filter((name) => name.startsWith('open-'));
  const first = storeOn(disk, directory, { expectsEntries: true });
  await first.load();
  await first.persist(vote(1));
  await first.persist(append(entry(1, 1, 64)));
  await first.close();
  t.same(await open(), []);

  const store = storeOn(disk, directory, { expectsEntries: true });
  await store.load();
  // Load a second time, as Raft does if it cannot read the snapshot.
  t.equal((await store.load()).entries.length, 1);
  await until(async () => (await open()).length === 1, 'there is an open segment');
  await store.persist(append(entry(2, 1, 64)));
  await store.close();
  t.equal((await storeOn(disk, directory).load()).entries.length, 2);
});
