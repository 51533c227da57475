import { basename } from 'node:path';
import t from 'tap';
import { encodeMetadata } from '../../src/storage/directory/metadata.ts';
import { copyAside, nanosecondsOf } from '../../src/storage/recovery/corrupt-files.ts';
import { FileRemover, trustMs } from '../../src/storage/recovery/file-remover.ts';
import {
  bytesBefore,
  firstNeeded,
  maxBytesBefore,
} from '../../src/storage/recovery/needed-segments.ts';
import { holdsWrites, removeLog } from '../../src/storage/recovery/unused-log.ts';
import { findUnwritten } from '../../src/storage/recovery/unwritten-segments.ts';
import { encodeSnapshotMeta } from '../../src/storage/snapshot/snapshot-meta.ts';
import { entry, metaAt } from './store-support.ts';
import {
  broken,
  directory,
  entries,
  flipped,
  pathOf,
  segmentOf,
  tracedDisk,
} from './traced-disk.ts';

const mib = 1024 * 1024;
const nothing = Buffer.alloc(0);
const segment = (first: number, last: number) => segmentOf(entries(first, last));
const closed = (first: number, last: number) => ({ [`${first}-${last}`]: segment(first, last) });

/** Returns the files of an uncompressed snapshot, whose last byte is part of the format. */
const snapshot = (index: number, data = Buffer.of(1, 0, 0, 0, 0, 0, 0, 0)) => ({
  [`snapshot-1-${index}-1`]: data,
  [`snapshot-1-${index}-1.meta`]: encodeSnapshotMeta(metaAt(index, 1)),
});

async function removerOf(contents: Record<string, Buffer>) {
  const files = await tracedDisk(contents);
  const clock = { ms: 1, now: () => clock.ms };
  return { files, clock, remover: new FileRemover({ ...files, clock }) };
}

t.test('a file is removed only if another intact snapshot reaches its last entry', async (t) => {
  const junk = Buffer.alloc(8, 7);
  for (const [name, others, isRemoved] of [
    ['1-5', snapshot(5), true],
    ['1-5', { ...snapshot(5), ...snapshot(6, junk) }, true],
    ['1-5', { ...snapshot(4), other: junk, 'other.meta': junk }, false],
    ['1-5', snapshot(5, junk), false],
    ['1-5', snapshot(5, nothing), false],
    ['1-5', { 'snapshot-1-7-1': junk, ...snapshot(5) }, true],
    ['snapshot-1-5-1', snapshot(5), false],
    ['snapshot-1-5-1.meta', snapshot(5), false],
    ['snapshot-1-5-1.meta', { ...snapshot(5), ...snapshot(6) }, true],
  ]) {
    const { files, remover } = await removerOf({ ...closed(1, 5), ...others });
    t.equal(await remover.remove(basename(pathOf(name)), 5), isRemoved);
    t.same(files.changes(), isRemoved ? [`remove ${name}`] : []);
  }
});

t.test('the checkpoint is also replaced by a log without gaps or damage', async (t) => {
  const torn = (first, last) => segmentOf(entries(first, last), Buffer.of(1));
  for (const [others, isRemoved] of [
    [closed(1, 6), true],
    [closed(1, 5), false],
    [closed(2, 6), false],
    [{ ...closed(3, 4), ...closed(5, 6), ...closed(1, 2) }, true],
    [{ ...closed(1, 2), ...closed(4, 6) }, false],
    [{ ...closed(1, 5), 'open-1': segment(6, 6) }, true],
    [{ ...closed(1, 2), 'open-1': segment(3, 4), 'open-2': segment(5, 6) }, true],
    [{ ...closed(1, 2), 'open-1': segment(3, 5) }, false],
    [{ 'open-1': torn(1, 2), 'open-2': segment(3, 6) }, false],
    [{ '1-3': segment(1, 2), 'open-1': segment(4, 9) }, false],
    [{ ...closed(1, 6), '7-8': nothing, '2-9': nothing }, true],
    [{ ...snapshot(3), ...closed(2, 6) }, true],
    [{ ...snapshot(3), '1-3': flipped(segment(1, 3)), ...closed(4, 6) }, true],
    [{ ...snapshot(3), ...closed(5, 6) }, false],
    [{ ...snapshot(3, nothing), ...closed(4, 6) }, false],
  ]) {
    const { files, remover } = await removerOf({ checkpoint: nothing, ...others });
    t.equal(await remover.remove('checkpoint', 6), isRemoved, Object.keys(others).join());
    t.equal(files.openFiles, 0);
  }
});

t.test('a verified snapshot is trusted for a while, and a damaged one never', async (t) => {
  const { clock, files, remover } = await removerOf(snapshot(5));
  t.ok(await remover.remove('a', 5));
  files.damage('snapshot-1-5-1');
  clock.ms += trustMs - 1;
  t.ok(await remover.remove('a', 5));
  t.ok(await remover.remove('checkpoint', 4));
  clock.ms += 1;
  t.notOk(await remover.remove('a', 5));
  t.ok(remover.isDamaged('snapshot-1-5-1.meta'));
  files.damage('snapshot-1-5-1');
  t.notOk(await remover.remove('a', 5));
});

t.test('a snapshot is read again before it becomes the only copy', async (t) => {
  const { remover } = await removerOf(snapshot(5, nothing));
  remover.markVerified('snapshot-1-5-1');
  t.notOk(await remover.remove('checkpoint', 5));
});

t.test('the newest snapshot is verified first', async (t) => {
  const { remover } = await removerOf({
    ...snapshot(5, nothing),
    ...snapshot(7),
    ...snapshot(6, nothing),
  });
  t.ok(await remover.remove('a', 5));
  t.notOk(remover.isDamaged('snapshot-1-5-1') || remover.isDamaged('snapshot-1-6-1'));
});

