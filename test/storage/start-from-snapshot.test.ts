import t from 'tap';
import { maxGrowthFactor } from '../../src/storage/log/segment-writer.ts';
import { maxBytesBefore } from '../../src/storage/recovery/needed-segments.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, content, entry, metaAt, storeOn, vote } from './store-support.ts';

const entryBytes = maxBytesBefore / 16;
const options = { segmentBytes: maxBytesBefore / maxGrowthFactor, trailingBytes: 128 * entryBytes };

t.test('a start from a snapshot reads a bounded part of the log before it', async (t) => {
  const disk = new MemoryDisk(['/data']);
  const first = storeOn(disk, '/data', options);
  await first.load();
  await first.persist(vote(1, 1n));
  // A segment grows to hold 15 entries, so 60 entries fill four segments.
  for (let index = 1; index <= 60; index++)
    await first.persist(append(entry(index, 1, entryBytes)));
  await first.writeSnapshot({ meta: metaAt(58, 1), data: content(Buffer.alloc(100)) });
  await first.close();
  const opened = t.capture(disk, 'openForReading', disk.openForReading);

  const store = storeOn(disk, '/data', options);
  const { entries } = await store.load();
  t.strictSame([entries[0].index, entries.at(-1).index], [31, 60]);
  t.notOk(opened().some(({ args }) => args[0].includes('0000000000000001-')));
  t.equal((await store.readEntries(1, 1))[0].index, 1, 'the archive can still read the rest');
  await store.close();
});
