import t from 'tap';
import { reserveBytes, useReserve } from '../../src/storage/log/reserve.ts';
import {
  firstBytes,
  minFreeBytes,
  mustKeepSpares,
  SpareSegments,
} from '../../src/storage/log/spare-segments.ts';
import { broken, directory, full, pathOf, tracedDisk, turn } from './traced-disk.ts';

/** Returns a supply of two spare segments. */
async function supply({ sizeBytes = 4096, kept = [] } = {}) {
  const old = kept.map((counter) => ({ counter, name: `open-${counter}`, sizeBytes: 8192 }));
  const files = await tracedDisk(
    Object.fromEntries(old.map(({ name }) => [name, Buffer.alloc(8192)])),
  );
  const failures = [];
  const failed = (error) => failures.push(error);
  const spares = new SpareSegments(files.disk, files.space, directory, sizeBytes, 2, failed);
  await spares.adopt(old);
  const settledNames = () => turn().then(files.names);
  return { files, spares, failures, settledNames };
}

t.test('a spare segment gets its name only once its zeros are durable', async (t) => {
  const { files, settledNames, spares } = await supply();
  t.same(await settledNames(), []);
  const listings = await files.powerCutsDuring(() => {
    spares.prepare();
    spares.prepare();
    return turn();
  });
  t.same([listings, files.isDurable()], [new Set(['', 'open-1']), true]);
  t.same(await files.read('open-1'), Buffer.alloc(4096));
  t.equal(files.openFiles, 1);
});

t.test('the first segment is small, and later ones have the full size', async (t) => {
  const sizeBytes = Math.max(firstBytes, reserveBytes) + 4096;
  const { files, spares } = await supply({ sizeBytes });
  spares.prepare();
  t.match(await spares.take(), { path: pathOf('open-1'), sizeBytes: firstBytes });
  await spares.close(true);
  t.same([files.size('open-1'), files.size('reserve')], [firstBytes, reserveBytes]);
  t.equal(files.size('reserve') % 4096, 0, 'the reserve can take direct writes');
  const later = await supply({ sizeBytes });
  t.same(
    [(await later.spares.take()).sizeBytes, later.files.size('open-1')],
    [sizeBytes, sizeBytes],
  );
  await later.spares.close(false);
});

t.test('segments are handed out in order, and replaced one at a time', async (t) => {
  const { files, settledNames, spares } = await supply();
  t.equal((await spares.take()).path, pathOf('open-1'));
  t.same(await settledNames(), ['open-1', 'open-2', 'open-3']);
  const release = files.hold('create tmp-open-4');
  await spares.take();
  await spares.take();
  const next = spares.take();
  t.same(await settledNames(), ['open-1', 'open-2', 'open-3']);
  release();
  t.equal((await next).path, pathOf('open-4'));
  t.equal((await settledNames()).length, 6);
});

t.test('the spares of the previous run are used first, and then replaced', async (t) => {
  const { settledNames, spares } = await supply({ kept: [4] });
  spares.prepare();
  t.match(await spares.take(), { path: pathOf('open-4'), sizeBytes: 8192 });
  t.same(await settledNames(), ['open-4', 'open-5', 'open-6']);
});

t.test('a disk that can create a segment by itself does so', async (t) => {
  for (const file of [{ isNative: true }, undefined]) {
    const { files, spares } = await supply();
    files.disk.createLog = async () => file;
    const spare = await spares.take();
    t.same([spare.path, spare.sizeBytes, spare.file === file], [pathOf('open-1'), 4096, !!file]);
  }
});

t.test('a failed attempt leaves no file behind, and is repeated on a full disk', async (t) => {
  for (const operation of ['write tmp-open-1', 'sync tmp-open-1', 'rename tmp-open-1 open-1']) {
    const { files, spares } = await supply();
    files.fail(operation, full);
    files.fail(operation);
    await t.rejects(spares.take(), broken);
    t.same([await files.names(), files.openFiles], [[], 0]);
  }
});

t.test('a failure in the background is reported, unless the server is stopping', async (t) => {
  for (const [start, name] of [
    ['prepare', 'open-1'],
    ['take', 'open-2'],
  ]) {
    for (const isStopping of [false, true]) {
      const { failures, files, spares } = await supply();
      files.before(`create tmp-${name}`, () => turn().then(() => Promise.reject(broken)));
      await spares[start]();
      await (isStopping ? spares.close(false) : turn());
      await turn();
      t.same(failures, isStopping ? [] : [broken]);
    }
  }
});

t.test('closing waits for the segment in the making, removes it and makes no more', async (t) => {
  const { files, settledNames, spares } = await supply();
  files.before('create tmp-open-2', turn);
  await spares.take();
  await spares.close(false);
  await turn();
  t.same([await settledNames(), files.openFiles], [['open-1'], 1]);
});

t.test('closing keeps the first spare as the reserve, or all on a nearly full disk', async (t) => {
  for (const [freeBytes, keepsReserve, names] of [
    [minFreeBytes, false, []],
    [minFreeBytes, true, ['reserve']],
    [minFreeBytes - 1, true, ['open-1', 'open-2']],
  ]) {
    const { files, spares } = await supply({ kept: [1, 2] });
    t.equal(await mustKeepSpares(files.disk, directory), false);
    files.disk.freeBytes = async () => freeBytes;
    await spares.close(keepsReserve);
    t.same([await files.names(), files.openFiles], [names, 0]);
    if (names[0] === 'reserve') t.ok(files.size('reserve') <= reserveBytes);
  }
});

t.test('the reserve becomes the last open segment', async (t) => {
  for (const [names, expected] of [
    [['open-1'], ['open-1']],
    [['reserve'], ['open-1']],
    [
      ['open-10', 'open-2', 'open-9', 'reserve'],
      ['open-10', 'open-11', 'open-2', 'open-9'],
    ],
  ]) {
    const files = await tracedDisk(Object.fromEntries(names.map((name) => [name, Buffer.of(0)])));
    await useReserve(files.disk, directory);
    t.same(await files.names(), expected);
  }
});