t.test('a snapshot that vanishes replaces nothing, and other errors are passed on', async (t) => {
  const { files, remover } = await removerOf(snapshot(5));
  files.fail('openForReading snapshot-1-5-1');
  await t.rejects(remover.remove('a', 5), broken);
  files.before('openForReading snapshot-1-5-1', () => files.lose('snapshot-1-5-1'));
  t.equal(await remover.remove('a', 5), false);
});

t.test('both files of a damaged snapshot are set aside, but not the next checkpoint', async (t) => {
  const { files, remover } = await removerOf({
    ...snapshot(4),
    ...snapshot(5),
    checkpoint: nothing,
  });
  remover.markDamaged('snapshot-1-4-1');
  remover.markDamaged('checkpoint');
  for (const name of ['snapshot-1-4-1', 'snapshot-1-4-1.meta', 'checkpoint']) {
    t.ok(await remover.remove(name, 4));
    await remover.setAside(name);
    const left = (await files.names()).filter((one) => one.endsWith(name));
    t.same([left, files.isDurable()], [[`corrupt-1000000-${name}`], true]);
  }
  t.notOk(remover.isDamaged('checkpoint'));
});

t.test('a corrupt file is durably copied to a name that is not taken', async (t) => {
  const bytes = Buffer.alloc(mib + 5, 'abcdefg');
  const files = await tracedDisk({ a: bytes, 'corrupt-1500000-a': nothing });
  await copyAside(files.disk, directory, pathOf('a'), nanosecondsOf({ now: () => 1.5004 }));
  t.ok(bytes.equals(await files.read('corrupt-1500001-a')));
  t.ok(files.isDurable());
  t.equal(files.openFiles, 0);
});

t.test('a directory holds writes if it has a snapshot, a command or corruption', async (t) => {
  const barrier = { ...entry(1, 1, 8), type: 'barrier' };
  const metadata1 = encodeMetadata({ version: 1, vote: { term: 1, votedFor: undefined } });
  for (const [contents, holds] of [
    [{}, false],
    [{ 'open-1': segmentOf([barrier], Buffer.of(1)) }, false],
    [{ '1-2': segmentOf([barrier, entry(2, 1, 8)]) }, true],
    [snapshot(5), true],
    [{ '1-1': flipped(segmentOf([barrier])), 'snapshot-1-1-1.meta': nothing }, true],
  ]) {
    const { disk } = await tracedDisk({ metadata1, ...contents });
    t.equal(await holdsWrites(disk, directory), holds, Object.keys(contents).join());
  }
});

t.test('a log is removed from its end, and the term and vote go last', async (t) => {
  const steps = [
    ['appended'],
    ['snapshot-1-1-1.meta', 'open-10', 'open-9', 'checkpoint'],
    ['snapshot-1-1-1', '5-6', '3-4', '1-2'],
    ['metadata1'],
  ];
  const log = ['1-2', '3-4', '5-6', 'open-9', 'open-10'];
  const names = new Set(['3-4', 'tmp-a', 'info.yaml', 'corrupt-1-a', ...steps.flat()]);
  const files = await tracedDisk(Object.fromEntries([...names].map((name) => [name, nothing])));
  for (const listing of await files.powerCutsDuring(() => removeLog(files.disk, directory))) {
    const isLeft = (name: string) => listing.split(' ').includes(name);
    const current = steps.findIndex((step) => step.some(isLeft));
    const later = current < 0 ? [] : steps.slice(current + 1).flat();
    t.ok(later.every(isLeft), `no step overtakes an earlier one: ${listing}`);
    const left = log.filter(isLeft);
    t.same(left, log.slice(0, left.length), 'a power cut leaves a prefix of the log');
  }
  t.same([await files.names(), files.isDurable()], [['corrupt-1-a', 'info.yaml'], true]);
});

t.test('a start reads a limited amount of older log, and none without peers', async (t) => {
  const pair = { configuration: { servers: [{}, {}] } };
  t.same(
    [
      bytesBefore(metaAt(1, 1), 5),
      bytesBefore(pair, 5),
      bytesBefore(pair, maxBytesBefore + 1),
      bytesBefore(pair),
    ],
    [0, 5, maxBytesBefore, maxBytesBefore],
  );
});

t.test('a start needs the newest older segments that are wanted and fit', async (t) => {
  const files = await tracedDisk({ ...closed(1, 2), ...closed(3, 4), ...closed(5, 6) });
  const run = [1, 3, 5].map((first) => ({ first, last: first + 1 }));
  for (const [covered, keepFrom, keepBytes, first] of [
    [6, 2, 144, 0],
    [6, 2, 143, 3],
    [6, 3, 144, 3],
    [6, 0, 0, 5],
    [7, 0, 0, 7],
  ]) {
    t.equal(await firstNeeded(files.disk, directory, run, { covered, keepFrom, keepBytes }), first);
  }
  t.equal(files.openFiles, 0);
});

t.test('open segments that are empty or all zeros are reported as unwritten', async (t) => {
  const files = await tracedDisk({ a: nothing, b: Buffer.alloc(64), c: segmentOf() });
  const found = await findUnwritten(files, [{ name: 'a' }, { name: 'b' }, { name: 'c' }]);
  const unused = { kind: 'open', entries: undefined, batches: 0, usedBytes: 0 };
  t.strictSame(Object.fromEntries(found), {
    a: { name: 'a', ...unused, fileBytes: 0, end: 'exact' },
    b: { name: 'b', ...unused, fileBytes: 64, end: 'zeros' },
  });
  t.equal(files.openFiles, 0);
});
