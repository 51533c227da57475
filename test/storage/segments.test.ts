import { basename } from 'node:path';
import t from 'tap';
import { closeSegmentFile } from '../../src/storage/log/segment-files.ts';
import { batchBytesLimit } from '../../src/storage/log/segment-writer.ts';
import { Segments } from '../../src/storage/log/segments.ts';
import { entry } from './store-support.ts';
import {
  broken,
  directory,
  entries,
  full,
  pathOf,
  segmentOf,
  tracedDisk,
  turn,
} from './traced-disk.ts';

/** Returns a log with closed segments of three entries and 112 bytes each: 1-3, 4-6 and so on. */
async function logOf(count: number, options = {}) {
  const closed = Array.from({ length: count }, (_, at) => ({
    first: 3 * at + 1,
    last: 3 * at + 3,
  }));
  const contents = closed.map(({ first, last }) => [
    `${first}-${last}`,
    segmentOf(entries(first, last - 1), entries(last, last)),
  ]);
  const files = await tracedDisk(Object.fromEntries(contents));
  const log = new Segments({
    ...files,
    watch: { begin() {}, end() {} },
    remover: {
      // A snapshot covers the first six entries.
      remove: async (name, last) => last <= 6 && files.disk.remove(pathOf(name)).then(() => true),
    },
    segmentBytes: 4096,
    spareSegments: 0,
    closed,
    next: 3 * count + 1,
    ...options,
  });
  /** Checks the closed segments, both as the log lists them and on disk. */
  const hasClosed = async (t, ...names: string[]) => {
    t.same(
      log.closedNames,
      names.map((name) => basename(pathOf(name))),
    );
    t.same(
      (await files.names()).filter((name) => !name.startsWith('open')),
      names.sort(),
    );
  };
  return { files, log, hasClosed };
}

t.test('a full segment is cut to size and durably named after its entries', async (t) => {
  const { files, hasClosed, log } = await logOf(1);
  await log.append([]);
  t.same([log.next, log.currentFirst, files.changes()], [4, 4, []]);
  await log.append(entries(4, 5));
  await log.append(entries(6, 6));
  t.same([log.next, log.currentFirst, log.currentName], [7, 4, 'open-1']);
  const release = files.hold('close open-1');
  await log.append([entry(7, 1, 4000)]);
  t.same([log.next, log.currentFirst, log.currentName], [8, 7, 'open-2']);
  files.fail('rename open-1 4-6', full);
  const listings = await files.powerCutsDuring(() => {
    release();
    return log.settled();
  });
  t.same(listings, new Set(['1-3 open-1 open-2', '1-3 4-6 open-2']));
  t.ok(files.isDurable());
  t.same(await files.batches('4-6', 4), [entries(4, 5), entries(6, 6), 'exact']);
  await hasClosed(t, '1-3', '4-6');
  t.equal(files.openFiles, 1);
});

t.test('a closed segment is repaired in place', async (t) => {
  const { files } = await logOf(1);
  await closeSegmentFile(files.disk, directory, pathOf('1-3'), 72, { first: 1, last: 3 });
  t.same([await files.names(), files.size('1-3'), files.isDurable()], [['1-3'], 72, true]);
});

t.test('a large batch extends its segment, or moves to a spare if the disk is full', async (t) => {
  const { files, hasClosed, log } = await logOf(0);
  await log.append(entries(1, 1));
  await log.append([entry(2, 1, 5000)]);
  t.equal(log.currentName, 'open-1');
  files.fail('writeDurably open-1', full);
  files.before('close open-1', turn);
  await log.append([entry(3, 1, 5000)]);
  await hasClosed(t, '1-2');
  t.same([log.next, await files.batches('open-2', 3)], [4, [[entry(3, 1, 5000)], 'zeros']]);
});

for (const [name, sizes, counts] of [
  ['entries that just fit share a batch', [batchBytesLimit - 56, 8, 8, 8], [2, 2]],
  ['an entry that does not fit starts a batch', [batchBytesLimit - 48, 8], [1, 1]],
  ['an entry above the limit has a batch of its own', [batchBytesLimit, 8], [1, 1]],
]) {
  t.test(name, async (t) => {
    const { files, log } = await logOf(0);
    files.disk.crc = () => 0;
    await log.append(sizes.map((size, at) => entry(at + 1, 1, size)));
    const firstCount = async (name) => (await files.read(name)).readUInt32LE(16);
    await log.settled();
    t.same([await firstCount(`1-${counts[0]}`), await firstCount('open-2')], counts);
  });
}

t.test('the segment with an entry is opened, and finished first if need be', async (t) => {
  const { files, log } = await logOf(2);
  await log.append(entries(7, 8));
  const firstOf = async (index) => (await log.open(index))?.segment.first;
  for (const [index, first] of [[0], [1, 1], [3, 1], [4, 4], [6, 4]])
    t.equal(await firstOf(index), first);
  t.same([await log.endOfSegmentWith(0), await log.endOfSegmentWith(4)], [0, 6]);
  t.equal(log.currentFirst, 7);
  t.equal(await firstOf(7), 7);
  await log.append(entries(9, 10));
  t.equal(await log.endOfSegmentWith(9), 10);
  await files.lose('1-3');
  t.equal(await log.open(1), undefined);
  files.fail('openForReading 4-6');
  await t.rejects(log.open(4), broken);
});

t.test('a closed segment can be read while another is being closed', async (t) => {
  const { files, log } = await logOf(1);
  await log.append(entries(4, 4));
  files.hold('close open-1');
  log.finishCurrent();
  t.match(await Promise.race([log.open(1), turn()]), { file: { sizeBytes: 112 } });
});

