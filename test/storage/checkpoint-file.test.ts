import t from 'tap';
import { roomyLengthFor } from '../../src/storage/checkpoint/blocks.ts';
import {
  CheckpointFile,
  minUsedShare,
  oversizeFactor,
  shortFile,
} from '../../src/storage/checkpoint/checkpoint-file.ts';
import { checkpointBlockBytes as blockBytes } from '../../src/storage/checkpoint/format.ts';
import { maxRun, pagesInLastBlocks } from '../../src/storage/checkpoint/last-blocks.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { DiskFullError } from '../../src/storage/errors.ts';
import {
  change,
  fileWith,
  numbered,
  page,
  path,
  streamOf,
  valuesIn,
} from './checkpoint-support.ts';
import { metaAt } from './store-support.ts';

const full = new DiskFullError(path, undefined);
const broken = new Error('broken');
const onePage = (value: number) => [change('a', 1, { 1: value })];
const stored = (value: number) => ({ database: 'a', number: 1, checksum: crc(page(value)) });

/** A checkpoint that occupies this many blocks, with its table and its directory. */
const ofBlocks = (count: number) => [change('a', count - 2, numbered(1, count - 1))];

t.test('a new file holds no checkpoint, and there is nothing to compact', async (t) => {
  const { disk, file } = await fileWith();
  await file.compact();
  t.strictSame([file.meta, file.sizeBytes, disk.took()], [undefined, 3 * blockBytes, []]);
  t.equal((await readWhole(disk, path)).length, file.sizeBytes);
});

t.test('a reopened file holds the last checkpoint, and overwrites none of it', async (t) => {
  const long = 'b'.repeat(blockBytes);
  const { disk } = await fileWith(
    [change('a', 515, { 1: 1, 2: 2, 5: 5, 512: 4, 513: 6, 515: 7 })],
    [change('a', 514, { 2: 8 }), change(long, 1, { 1: 9 })],
  );
  const file = await CheckpointFile.open(disk, path);
  const [before, values] = [file.read(), { 1: 1, 2: 8, 5: 5, 512: 4, 513: 6 }];
  t.strictSame(file.generation.directoryBlocks, [16, 17]);
  await file.write(metaAt(3, 2), [change('a', 515, { 3: 3 })]);
  t.strictSame(await valuesIn(before), { a: values, [long]: { 1: 9 } });
  const last = await CheckpointFile.open(disk, path);
  t.strictSame([last.meta, last.generation.number], [metaAt(3, 2), 3]);
  t.strictSame(await valuesIn(last.read()), { a: { ...values, 3: 3 } });
});

t.test('the old root is synced once, and a new one only follows synced blocks', async (t) => {
  const { disk, file } = await fileWith();
  for (const index of [1, 2]) {
    await file.write(metaAt(index, 1), []);
    const operations = disk.took();
    const root = operations.findIndex((operation) => /write [01]\+/.test(operation));
    t.equal(operations[0] === 'sync', index === 1);
    t.same([operations[root - 1], disk.isDurable], ['sync', true]);
  }
});

t.test('an attempt that fails before its root can be repeated in the same blocks', async (t) => {
  const { disk, file } = await fileWith([]);
  await t.rejects(file.write(metaAt(2, 1), streamOf(...onePage(1), broken)), broken);
  disk.failAt(/sync/, full);
  await t.rejects(file.write(metaAt(2, 1), onePage(1)), full);
  t.same([file.failed, file.meta.index], [false, 1]);
  await file.write(metaAt(2, 1), onePage(1));
  t.same([file.generation.number, file.sizeBytes], [2, 6 * blockBytes]);
});

t.test('the blocks of a root that may be on disk are kept until it is overwritten', async (t) => {
  const { disk, file } = await fileWith([]);
  for (const _ of [1, 2]) {
    disk.failAt(/sync/, full, 1);
    await t.rejects(file.write(metaAt(2, 1), []), full);
  }
  for (const index of [2, 3, 4, 5, 6]) await file.write(metaAt(index, 1), []);
  const blocks = disk.took(/write/).map((write) => Number.parseInt(write.slice(6), 10));
  const [roots, directories] = [blocks.filter((n) => n < 2), blocks.filter((n) => n >= 2)];
  t.same(roots.slice(0, 4), [0, 0, 0, 1], 'the last good root stays until a write succeeds');
  t.equal(new Set(directories.slice(0, 3)).size, 3);
  t.ok(
    directories.slice(0, 2).every((block) => directories.includes(block, 3)),
    'afterwards, the blocks are reused',
  );
  t.equal(file.generation.number, 10, 'no number is used twice');
});

