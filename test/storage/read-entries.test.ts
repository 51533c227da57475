import t from 'tap';
import type { Index } from '../../src/base/ids.ts';
import { seededRandom } from '../../src/base/random.ts';
import { testSeed } from '../support/settings.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, entry, metaAt, storeOn, truncateFrom, vote } from './store-support.ts';

const directory = '/data';

t.test('entries are read again, also from the segment that is being written', async (t) => {
  const store = storeOn(new MemoryDisk([directory]), directory);
  await store.load();
  const random = seededRandom(testSeed + 4);
  const entries = Array.from({ length: 200 }, (_, at) => entry(at + 1, 1, 8 * random.int(1, 900)));
  for (let at = 0; at < entries.length; at += 5)
    await store.persist(append(...entries.slice(at, at + 5)));
  for (let from = 1; from <= entries.length; from += random.int(1, 7)) {
    const bytes = random.int(1, 20_000);
    const read = await store.readEntries(from as Index, bytes);
    t.same(read, entries.slice(from - 1, from - 1 + read.length), `from ${from}`);
    t.ok(read.length > 0);
  }
  await store.persist(append(entry(201, 1, 64)));
  t.same(await store.readEntries(201 as Index, 1), [entry(201, 1, 64)]);
  await store.close();
});

t.test('a truncated segment is read as it is now', async (t) => {
  const store = storeOn(new MemoryDisk([directory]), directory);
  await store.load();
  await store.persist(append(entry(1, 1, 64), entry(2, 1, 64), entry(3, 1, 64)));
  t.equal((await store.readEntries(1 as Index, 1000)).length, 3);
  await store.persist(truncateFrom(2, entry(2, 2, 800), entry(3, 2, 80)));
  t.same(await store.readEntries(1 as Index, 1), [entry(1, 1, 64)]);
  t.same(await store.readEntries(2 as Index, 1), [entry(2, 2, 800), entry(3, 2, 80)]);
  await store.close();
});

t.test('there are no entries when their segment was removed or is damaged', async (t) => {
  const disk = new MemoryDisk([directory]);
  const store = storeOn(disk, directory, { trailingEntries: 0 });
  await store.load();
  await store.persist(append(entry(1, 1, 64), entry(2, 1, 64)));
  const data = { sizeBytes: 8, chunks: async function* () {}, release: () => {} };
  await store.writeSnapshot({ meta: metaAt(2, 1), data });
  t.same(await store.readEntries(1 as Index, 1), []);
  await store.persist(append(entry(3, 1, 64), entry(4, 1, 64)));
  t.equal((await store.readEntries(3 as Index, 1000)).length, 2);
  const [name = ''] = (await disk.list(directory)).filter((one) => /^\d+-\d+$/.test(one));
  const file = await disk.openForWriting(`${directory}/${name}`);
  await file.write(Buffer.from([9]), 100);
  await file.close();
  t.same(await store.readEntries(3 as Index, 1000), []);
  await store.close();
});

t.test('a start keeps only the newest data of a long log', async (t) => {
  const disk = new MemoryDisk([directory]);
  const first = storeOn(disk, directory);
  await first.load();
  await first.persist(vote(1));
  const entries = Array.from({ length: 300 }, (_, at) => entry(at + 1, 1, 800));
  const isChange = (index: number): boolean => index === 3 || index === 290;
  const written = entries.map((one) =>
    isChange(one.index) ? { ...one, type: 'change' as const } : one,
  );
  for (let at = 0; at < written.length; at += 5)
    await first.persist(append(...written.slice(at, at + 5)));
  await first.close();
  const second = storeOn(disk, directory, { logMemoryBytes: 20_000 });
  const { entries: kept, older = [] } = await second.load();
  t.ok(kept.length >= 25 && kept.length <= 32, `${kept.length} entries with their data`);
  t.same(
    [...older, ...kept].map(({ index }) => index),
    entries.map(({ index }) => index),
  );
  t.same(
    older.filter(({ data }) => data !== undefined),
    [written[2]],
  );
  const read = await second.readEntries(1 as Index, 800 * 10);
  t.same(read, written.slice(0, read.length));
  await second.close();
});
