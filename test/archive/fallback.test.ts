// Plan: long

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { verifyArchive } from '../../src/admin/offline/verification.ts';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { loadHashing } from '../../src/base/hashing.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { directoryPlace } from './restored.ts';
import { SimulatedDatabases } from './simulated-cluster.ts';
import { SimulatedSite } from './simulated-site.ts';

await loadHashing();

async function siteWithTwoSnapshots(settings = {}) {
  const site = new SimulatedSite(settings);
  const { writer } = site.start();
  for (const id of ['older', 'newer']) {
    await site.write(4);
    await site.until(() => writer.snapshot({ id })?.state === 'done', 'a snapshot');
  }
  await site.write(4);
  await site.run(3000);
  return { site, writer, objects: site.bucket.objects };
}

const skippedIn = async (site) =>
  (await restore(site.copy(), {}, new SimulatedDatabases(), hurriedClock)).skipped;
const timesIn = async (site) =>
  (await site.restoreRanges()).map(({ fromMs, untilMs }) => [fromMs, untilMs]);

for (const [what, pattern, isDeleted, key] of [
  ['a missing part', /parts\//, true],
  ['a corrupt part', /parts\//, false],
  ['a corrupt encrypted part', /parts\//, false, Buffer.alloc(32, 1)],
  ['a missing manifest', /snapshots\//, true],
  ['a corrupt manifest', /snapshots\//, false],
]) {
  t.test(`a restore gets past ${what}`, async (t) => {
    const { objects, site } = await siteWithTwoSnapshots({ key });
    const times = await timesIn(site);
    for (const [at, name] of site.names(pattern).reverse().entries()) {
      if (isDeleted) objects.delete(name);
      else objects.get(name)[40] ^= 1;
      t.equal(await site.restore(), 12);
      t.same(await timesIn(site), times);
      t.equal((await skippedIn(site)).length, what === 'a missing manifest' ? 0 : at + 1);
    }
    objects.delete(site.names(/log\//)[0]);
    await t.rejects(site.restore(), what === 'a missing manifest' ? /begins later/ : pattern);
  });
}

t.test('`backup verify` and the server report a snapshot that a restore skips', async (t) => {
  for (const which of [0, 1]) {
    const { objects, site, writer } = await siteWithTwoSnapshots();
    objects.get(site.names(/parts\//)[which])[40] ^= 1;
    const directory = await temporaryDirectory(t);
    for (const [name, bytes] of objects) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), bytes);
    }
    const request = { location: directoryPlace(directory), cluster: 'cluster' };
    await t.rejects(verifyArchive(request).next(), /parts.* is damaged/);
    await site.verified();
    t.ok(writer.progress.health.damagedMs);
  }
});

t.test('a corrupt log object is reported with the last time that can be restored', async (t) => {
  const { objects, site } = await siteWithTwoSnapshots();
  objects.get(site.names(/log\//).at(-1))[40] ^= 1;
  const { message } = await site.restore().catch((error) => error);
  t.equal(await site.restore({ beforeMs: Date.parse(/--at (\S+)/.exec(message)[1]) }), 11);
});

t.test('nothing remains of a snapshot that was restored in part', async (t) => {
  const directory = await temporaryDirectory(t);
  const files = new DatabaseFiles(directory, { only: 'app' });
  for (const name of ['app', 'other'])
    files.open(name).applyRemote([{ number: 1, content: emptyDatabasePage() }]);
  files.clear();
  t.same([files.existing.size, files.skipped, readdirSync(directory)], [0, [], []]);
});

t.test('a requested snapshot is done only when it reads back intact', async (t) => {
  const { objects, site, writer } = await siteWithTwoSnapshots();
  for (const id of ['parts', 'snapshots']) {
    objects.set = (name, bytes) =>
      Map.prototype.set.call(objects, name, name.includes(`/${id}/`) ? bytes.subarray(1) : bytes);
    await site.until(() => /read back/.test(writer.snapshot({ id }).problem), 'the problem shows');
    objects.set = Map.prototype.set;
    await site.until(() => writer.snapshot({ id }).state === 'done', 'the upload is repeated');
    t.same(await skippedIn(site), []);
  }
});