t.test('a power cut during a truncation leaves no gap, and every entry that stays', async (t) => {
  for (const [from, between, names] of [
    [10, [], ['1-3', '4-6', '7-9']],
    [4, ['1-3 4-6'], ['1-3']],
    [5, ['1-3 4-6', '1-3 4-4 4-6'], ['1-3', '4-4']],
    [6, ['1-3 4-6', '1-3 4-5 4-6'], ['1-3', '4-5']],
  ]) {
    const { files, hasClosed, log } = await logOf(3);
    const listings = await files.powerCutsDuring(() => log.truncate(from));
    t.same(listings, new Set(['1-3 4-6 7-9', ...between, names.join(' ')]));
    t.ok(files.isDurable());
    await hasClosed(t, ...names);
    t.same([log.next, log.currentFirst, files.openFiles], [from, from, 0]);
    if (from === 5 || from === 6)
      t.same(await files.batches(names[1], 4), [entries(4, from - 1), 'exact']);
  }
});

t.test('truncation cuts the open segment, even if the disk is full for a while', async (t) => {
  const { files, hasClosed, log } = await logOf(0);
  for (const first of [1, 3, 5]) await log.append(entries(first, first + 1));
  await log.truncate(7);
  t.equal(log.currentFirst, 1, 'there is nothing to remove');
  files.fail('write tmp-1-4', full);
  files.fail('rename tmp-1-4 1-3', full);
  await log.truncate(4);
  await hasClosed(t, '1-3');
  t.same(await files.batches('1-3'), [entries(1, 2), entries(3, 3), 'exact']);
});

t.test('a restart removes the whole log, newest first', async (t) => {
  const { files, hasClosed, log } = await logOf(1);
  await log.append(entries(4, 4));
  const listings = await files.powerCutsDuring(() => log.restart(20));
  t.ok([...listings].every((names) => names === '' || names.startsWith('1-3')));
  t.ok(files.isDurable());
  t.same([log.next, log.currentFirst], [20, 20]);
  await hasClosed(t);
});

t.test('covered segments go oldest first, except for the newest that fit', async (t) => {
  for (const [old, disposable, keepBytes, count, isDone] of [
    [0, 6, 224, 0, true],
    [0, 6, 223, 1, true],
    [0, 6, 111, 2, true],
    [0, 5, 0, 1, true],
    [2, 6, 999, 0, true],
    [3, 6, 999, 1, true],
    [9, 9, 0, 2, false],
  ]) {
    const { files, hasClosed, log } = await logOf(3);
    const all = ['1-3', '4-6', '7-9'];
    const listings = await files.powerCutsDuring(async () => {
      t.equal(await log.removeCovered(old, disposable, keepBytes), isDone);
    });
    t.ok(
      [...listings].every((names) => all.join(' ').endsWith(names)),
      'a power cut leaves no gap',
    );
    t.ok(files.isDurable());
    await hasClosed(t, ...all.slice(count));
  }
});

t.test('entries are retained in whole segments, the newest first, up to a size', async (t) => {
  const { log } = await logOf(3);
  for (const [first, last, maxBytes, removable] of [
    [3, 9, 336, 0],
    [3, 9, 335, 3],
    [4, 9, 999, 3],
    [1, 9, 111, 9],
    [1, 8, 111, 6],
  ]) {
    t.equal(await log.lastBefore(first, last, maxBytes), removable);
  }
});

t.test('the size of the log counts a lost segment as empty', async (t) => {
  const { files, log } = await logOf(3);
  t.same([await log.bytesAfter(2), await log.bytesAfter(3), files.openFiles], [336, 224, 0]);
  await files.lose('4-6');
  t.equal(await log.bytesAfter(0), 224);
  files.fail('openForReading 1-3');
  await t.rejects(log.bytesAfter(0), broken);
});

t.test('an open segment that has been deleted is left and reported', async (t) => {
  const vanished = [];
  const { files, log } = await logOf(0, { vanished: (segment) => vanished.push(segment) });
  await log.append(entries(1, 2));
  log.leaveIfMissing(await files.names());
  t.equal(log.currentFirst, 1);
  await files.lose('open-1');
  log.leaveIfMissing(await files.names());
  await log.settled();
  t.same([vanished, log.closedNames.length], [[{ first: 1, last: 2 }], 1]);
  await log.append(entries(3, 3));
  files.fail('sync open-2');
  await t.rejects(log.close(), broken);
});

t.test('a failure to close a segment is kept until somebody waits for it', async (t) => {
  const { files, log } = await logOf(0);
  await log.append(entries(1, 1));
  await files.lose('open-1');
  log.finishCurrent();
  await turn();
  await t.rejects(log.settled(), { code: 'ENOENT' });
});

t.test('closing leaves only closed segments, and the reserve if it is wanted', async (t) => {
  for (const keepsReserve of [undefined, true]) {
    const { files, log } = await logOf(0, { keepsReserve, spareSegments: 1 });
    log.prepare();
    t.same(await turn().then(files.names), ['open-1']);
    await log.append(entries(1, 2));
    await log.close();
    t.same(await files.names(), keepsReserve ? ['1-2', 'reserve'] : ['1-2']);
    // The content of the reserve does not matter.
    for (const listing of await files.powerCutsDuring(() => {}))
      t.match(listing, keepsReserve ? /^1-2 reserve\??$/ : /^1-2$/);
    t.equal(files.openFiles, 0);
  }
});

t.test('entries go to an adopted spare segment', async (t) => {
  const files = await tracedDisk({ 'open-7': Buffer.alloc(4096) });
  const { log } = await logOf(0, { disk: files.disk });
  await log.adoptSpares([{ name: 'open-7', counter: 7, sizeBytes: 4096 }]);
  await log.append(entries(1, 1));
  t.same(files.changes(), ['writeDurably open-7']);
});
