// Plan: long

import t from 'tap';
import { logName } from '../../src/archive/format/names.ts';
import { removeExpired } from '../../src/archive/writer/expiry.ts';
import { loadHashing } from '../../src/base/hashing.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { damaged, pickObject } from './random-damage.ts';
import { SimulatedLog } from './simulated-cluster.ts';
import { SimulatedSite } from './simulated-site.ts';

t.setTimeout(1_200_000);
await loadHashing();

const minute = 60_000;
const day = 24 * 60 * minute;
const key = Buffer.alloc(32, 1);

async function siteWithWrites(settings = {}) {
  const site = new SimulatedSite(settings);
  const { writer } = site.start();
  await site.write(10);
  return { site, writer, objects: site.bucket.objects };
}

t.test('a missing object is reported, and a new snapshot replaces it', async (t) => {
  const { objects, site, writer } = await siteWithWrites();
  objects.delete(site.names(/log\//)[0]);
  t.same(await site.restoreRanges(), []);
  await site.until(() => writer.progress.health.damage, 'the damage is reported');
  await site.verified();
  t.equal(writer.progress.health.damage, undefined);
  t.equal(await site.restore(), 10);
  t.match(await site.restoreRanges(), [{ timeline: 2, snapshots: 1 }]);
});

async function siteWithTwoSnapshots(settings) {
  const found = await siteWithWrites(settings);
  const { site, writer } = found;
  for (const id of ['a', 'b']) {
    await site.write(2);
    await site.until(() => writer.snapshot({ id }).state === 'done', 'a snapshot is uploaded');
  }
  return found;
}

t.test('a deleted manifest is reported, and replaced if it was the newest', async (t) => {
  for (const at of [0, 1]) {
    const { objects, site, writer } = await siteWithTwoSnapshots();
    t.equal(writer.progress.health.damagedMs, undefined);
    objects.delete(site.names(/snapshots\//)[at]);
    await site.until(() => writer.progress.health.damagedMs, 'the loss is reported');
    await site.run(10_000);
    t.equal(site.names(/timelines.*snapshots\//).length, at);
    t.equal(await site.restore(), 14);
  }
});

t.test('nothing expires in favor of an incomplete snapshot', async (t) => {
  const { objects, site } = await siteWithTwoSnapshots();
  objects.delete(site.names(/parts\//)[0]);
  const archive = site.copy();
  const timeline = await archive.newestTimeline();
  const [, { timeMs }] = await timeline.snapshots();
  await removeExpired(archive, timeline.name, timeMs, timeMs + day);
  t.ok(await timeline.hasFirstEntry());
});

t.test('losing a timeline along with the lease does not hide the earlier ones', async (t) => {
  const { objects, site } = await siteWithWrites();
  objects.delete(site.names(/log\//).at(-2));
  for (const lost of [/writer/, /writer|000002-\w+\/snapshots/]) {
    for (const name of site.names(lost)) objects.delete(name);
    site.start();
    await site.write(10);
  }
  t.match(await site.restoreRanges(), [{ timeline: 1 }, { timeline: 3 }]);
});

t.test('an outage just before the upgrade of the format leaves no gap', async (t) => {
  const { objects, site } = await siteWithWrites();
  const [server] = site.servers;
  server.isAlive = false;
  // Rewrite the archive in format 1, which has no hashes.
  const timeline = await site.copy().newestTimeline();
  for await (const piece of timeline.log(0)) {
    const { entries } = await timeline.readLog(piece);
    objects.set(logName('cluster', piece), await timeline.packLog({ entries, chain: undefined }));
  }
  for (const name of site.names(/digests\//)) objects.delete(name);
  await site.write(10);
  const { acknowledgedMs, index } = site.log.writes.at(-3);
  server.source.hear(20);
  server.source.takeSnapshot();
  site.start();
  await site.write(10);
  t.equal(await site.restore({ beforeMs: acknowledgedMs + 1 }), index);
  t.match(await site.restoreRanges(), [{ timeline: 1 }, { cause: 'upgrade' }]);
});

t.test('a corrupt object is found at startup, and kept out of the listed ranges', async (t) => {
  const { objects, site } = await siteWithWrites();
  objects.get(site.names(/log\//)[2])[60] ^= 1;
  await t.rejects(site.restore(), /damaged/);
  site.start();
  await site.run(15_000);
  t.equal(await site.restore(), 10);
  t.match(await site.restoreRanges(), [{ timeline: 1 }, { timeline: 2 }]);
  t.equal(site.names(/damaged\//).length, 1);
});

t.test('after each verification, the newest state and all listed ranges restore', async (t) => {
  const first = testSeed;
  const seeds = numberSetting('HEALING_SEEDS', { short: 1, full: 1, nightly: 100 });
  for (let seed = first; seed < first + seeds; seed++) {
    const keepMs = seed % 2 === 0 ? 2 * minute : day;
    const site = new SimulatedSite(
      { keepMs, verifyIntervalMs: 10_000, key: seed % 3 === 0 ? key : undefined },
      seed,
    );
    const { bucket, log, random } = site;
    const write = () => log.grow().then(() => site.clock.after(random.int(1, 4000), write));
    void write();
    for (const id of [0, 1, 2]) site.start(id);
    const rounds = async () => {
      for (let round = 0; round < 8; round++) {
        await site.run(random.int(12_000, 25_000));
        for (let count = random.int(1, 3); count > 0; count--) {
          const name = pickObject(random, site.names(/./));
          const bytes = damaged(random, bucket.objects.get(name));
          if (bytes === undefined) bucket.objects.delete(name);
          else bucket.objects.set(name, bytes);
        }
        const [victim, committed] = [random.int(0, 2), log.entries.length];
        await site.run(random.int(1500, 8000));
        site.servers[victim].isAlive = false;
        await site.verified();
        if ((await site.restore()) < committed) throw new Error('the newest state is stale');
        await site.restoreRanges();
        site.start(victim);
      }
    };
    t.equal(
      await rounds().catch(({ message }) => message),
      undefined,
      `TEST_SEED=${seed} HEALING_SEEDS=1`,
    );
  }
});

t.test(
  'at one write a week, a lifecycle rule of twice `keep` finds nothing to delete',
  async (t) => {
    const days = numberSetting('ARCHIVE_DAYS', { short: 15, full: 15, nightly: 365 });
    for (const keepMs of sampleOf('LIFECYCLE_KEEPS', [4 * day, 30 * day], 1)) {
      const site = new SimulatedSite({ keepMs });
      const { bucket, log } = site;
      await site.write(3);
      // Starting from a snapshot gives the timeline a record, which must not grow old either.
      const { source } = site.start(0, { trailing: 2 });
      source.hear(3);
      source.takeSnapshot();
      await site.run(20_000);
      site.start(1);
      const [storedMs, beganMs] = [new WeakMap(), log.wallMs];
      let oldestMs = 0;
      for (let today = 0; today < days; today++) {
        if (today % 7 === 0) await site.write(1);
        if (today % 5 === 0) site.start(today % 2);
        for (let quarter = 0; quarter < 4; quarter++) {
          site.skip(day / 4);
          await site.run(12_000);
          for (const [name, bytes] of bucket.objects) {
            storedMs.set(bytes, storedMs.get(bytes) ?? log.wallMs);
            oldestMs = Math.max(oldestMs, log.wallMs - storedMs.get(bytes));
            if (log.wallMs - storedMs.get(bytes) > 2 * keepMs) bucket.objects.delete(name);
          }
        }
        if ((await site.restore()) !== log.entries.length) t.fail(`day ${today} is stale`);
        await site.restore({ beforeMs: Math.max(beganMs, log.wallMs - keepMs) });
        if ((await site.restoreRanges()).length !== 1) t.fail(`day ${today} has a gap`);
      }
      t.ok(
        oldestMs < 1.6 * keepMs,
        `the oldest object was ${(oldestMs / keepMs).toFixed(2)} times \`keep\``,
      );
      t.equal(site.names(/timeline$/).length, 1);
      t.notOk(site.servers.some(({ writer }) => writer.progress.health.damagedMs));
    }
  },
);

t.test('old states expire although nothing is written', async (t) => {
  const { site } = await siteWithWrites({ keepMs: minute });
  const target = { beforeMs: site.log.writes[7].acknowledgedMs };
  await site.restore(target);
  const old = site.names(/log|parts|snapshots|digests/);
  await site.run(90_000);
  const { message } = await site.restore(target).catch((error) => error);
  const [, earliest] = /begins later: the earliest time that can be restored is (\S+)/.exec(
    message,
  );
  t.equal(await site.restore({ beforeMs: Date.parse(earliest) }), 10);
  await t.rejects(site.restore({ beforeMs: Date.parse(earliest) - 1 }), /begins later/);
  t.same(
    site.names(/./).filter((name) => old.includes(name)),
    [],
  );
  site.start();
  await site.write(5);
  t.match(await site.restoreRanges(), [{ timeline: 1 }], 'the timeline continues without its log');
});

t.test('a vanished archive is reported until it is back or the loss is acknowledged', async (t) => {
  const { objects, site } = await siteWithWrites();
  const share = new Map(objects);
  const hasVanished = async () => {
    await site.write(10);
    return site.servers[0].writer.progress.hasVanished;
  };
  objects.delete('cluster/writer');
  t.equal(await hasVanished(), false, 'the lease alone is not the archive');
  share.set('cluster/writer', objects.get('cluster/writer'));
  objects.clear();
  t.equal(await hasVanished(), true);
  const { writer } = site.start();
  t.equal(await hasVanished(), true, 'after a restart');
  objects.clear();
  for (const [name, bytes] of share) objects.set(name, bytes);
  t.equal(await hasVanished(), false);
  t.equal(await site.restore(), site.log.entries.length);
  objects.clear();
  t.equal(await hasVanished(), true);
  writer.snapshot({ id: 'a', acknowledges: true });
  t.equal(await hasVanished(), false);
});

t.test('a snapshot that is under way does not hide that the archive has vanished', async (t) => {
  const { objects, site, writer } = await siteWithWrites();
  site.bucket.deathAt = (step) => {
    if (step !== 'put parts') return;
    objects.clear();
    site.bucket.deathAt = () => {};
  };
  await site.until(() => writer.snapshot({ id: 'a' })?.state === 'done', 'a snapshot is uploaded');
  t.equal(writer.progress.hasVanished, true);
  t.equal(await site.restore(), 10);
});

t.test('only a neighbor that had stopped counts as a predecessor', async (t) => {
  const { site } = await siteWithWrites();
  const predecessorOf = async (id, name, forMs, others = []) => {
    const log = new SimulatedLog(site.clock, site.random);
    const { writer } = site.start(id, { name, log, otherAddresses: async () => others });
    await Promise.all([log.grow(), site.run(forMs)]);
    return writer.progress.health.predecessor;
  };
  t.equal(await predecessorOf(1, 'neighbor', 3 * minute), undefined);
  site.servers[0].isAlive = false;
  t.equal(await predecessorOf(2, 'heir', 20_000, ['server 0']), 'cluster', 'at the same address');
  t.equal(await predecessorOf(3, 'successor', 5 * minute), 'cluster', 'once its rest is over');
});

t.test(
  "a recovered copy stays out of the original's archive, even while that restarts",
  async (t) => {
    const { site } = await siteWithWrites();
    const log = new SimulatedLog(site.clock, site.random);
    const copy = site.start(1, {
      log,
      self: { server: '0', address: 'copy', cluster: 'recovered' },
    });
    await Promise.all([log.grow(), site.write(10)]);
    t.match(copy.writer.progress.problem, /recovered from the other/);
    site.servers[0].isAlive = false;
    await site.run(minute);
    site.start();
    await site.write(5);
    t.equal(await site.restore(), 25);
    t.same(site.names(/timelines/), []);
  },
);

t.test('unencrypted objects are reported until they have expired', async (t) => {
  const { site } = await siteWithWrites({ keepMs: minute });
  site.settings.key = key;
  const { writer } = site.start();
  await site.verified();
  t.equal(writer.progress.health.hasUnencrypted, true);
  await site.until(() => !writer.progress.health.hasUnencrypted, 'they expire');
  const isPlain = (name) => !String(site.bucket.objects.get(name)).startsWith('dqlited1');
  t.same(site.names(/./).filter(isPlain), ['cluster/writer']);
});

t.test('a server with the wrong key changes nothing', async (t) => {
  const { site } = await siteWithWrites({ key });
  site.servers[0].isAlive = false;
  await site.run(1000);
  const names = site.names(/./);
  site.settings.key = Buffer.alloc(32, 2);
  const { writer } = site.start();
  await site.run(minute);
  t.match(writer.progress.problem, /another key/);
  t.same(site.names(/./), names);
});

t.test('verification keeps to its rate', async (t) => {
  const { site } = await siteWithWrites({ verifyBytesPerSecond: 64 * 1024 });
  await site.write(30);
  const [beganMs, count] = [site.log.wallMs, site.names(/log\//).length];
  site.start();
  await site.verified();
  t.ok(site.log.wallMs - beganMs > count * 1000);
});

t.test('looking after an idle archive takes few requests', async (t) => {
  const { site } = await siteWithWrites();
  const pass = async (steps, stepMs) => {
    for (let step = 0; step < steps; step++) {
      site.skip(stepMs);
      await site.run(10_000);
    }
  };
  await pass(45, day);
  site.bucket.requests.length = 0;
  await pass(48, day / 48);
  const { length } = site.bucket.requests.filter((step) => !step.endsWith('writer'));
  t.ok(length > 0 && length < 500, `${length} requests a day, apart from the lease`);
});
