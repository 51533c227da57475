// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { loadHashing } from '../../src/base/hashing.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sampleOf } from '../support/settings.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { MockBucket, mockEnvironment } from './mock-bucket.ts';
import { sqlite3 } from './restored.ts';
import { frozen } from './simulated-bucket.ts';
import { SimulatedSite } from './simulated-site.ts';

t.setTimeout(600_000);
await loadHashing();

const day = 86_400_000;
const allButLease = /^(?!cluster\/writer)/;

/** Returns an archive of two timelines. The second has several snapshots, with log after each. */
async function filledSite() {
  const site = new SimulatedSite({ verifyIntervalMs: 10_000, keepMs: 4 * day });
  const { writer } = site.start();
  await site.write(8);
  site.bucket.objects.delete(site.names(/log\//)[1]);
  for (const id of ['a', 'b']) {
    await site.until(() => writer.snapshot({ id })?.state === 'done', 'a snapshot is uploaded');
    await site.write(2);
  }
  return site;
}

function freeze(site, names) {
  for (const name of names) frozen.add(site.bucket.objects.get(name));
}

/** Asserts that verifications finish without a problem, and that the newest state restores. */
async function expectHealthy(t, site, what) {
  await site.verified();
  await site.run(15_000);
  const { health, problem, timeline } = site.servers[0].writer.progress;
  const found = [problem, health.damage, await site.restore()];
  t.strictSame(found, [undefined, undefined, site.log.entries.length], what);
  return { timeline, count: health.unreadable?.count ?? 0 };
}

t.test('no unreadable object stops a verification, or costs the newest state', async (t) => {
  const { length } = (await filledSite()).names(allButLease);
  const outcomes = { untouched: 0, skipped: 0, replaced: 0 };
  for (let at = 0; at < length; at++) {
    const site = await filledSite();
    const name = site.names(allButLease)[at];
    freeze(site, [name]);
    const isRestorable = (await site.restore().catch(() => 0)) === site.log.entries.length;
    const { count, timeline } = await expectHealthy(t, site, name);
    if (name.includes('/log/'))
      t.equal(timeline, isRestorable ? 2 : 3, 'a new timeline only if needed');
    outcomes[timeline > 2 ? 'replaced' : count > 0 ? 'skipped' : 'untouched']++;
  }
  t.ok(outcomes.skipped > 0 && outcomes.replaced > 0, JSON.stringify(outcomes));
});

t.test('an archive that is cold throughout is replaced, and expires', async (t) => {
  for (const restarts of sampleOf('COLD_RESTARTS', [true, false], 1)) {
    const site = await filledSite();
    const cold = site.names(/log\/0|parts|snapshots|digests|timeline(-copy)?$/);
    freeze(site, site.names(allButLease));
    if (restarts) site.start();
    await site.write(2);
    t.equal((await expectHealthy(t, site, 'at first')).timeline, 3);
    for (let days = 0; days < 8; days++) {
      site.skip(day);
      await site.run(20_000);
    }
    t.same(await expectHealthy(t, site, 'in the end'), { timeline: 3, count: 0 });
    t.same(
      cold.filter((name) => site.bucket.objects.has(name) && name.includes('timelines/')),
      [],
    );
  }
});

t.test('a bucket that refuses every read is not taken for damage', async (t) => {
  const site = await filledSite();
  const { objects } = site.bucket;
  const get = objects.get.bind(objects);
  const { damagedMs } = site.servers[0].writer.progress.health;
  objects.get = (name) => {
    const copy = get(name) && Buffer.from(get(name));
    if (copy) frozen.add(copy);
    return copy;
  };
  await site.until(() => site.servers[0].writer.progress.problem, 'the problem is reported');
  objects.get = get;
  t.same(await expectHealthy(t, site, 'afterwards'), { timeline: 2, count: 0 });
  t.equal(site.servers[0].writer.progress.health.damagedMs, damagedMs);
});

t.test('status and the commands accept an old snapshot in cold storage', async (t) => {
  // biome-ignore lint/style/noProcessEnv: the server inherits the credentials
  Object.assign(process.env, mockEnvironment);
  const bucket = await MockBucket.start(t);
  const where = ['s3://bucket/path', '--backup-endpoint', bucket.endpoint];
  const flags = ['--backup-to', ...where, '--backup-verify-interval', '2s'];
  const cluster = await steadyCluster(t, 1, flags);
  const servers = ['--servers', cluster.addresses.join()];
  const run = (...words) => dqlited(words, mockEnvironment);
  await run('sql', ...servers, 'app', 'CREATE TABLE t (v)');
  await run('backup', 'snapshot', ...servers);
  const cold = [...bucket.objects.keys()].filter((key) => key.includes('/parts/'));
  await run('sql', ...servers, 'app', 'INSERT INTO t VALUES (1)');
  await run('backup', 'snapshot', ...servers);
  bucket.intercept = ({ fail, key, method }) =>
    method === 'GET' && cold.includes(key) && fail(403, 'InvalidObjectState');
  await until(
    async () => (await cluster.status(cluster.nodes[0])).archive.unreadable,
    () => 'a verification has skipped the snapshot',
  );
  const status = await run('status', ...servers);
  t.match(status, { code: 0, out: /verified .* ago, older objects that cannot be read: 1/ });
  t.match(await run('backup', 'verify', '--from', ...where), { code: 0 });
  const file = join(await temporaryDirectory(t), 'app.db');
  await run('restore', '--from', ...where, '--database', 'app', file);
  t.equal(sqlite3(file, 'SELECT v FROM t'), '1');
});
