import t from 'tap';
import { maxGrowthFactor } from '../../src/storage/log/segment-writer.ts';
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
    const fitting = Math.floor((maxGrowthFactor * 64 * 1024) / 80_000);
    const sizes = [8, ...Array(fitting + 3).fill(80_000), 8, 8];
    for (const [at, size] of sizes.entries()) await store.persist(append(entry(at + 1, 1, size)));
    await store.close();
    const names = (await disk.list(directory)).filter((name) => /^\d+-\d+$/.test(name)).sort();
    const counts = names.map((name) => name.split('-')).map(([first, last]) => last - first + 1);
    t.strictSame(counts, [1 + fitting, 3, 2]);
    const loaded = await storeOn(disk, directory).load();
    t.strictSame(
      loaded.entries.map(({ data }) => data.length),
      sizes,
    );
  },
);
