import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { parseFileName } from '../../src/storage/directory/file-names.ts';
import { FileRemover } from '../../src/storage/recovery/file-remover.ts';
import { MemoryDisk } from './memory-disk.ts';
import { directory, Life, Server, serverAfter } from './quick-server.ts';
import { steppingClock } from './store-support.ts';

/** A stopped server's files: a snapshot, a later checkpoint, and the log from before the snapshot on. */
async function stopped() {
  const server = await serverAfter(123, 8);
  await server.stop();
  const { disk } = server;
  const names = [...(await disk.list(directory))].sort();
  const snapshot = names.find((name) => parseFileName(name).kind === 'snapshot');
  const { index } = parseFileName(snapshot).id;
  return {
    disk,
    snapshot,
    index,
    later: names.find((name) => parseFileName(name).last > index),
    remover: new FileRemover({ disk, directory, clock: steppingClock() }),
    flip: (name: string) =>
      disk.damage(`${directory}/${name}`, (bytes) => bytes.fill(bytes[90] ^ 1, 90, 91)),
  };
}

t.test('the checkpoint is removed only if a snapshot and its log are intact', async (t) => {
  for (const damaged of [undefined, 'snapshot', 'later']) {
    const files = await stopped();
    // What was true a moment ago is not enough for the last but one copy.
    files.remover.markVerified(files.snapshot);
    if (damaged) files.flip(files[damaged]);
    t.equal(await files.remover.remove('checkpoint', 123), !damaged, damaged);
    t.equal((await files.disk.list(directory)).includes('checkpoint'), !!damaged);
  }
});

t.test('nothing replaces the only snapshot, or the log after it', async (t) => {
  const { index, later, remover, snapshot } = await stopped();
  t.notOk(await remover.remove(snapshot, index));
  t.notOk(await remover.remove(later, parseFileName(later).last));
});

t.test('a damaged snapshot replaces nothing', async (t) => {
  const { flip, index, later, remover, snapshot } = await stopped();
  flip(snapshot);
  t.notOk(await remover.remove(later, index));
  t.ok(remover.isDamaged(snapshot));
});

t.test('a damaged file is set aside instead', async (t) => {
  const { disk, remover } = await stopped();
  remover.markDamaged('checkpoint');
  t.ok(await remover.remove('checkpoint', 123));
  t.match(
    (await disk.list(directory)).filter((name) => name.endsWith('checkpoint')),
    [/^corrupt-/],
  );
});

t.test('a scrub that comes before the store is loaded leaves it usable', async (t) => {
  const server = new Server(new MemoryDisk([directory]));
  t.same(await server.store.missingFiles(), []);
  await server.start();
  await t.resolves(server.write(new Life(seededRandom(7)).next()));
  await server.stop();
});
