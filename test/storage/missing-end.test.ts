import t from 'tap';
import { writeWhole } from '../../src/storage/disk/disk.ts';
import { inspectDirectory } from '../../src/storage/recovery/inspect.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, entry, storeOn, vote } from './store-support.ts';

const directory = '/data';
const options = { hasOtherVoters: true, keepsAppendNote: true };

/** Writes entries 1 to 3, each into a segment of its own. */
async function written() {
  const disk = new MemoryDisk([directory]);
  const store = storeOn(disk, directory, options);
  await store.load();
  await store.persist(vote(2));
  for (const index of [1, 2, 3]) await store.persist(append(entry(index, 1, 40_000)));
  // Full segments are closed in the background.
  while ((await disk.list(directory)).includes('open-2')) await new Promise(setImmediate);
  return { disk, store };
}

/** Returns whether `doctor` reports a loss, and whether a server awaits admission. */
async function verdicts(disk) {
  const { findings } = await inspectDirectory(disk, directory);
  const { awaitsAdmission = false } = await storeOn(disk, directory, options).load();
  return [findings.some(({ what }) => /end of the log is missing/.test(what)), awaitsAdmission];
}

t.test('a lost segment is noticed without a commit note, from its first entry on', async (t) => {
  const { disk } = await written();
  await disk.remove(`${directory}/open-3`);
  t.same(await verdicts(disk), [true, true]);
});

t.test('an open segment does not take the place of a lost closed one', async (t) => {
  const { disk } = await written();
  await disk.remove(`${directory}/0000000000000002-0000000000000002`);
  const what = /position of open-3/;
  t.match((await inspectDirectory(disk, directory)).findings, [{ severity: 'error', what }]);
  await t.rejects(storeOn(disk, directory, options).load(), { what });
});

t.test('a missing or torn note is no loss', async (t) => {
  for (const bytes of [undefined, Buffer.alloc(0), Buffer.alloc(34)]) {
    const { disk, store } = await written();
    await store.close();
    await disk.remove(`${directory}/appended`);
    if (bytes) await writeWhole(disk, `${directory}/appended`, bytes);
    t.same(await verdicts(disk), [false, false]);
  }
});

t.test('a truncation is no loss', async (t) => {
  const { disk, store } = await written();
  await store.persist({ ...append(), truncateFrom: 2 });
  await store.close();
  t.same(await verdicts(disk), [false, false]);
});

t.test('entries that were replaced during a downgrade are no loss', async (t) => {
  const { disk, store } = await written();
  await store.close();
  const older = storeOn(disk, directory);
  await older.load();
  await older.persist({ ...append(entry(2, 2, 64)), truncateFrom: 2 });
  await older.close();
  t.same(await verdicts(disk), [false, false]);
});
