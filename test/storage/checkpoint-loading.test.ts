import t from 'tap';
import { WireError } from '../../src/base/errors.ts';
import { Blocks } from '../../src/storage/checkpoint/blocks.ts';
import { checkCheckpoint } from '../../src/storage/checkpoint/check-checkpoint.ts';
import { CheckpointFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import {
  checkpointBlockBytes as blockBytes,
  decodeDirectory,
  encodeDirectory,
  encodeRoot,
  newestRoot,
} from '../../src/storage/checkpoint/format.ts';
import {
  claimBlocks,
  isWholeRoot,
  loadGeneration,
  maxGap,
  maxRun,
  tablesPerStep,
} from '../../src/storage/checkpoint/load-generation.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { BlockTraceDisk, change, fileWith, page, path, range } from './checkpoint-support.ts';
import { metaAt } from './store-support.ts';

const rootOf = (generation: number) => ({
  generation,
  directory: { block: 3, checksum: 4 },
  directoryBytes: 5,
});

/** A directory whose tables are in these blocks. In `handMade`, they all list no page. */
function directoryOf(...blocks: number[]): Buffer {
  const tables = blocks.map((block) => ({ block, checksum: crc(page(0)) }));
  const databases = [{ name: 'a', pageCount: 512 * tables.length, tables }];
  return encodeDirectory({ meta: metaAt(7, 1), databases });
}

/** A file of zeros with this directory at block 2, whose scattered reads are recorded. */
function handMade(directory: Buffer, sizeBytes = 4 * blockBytes, root = {}) {
  const bytes = Buffer.alloc(sizeBytes);
  const location = { block: 2, checksum: crc(directory) };
  const whole = { generation: 0, directory: location, directoryBytes: directory.length, ...root };
  encodeRoot(whole, crc).copy(bytes);
  directory.copy(bytes, 2 * blockBytes);
  /** The number of blocks in each read of page tables. */
  const runs: number[] = [];
  const file = {
    sizeBytes,
    read: async (target, at) => bytes.copy(target, 0, Math.min(at, sizeBytes)),
    async readTogether(targets) {
      runs.push(Buffer.concat(targets).length / blockBytes);
      return 0;
    },
  };
  return { path, file, checksum: crc, runs };
}

t.test('the stored bytes of a root record and of a directory never change', (t) => {
  const record = '44514350 01000000 0200000000000000 03000000 04000000 0500000000000000 20000000';
  const sector = record.replaceAll(' ', '').padEnd(1024, '0');
  t.equal(encodeRoot(rootOf(2), ({ length }) => length).toString('hex'), sector.repeat(8));
  const tables = [3, 5].map((block) => ({ block, checksum: block + 1 }));
  const directory = { meta: undefined, databases: [{ name: 'é', pageCount: 513, tables }] };
  const listed = '01000000 01000000 e9 01020000 03000000 04000000 05000000 06000000';
  const hex = '00'.repeat(28) + listed.replaceAll(' ', '');
  t.equal(encodeDirectory(directory).toString('hex'), hex);
  t.strictSame(decodeDirectory(Buffer.from(hex, 'hex')), directory);
  t.throws(() => decodeDirectory(Buffer.from(`${hex}00`, 'hex')), WireError);
  const named = { ...directory, meta: metaAt(7, 3) };
  t.strictSame(decodeDirectory(encodeDirectory(named)), named);
  t.end();
});

t.test('the newest root record wins if any copy is intact and of a known format', (t) => {
  const [older, newer] = [4, 5].map((generation) => encodeRoot(rootOf(generation), crc));
  const newestOf = (...blocks: Buffer[]) => newestRoot(Buffer.concat(blocks), crc);
  t.strictSame(newestOf(older, newer), rootOf(5));
  t.strictSame(newestOf(newer, older), rootOf(5));
  t.strictSame(newestOf(older, newer.subarray(0, 36)), rootOf(5));
  t.strictSame(newestOf(older, newer.subarray(0, 35)), rootOf(4));
  for (const at of [0, 4, 16]) {
    const record = Buffer.from(newer.subarray(0, 36)).fill(9, at, at + 1);
    if (at < 8) record.writeUInt32LE(crc(record.subarray(0, 32)), 32);
    t.strictSame(newestOf(older, record), rootOf(4), `byte ${at}`);
  }
  t.end();
});

t.test('a root is whole only if all copies are intact and of the given generation', async (t) => {
  const { disk } = await fileWith([], []);
  const from = { path, file: await disk.openForReading(path), checksum: crc };
  const wholeOnes = () => Promise.all([0, 1, 2].map((number) => isWholeRoot(from, number)));
  t.same(await wholeOnes(), [false, true, true]);
  disk.flipBit(blockBytes + 600);
  t.same(await wholeOnes(), [false, false, true]);
  disk.damage(path, (bytes) => bytes.fill(0, 0, blockBytes));
  t.same(await wholeOnes(), [false, false, false]);
});

t.test('a file with damaged metadata is refused with the offset of the damage', async (t) => {
  const good = directoryOf(3);
  const wrongSum = { directory: { block: 2, checksum: 1 } };
  const tooLong = { directory: { block: 2, checksum: 0 }, directoryBytes: 2 ** 50 };
  for (const [from, block, what] of [
    [handMade(good, 20), 0, 'no root record is intact'],
    [handMade(good, undefined, wrongSum), 2, 'the checksum is wrong'],
    [handMade(good, undefined, tooLong), 2, 'the checksum is wrong'],
    [handMade(Buffer.alloc(32), 2 * blockBytes + 31), 2, 'the checksum is wrong'],
    [handMade(good.subarray(0, -1)), 2, 'the directory is damaged'],
    [handMade(Buffer.concat([good, good])), 2, 'the directory is damaged'],
    [handMade(good, 4 * blockBytes - 1), 3, 'the checksum is wrong'],
    [handMade(directoryOf(2, 3)), 2, 'the checksum is wrong'],
    [handMade(directoryOf(3, 3)), 0, 'a block is used twice'],
  ]) {
    const expected = { name: 'StorageError', path, offset: block * blockBytes, what };
    await t.rejects(loadGeneration(from, new Blocks(2)), expected);
  }
  await t.resolves(loadGeneration(handMade(Buffer.alloc(32), 2 * blockBytes + 32)));
});

t.test('page tables that are close together are read with one call', async (t) => {
  for (const [why, blocks, lengths] of [
    ['a small gap', [maxGap + 5, 3, 4], [maxGap + 3]],
    ['a large gap', [3, maxGap + 5], [1, 1]],
    ['a long run', range(3, maxRun + 4), [1, maxRun]],
    ['the same block', [3, 3], [1, 1]],
  ]) {
    const from = handMade(directoryOf(...blocks), (Math.max(...blocks) + 1) * blockBytes);
    const { tables } = (await loadGeneration(from)).databases.get('a');
    t.same([from.runs.sort(), tables.map(({ block }) => block)], [lengths, blocks], why);
  }
});

t.test('the blocks of a large checkpoint are claimed in steps', (t) => {
  const stepsFor = (count: number, ...entries: number[]): number => {
    const tables = range(3, 3 + count).map((block) => ({ block, entries }));
    const generation = { databases: new Map([['a', { tables }]]), directoryBlocks: [2] };
    const blocks = new Blocks(2);
    const { length } = [...claimBlocks({ path }, generation, blocks)];
    t.equal(blocks.usedCount, 3 + count);
    return length;
  };
  t.same(
    [tablesPerStep - 1, tablesPerStep, 2 * tablesPerStep].map((count) => stepsFor(count)),
    [0, 1, 2],
  );
  t.throws(() => stepsFor(1, 2, 0), { what: 'a block is used twice' });
  t.end();
});

t.test('the last entry is reported before the tables, and a refused file is closed', async (t) => {
  const { disk, file } = await fileWith([change('a', 1, { 1: 1 })]);
  await file.close();
  disk.flipBit(4 * blockBytes);
  const metas: unknown[] = [];
  const opening = CheckpointFile.open(disk, path, (meta) => metas.push(meta));
  await t.rejects(opening, { path, offset: 4 * blockBytes });
  t.same([metas, disk.openCount], [[metaAt(1, 1)], 0]);
});

t.test('a check tells a missing file, damaged pages and damaged tables apart', async (t) => {
  const nothing = { generation: undefined, damages: [], damagedPages: [] };
  t.strictSame(await checkCheckpoint(new BlockTraceDisk(), '/data'), nothing);
  const { disk, file } = await fileWith([change('a', 2, { 1: 1, 2: 2 })]);
  await file.close();
  const check = async () => {
    const { generation, damages, damagedPages } = await checkCheckpoint(disk, '/data');
    return [generation?.number, damages.map(({ kind }) => kind), damagedPages];
  };
  t.strictSame(await check(), [1, [], []]);
  disk.flipBit(blockBytes);
  disk.flipBit(4 * blockBytes);
  const damaged = { database: 'a', number: 2, checksum: crc(page(2)) };
  t.strictSame(await check(), [1, ['checkpoint', 'page'], [damaged]]);
  disk.flipBit(5 * blockBytes);
  t.strictSame(await check(), [undefined, ['checkpoint'], []]);
  disk.failAt(/read 5/, new Error('no damage'), 1);
  await t.rejects(check(), { message: 'no damage' });
  t.equal(disk.openCount, 0);
});
