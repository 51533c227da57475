import t from 'tap';
import { crc } from '../../src/storage/disk/crc.ts';
import {
  batchBytesLimit,
  largeBatchBytes,
  maxGrowthFactor,
  SegmentWriter,
} from '../../src/storage/log/segment-writer.ts';
import { entry } from './store-support.ts';
import { broken, full, pathOf, stampedSegmentOf, tracedDisk } from './traced-disk.ts';

const block = 4096;
const batchOf = (sizeBytes: number, index = 1) => [entry(index, 1, sizeBytes - 32)];

/** Returns a writer that has begun the segment `a`. */
async function begun(sizeBytes: number, firstBatchBytes = 40) {
  const files = await tracedDisk({ a: Buffer.alloc(sizeBytes), b: Buffer.alloc(sizeBytes) });
  const watched = [];
  const watch = { begin: (path) => watched.push(path), end: () => watched.push('end') };
  const writer = new SegmentWriter(files.disk, files.space, watch);
  const begin = async (name: string) => {
    const path = pathOf(name);
    await writer.begin({ path, sizeBytes, file: await files.disk.openLog(path) }, firstBatchBytes);
  };
  await begin('a');
  const holds = async (name: string, ...batches) =>
    (await files.read(name)).equals(
      Buffer.concat([stampedSegmentOf(...batches)], files.size(name)),
    );
  return { files, writer, watched, begin, holds };
}

t.test('a segment holds its batches and then only zeros, whatever came before', async (t) => {
  const { begin, files, holds, watched, writer } = await begun(4 * block);
  const batches = [
    batchOf(5000),
    [entry(2, 1, 8), entry(3, 1, 16)],
    batchOf(3112, 4),
    batchOf(40, 5),
  ];
  for (const [at, batch] of batches.entries()) {
    t.equal(await writer.append(batch), true);
    t.ok(await holds('a', ...batches.slice(0, at + 1)));
  }
  t.same(files.changes(), Array(4).fill('writeDurably a'));
  t.same(
    watched,
    Array(4)
      .fill([pathOf('a'), 'end'])
      .flat(),
  );
  t.match(writer.finish(), { path: pathOf('a'), usedBytes: 8232 });
  t.equal(writer.finish(), undefined);
  t.equal(writer.hasCapacityFor(40), false);
  t.equal(await writer.lengthenFor(5 * block), false);
  await begin('b');
  await writer.append(batchOf(40));
  t.ok(await holds('b', batchOf(40)));
});

t.test('a batch never leaves exactly 8 bytes of a segment, on which C dqlite aborts', async (t) => {
  const { writer } = await begun(block);
  t.same(
    [16, 8, 0, -8].map((rest) => writer.hasCapacityFor(block - 8 - rest)),
    [true, false, true, false],
  );
});

t.test('a segment is durably extended to fit its first batch', async (t) => {
  for (const [usedBytes, blocks] of [
    [block, 1],
    [block - 8, 2],
    [block + 8, 2],
    [2 * block, 2],
    [2 * block - 8, 3],
  ]) {
    const { files, writer } = await begun(block, usedBytes - 8);
    t.equal(files.size('a'), blocks * block);
    t.ok(files.isDurable());
    t.equal(files.openFiles, 1);
    t.ok(await writer.append(batchOf(usedBytes - 8)));
  }
});

t.test('only large batches go beyond the zeroed space, up to a multiple of its size', async (t) => {
  const maxBytes = maxGrowthFactor * block;
  const { files, writer } = await begun(block);
  for (const size of [block, maxBytes - 16, maxBytes])
    t.equal(await writer.lengthenFor(size), false);
  files.fail('truncate a', full);
  t.equal(await writer.lengthenFor(block + 8), true);
  t.same([files.size('a'), files.openFiles], [maxBytes, 1]);
  t.same([writer.hasCapacityFor(block), writer.hasCapacityFor(block + 8)], [false, true]);
  t.equal(await writer.lengthenFor(block + 8), false, 'it grows only once');
});

t.test('a batch above the threshold is large in a segment of any size', async (t) => {
  const { writer } = await begun(largeBatchBytes + 3 * block);
  t.equal(await writer.lengthenFor(largeBatchBytes), false);
  t.equal(await writer.lengthenFor(largeBatchBytes + 8), true);
});

t.test('on a full disk, only a later batch beyond the zeroed space gives up', async (t) => {
  for (const [before, sizeBytes, isWritten] of [
    [[], 2 * block, true],
    [[batchOf(40)], block - 48, true],
    [[batchOf(40)], block - 40, false],
  ]) {
    const { files, writer, watched } = await begun(block, 2 * block);
    for (const batch of before) await writer.append(batch);
    files.fail('writeDurably a', full);
    t.equal(await writer.append(batchOf(sizeBytes)), isWritten);
    t.equal(watched.at(-1), 'end');
    t.equal(writer.finish().usedBytes, 8 + 40 * before.length + (isWritten ? sizeBytes : 0));
  }
});

t.test('a write fails if the disk is broken, or full when the server stops', async (t) => {
  for (const [sizeBytes, error] of [
    [block, broken],
    [40, broken],
    [40, full],
  ]) {
    const { files, writer } = await begun(block, 2 * block);
    await writer.append(batchOf(40));
    files.space.giveUp();
    files.fail('writeDurably a', error);
    await t.rejects(writer.append(batchOf(sizeBytes)), error);
  }
});

t.test('an entry larger than the buffer is written in chunks, which wait for space', async (t) => {
  const data = Buffer.alloc(batchBytesLimit + 3 * block, 'abcdefg');
  const batches = [batchOf(5000), [entry(2, 1, data)], batchOf(40, 3)];
  const { files, holds, writer } = await begun(block, data.length + 2 * block);
  await writer.append(batches[0]);
  files.changes();
  files.fail('writeDurably a', full);
  files.before('writeDurably a', () => files.fail('writeDurably a', full));
  t.equal(await writer.append(batches[1]), true);
  t.equal(files.changes().length, 2);
  await writer.append(batches[2]);
  t.ok(await holds('a', ...batches));
});

t.test('a batch of the maximum size takes one write, wherever it starts', async (t) => {
  const { files, writer } = await begun(block, batchBytesLimit + block);
  await writer.append(batchOf(block - 16));
  files.changes();
  await writer.append(batchOf(batchBytesLimit));
  t.same(files.changes(), ['writeDurably a']);
});

t.test("a writer uses the disk's own checksum, and one buffer for all segments", async (t) => {
  const { disk, space } = await tracedDisk({ a: Buffer.alloc(block) });
  const calls = [];
  const counted =
    (name, call) =>
    (...args) =>
      calls.push(name) && call(...args);
  const own = { ...disk, crc: counted('crc', crc), allocate: counted('allocate', Buffer.alloc) };
  const writer = new SegmentWriter(own, space, { begin() {}, end() {} });
  const spare = { path: pathOf('a'), sizeBytes: block, file: await disk.openLog(pathOf('a')) };
  await writer.begin(spare, 40);
  writer.finish();
  await writer.begin(spare, 40);
  await writer.append(batchOf(40));
  t.same(calls, ['allocate', 'crc']);
});