t.test('after any other failure of the disk, the file accepts no change', async (t) => {
  const changes = [
    (file) => file.write(metaAt(2, 1), []),
    (file) => file.repairTables(),
    (file) => file.repairPage(stored(1), page(1)),
  ];
  for (const failing of changes) {
    const { disk, file } = await fileWith(onePage(1));
    disk.failAt(/write/, full);
    await t.rejects(failing(file), full);
    t.equal(file.failed, false);
    disk.failAt(/write/, broken);
    await t.rejects(failing(file), broken);
    disk.took();
    for (const next of changes) await t.rejects(next(file), broken);
    t.same([file.failed, disk.took()], [true, []]);
  }
});

t.test('a failure of the first sync is permanent too', async (t) => {
  const { disk, file } = await fileWith();
  disk.failAt(/sync/, broken);
  await t.rejects(file.write(metaAt(1, 1), []), broken);
  t.equal(file.failed, true);
});

t.test('nothing else changes the file while a checkpoint is being written', async (t) => {
  const { file } = await fileWith();
  const writing = file.write(metaAt(1, 1), []);
  await Promise.all([t.rejects(file.write(metaAt(2, 1), [])), t.rejects(file.repairTables())]);
  await writing;
});

t.test('readers keep their blocks, and keep the file open after it is closed', async (t) => {
  const { disk, file } = await fileWith(onePage(1));
  let unreadCount = 0;
  file.onUnread = () => unreadCount++;
  const [one, two] = [file.read(), file.read()];
  for (const value of [2, 3]) await file.write(metaAt(value, 1), onePage(value));
  one.release();
  one.release();
  t.same([file.heldShare, unreadCount], [3 / 11, 0]);
  t.same(await valuesIn(two), { a: { 1: 1 } });
  t.same([file.heldShare, unreadCount], [0, 1]);
  await t.rejects(valuesIn(two), /before it is released/);
  const last = file.read();
  await file.close();
  t.equal(disk.openCount, 1);
  last.release();
  t.same([disk.openCount, unreadCount], [0, 1]);
});

t.test('a removed file can still be opened if it has a descriptor', async (t) => {
  const { disk, file } = await fileWith();
  disk.openForReading = async (name) => ({ ...disk.openNow(name), descriptor: undefined });
  t.equal((await CheckpointFile.open(disk, path)).openPath, path);
  t.match(file.openPath, /\/fd\/0$/);
});

t.test('contiguous pages are read together, and each is verified', async (t) => {
  const { disk, file } = await fileWith([change('a', 7, { 1: 1, 2: 2, 3: 3, 6: 6, 7: 7 })]);
  const reader = file.read();
  const read = (first: number, count: number) =>
    reader.readPages([...reader.databases][0], first, Buffer.alloc(count * blockBytes));
  await read(2, 5);
  t.same(disk.took(), ['read 4+2', 'read 6+1']);
  disk.flipBit(5 * blockBytes);
  const damaged = { database: 'a', number: 3, checksum: crc(page(3)) };
  await t.rejects(read(2, 5), { path, offset: 5 * blockBytes, page: damaged });
  disk.damage(path, (bytes) => bytes.subarray(0, 8 * blockBytes - 1));
  await t.rejects(read(6, 2), { offset: 7 * blockBytes }, 'even if only zeros are missing');
});

t.test('a page is repaired durably, but only while the checkpoint has it', async (t) => {
  const { disk } = await fileWith([change('a', 2, { 1: 1 })]);
  const file = await CheckpointFile.open(disk, path);
  disk.flipBit(3 * blockBytes);
  for (const other of [stored(2), { database: 'b' }, { number: 2, checksum: 0 }]) {
    t.equal(await file.repairPage({ ...stored(1), ...other }, page(1)), false);
  }
  // Leading zeros do not change this checksum.
  for (const wrong of [page(2), Buffer.concat([page(0), page(1)])]) {
    await t.rejects(file.repairPage(stored(1), wrong), /only the right page/);
  }
  t.equal(await file.repairPage(stored(1), page(1)), true);
  t.same([disk.took(/write/), disk.isDurable], [['write 3+1'], true]);
  t.same(await valuesIn(file.read()), { a: { 1: 1 } });
});

t.test('a repair restores the tables, the directory and the root', async (t) => {
  const { disk } = await fileWith([change('a', 513, { 513: 1 })]);
  const file = await CheckpointFile.open(disk, path);
  const intact = await readWhole(disk, path);
  for (const block of [1, 4, 5, 6]) disk.flipBit(block * blockBytes);
  await file.repairTables();
  t.ok(intact.equals(await readWhole(disk, path)));
});

