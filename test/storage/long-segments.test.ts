import t from 'tap';
import { MemoryDisk } from './memory-disk.ts';
import { append, entry, storeOn, vote } from './store-support.ts';

const directory = '/data';

t.test(
  'a segment becomes longer for large batches, and small ones continue in the next segment',
  async (t) => {
    const disk = new MemoryDisk([directory]);
    const store = storeOn(disk, directory, { segmentBytes: 64 * 1024 });
    await store.load();
    await store.persist(vote(1));
    const sizes = [8, ...Array.from({ length: 9 }, () => 80_000), 8, 8];
    for (const [at, size] of sizes.entries()) await store.persist(append(entry(at + 1, 1, size)));
    await store.close();
    const names = ['0000000000000001-0000000000000007', '0000000000000008-0000000000000010'];
    t.match((await disk.list(directory)).toSorted(), [
      ...names,
      '0000000000000011-0000000000000012',
    ]);
    const loaded = await storeOn(disk, directory).load();
    t.strictSame(
      loaded.entries.map(({ data }) => data.length),
      sizes,
    );
  },
);