t.test('a file is worth compacting if it is mostly free, unless it is short', async (t) => {
  const enough = Math.ceil(shortFile * minUsedShare);
  for (const [length, used, isMostlyFree] of [
    [shortFile - 1, 3, false],
    [shortFile, enough - 1, true],
    [shortFile, enough, false],
  ]) {
    const { disk } = await fileWith();
    disk.damage(path, (bytes) => Buffer.concat([bytes], length * blockBytes));
    const file = await CheckpointFile.open(disk, path);
    t.equal(file.isMostlyFree, false, 'not before a write');
    await file.write(metaAt(1, 1), used === 3 ? [] : ofBlocks(used - 2));
    t.equal(file.isMostlyFree, isMostlyFree);
    await t.rejects(file.write(metaAt(2, 1), streamOf(broken)));
    t.equal(file.isMostlyFree, false, 'nor after a failed one');
  }
});

t.test(
  'a file is oversized if it is clearly longer than its data and the changes need',
  async (t) => {
    const tolerated = (needed: number) => Math.floor(needed * oversizeFactor);
    const many = shortFile - 16;
    const roomy = roomyLengthFor(many);
    for (const [length, used, changedCount, isOversized] of [
      [tolerated(shortFile), 5, 0, false],
      [tolerated(shortFile) + 1, 5, 0, true],
      [tolerated(roomy), many, 0, false],
      [tolerated(roomy) + 1, many, 0, true],
      [tolerated(roomy), 5, roomy - 5, false],
      [tolerated(roomy) + 1, 5, roomy - 5, true],
    ]) {
      const { disk } = await fileWith();
      disk.damage(path, (bytes) => Buffer.concat([bytes], length * blockBytes));
      const file = await CheckpointFile.open(disk, path);
      t.equal(file.isOversizedFor(0), false, 'not before a write');
      await file.write(metaAt(1, 1), ofBlocks(used - 2));
      t.equal(file.isOversizedFor(changedCount * blockBytes), isOversized, `${length} ${used}`);
    }
  },
);

t.test('compaction moves the last pages forward, and truncates the file', async (t) => {
  const values = { 1: 1, 2: 2, 4: 4, 513: 5 };
  const kept = change('kept', 513, values);
  const { disk, file } = await fileWith([...ofBlocks(20), kept], [change('kept', 513)]);
  await file.compact();
  t.same(
    [file.sizeBytes, (await readWhole(disk, path)).length],
    [10 * blockBytes, 10 * blockBytes],
  );
  t.same([file.meta.index, file.heldShare], [2, 0]);
  t.same(await valuesIn(file.read()), { kept: values });
});

t.test('compaction keeps the first pages, and the blocks that are being read', async (t) => {
  const { file } = await fileWith(onePage(1));
  const reader = file.read();
  await file.compact();
  t.same([await valuesIn(reader), await valuesIn(file.read())], [{ a: { 1: 1 } }, { a: { 1: 1 } }]);
});

t.test('compaction also moves a table whose pages were never written', async (t) => {
  const [a, b] = [change('a', 1), change('b', 1, { 1: 1 })];
  const { file } = await fileWith([change('gone', 9, numbered(1, 10)), a, b], [a, change('b', 1)]);
  await file.compact();
  t.same([file.sizeBytes / blockBytes, await valuesIn(file.read())], [7, { a: {}, b: { 1: 1 } }]);
});

t.test('pages beyond a block are read in limited runs, and one page moves a table', async (t) => {
  const lone = maxRun + 7;
  const values = { ...numbered(2, lone - 1), [lone]: lone, 513: 513 };
  const { file } = await fileWith([change('a', 1025, values)]);
  const runsFrom = async (end: number) => {
    const runs: string[] = [];
    for await (const pages of [...pagesInLastBlocks(file.read(), end)][0].changed) {
      t.ok(pages.every(({ number, content }) => content?.equals(page(number)) ?? number > 1024));
      runs.push(`${pages[0].number}+${pages.length}`);
    }
    return runs;
  };
  t.same(await runsFrom(4), [`3+${maxRun}`, `${3 + maxRun}+3`, `${lone}+1`, '513+1', '1025+1']);
  const firstTable = file.generation.databases.get('a').tables[0].block;
  t.same(await runsFrom(firstTable), ['2+1', '513+1', '1025+1']);
  t.same(await runsFrom(firstTable + 1), ['513+1', '1025+1']);
  t.same(await runsFrom(firstTable + 2), ['1025+1']);
  t.same(await runsFrom(firstTable + 3), []);
});
