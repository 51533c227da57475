// Plan: long

import t from 'tap';
import { decodeHolder } from '../../src/archive/format/holder.ts';
import { maxRestMs } from '../../src/archive/lease/writer-lease-rest.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { loadHashing } from '../../src/base/hashing.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { numberSetting, sampleOf } from '../support/settings.ts';
import { SimulatedBucket } from './simulated-bucket.ts';
import { SimulatedDatabases, SimulatedLog } from './simulated-cluster.ts';
import { SimulatedSite } from './simulated-site.ts';

t.setTimeout(1_200_000);
await loadHashing();

const minute = 60_000;
const hour = 60 * minute;

/** Starts a cluster whose server 0 leads, writes to it, and waits until its writer rests. */
async function idleCluster({ count = 3, settings = {}, isAtomic = true } = {}) {
  const site = new SimulatedSite(settings, 1, isAtomic);
  const ids = Array.from({ length: count }, (_, id) => id);
  for (const id of ids) site.start(id, { leads: id === 0 }).source.members = ids.map(BigInt);
  await site.write(5);
  await site.run(20_000);
  return site;
}

const leaseOf = (site) => decodeHolder(site.bucket.objects.get('cluster/writer'));
const writerOf = (site) => site.servers.find(({ id }) => String(id) === leaseOf(site).server);
const ageOf = (site, { writer }) => site.clock.now() - writer.progress.completeAt;

/** Makes the cluster as old as if it had been idle for that long. */
async function age(site, forMs) {
  // The members would take the jump for the writer's silence, so let the writer go first.
  const { renewal } = leaseOf(site);
  const others = site.servers.filter((one) => one !== writerOf(site));
  for (const one of others) one.isPaused = true;
  site.skip(forMs);
  await site.until(() => leaseOf(site).renewal > renewal, 'the writer renews');
  for (const one of others) one.isPaused = false;
  await site.run(20_000);
  // If the writer renewed before it had heard from the leader again, its rests start over.
  for (let minutes = 0; minutes < 10 && leaseOf(site).restMs < maxRestMs; minutes++)
    await site.run(minute);
}

/** Returns the number of requests that the servers make in the given time. */
async function requestsIn(site, forMs) {
  site.bucket.requests.length = 0;
  await site.run(forMs);
  return site.bucket.requests.length;
}

/** Starts a second cluster with a copy of the first one's log. */
function cloneOf(site, ids, { cluster = 'cluster', host = 'clone', isVacant = false } = {}) {
  const log = new SimulatedLog(site.clock, site.random);
  log.entries = [...site.log.entries];
  return ids.map((id) => {
    const self = { server: String(id), address: `${host} ${id}`, cluster };
    const otherAddresses = async () => ids.map((other) => `${host} ${other}`);
    const server = site.start(site.servers.length, {
      id,
      log,
      self,
      otherAddresses,
      isVacant: async () => isVacant,
      leads: id === 0,
    });
    server.source.members = ids.map(BigInt);
    return server;
  });
}

t.test('an idle cluster makes at most 1000 requests a day', async (t) => {
  const hours = numberSetting('IDLE_HOURS', { short: 1, full: 1, nightly: 24 });
  for (const isAtomic of sampleOf('IDLE_STORES', [false, true], 1)) {
    const site = await idleCluster({ isAtomic });
    // A second timeline and snapshots make each check cost more.
    site.bucket.objects.delete(site.names(/log\//)[1]);
    for (const id of ['a', 'b']) {
      await site.write(1);
      await site.until(
        () => writerOf(site).writer.snapshot({ id })?.state === 'done',
        'a snapshot',
      );
    }
    t.equal((await site.restoreRanges()).at(-1).timeline, 2);
    await age(site, hour);
    if (hours < 24) await age(site, 24 * hour);
    const { run } = leaseOf(site);
    const perDay = ((await requestsIn(site, hours * hour)) * 24) / hours;
    t.ok(perDay <= 1000, `${perDay} a day ${isAtomic ? 'with' : 'without'} conditional writes`);
    t.equal(leaseOf(site).run, run, 'the writer has not changed');
    for (const server of site.servers) {
      t.match(server.writer.progress, { problem: undefined, writer: leaseOf(site).address });
      t.ok(ageOf(site, server) < 8000, 'each member knows that the archive is current');
    }
  }
});

t.test('and no more in the day after a member has gone down', async (t) => {
  const hours = numberSetting('IDLE_HOURS', { short: 1, full: 1, nightly: 24 });
  const site = await idleCluster();
  await age(site, hours < 24 ? 25 * hour : hour);
  const { run } = leaseOf(site);
  const down = site.servers.find((one) => !one.leads && one !== writerOf(site));
  down.isAlive = false;
  const silentFrom = site.clock.now() + 10_000;
  site.isSilent = (server) => server === down && site.clock.now() > silentFrom;
  const atFirst = await requestsIn(site, hour / 4);
  const later = await requestsIn(site, (hours - 1 / 4) * hour);
  const perDay = atFirst + (later * (24 - 1 / 4)) / (hours - 1 / 4);
  t.ok(perDay <= 1000, `${perDay} a day`);
  t.equal(leaseOf(site).run, run, 'the writer has not changed');
});

t.test('the writer also rests while entries wait for a long --backup-interval', async (t) => {
  const site = await idleCluster({ count: 1, settings: { intervalMs: hour } });
  await site.write(1);
  await site.run(10_000);
  t.equal(leaseOf(site).idleUntilMs, undefined, 'but it does not call the cluster idle');
  const { renewal } = leaseOf(site);
  await site.run(30_000);
  t.ok(leaseOf(site).renewal <= renewal + 3);
});

t.test('a member takes over from a resting writer that dies, without a gap', async (t) => {
  const site = await idleCluster();
  await age(site, hour);
  const writer = writerOf(site);
  t.equal(leaseOf(site).restMs, maxRestMs);
  writer.isAlive = false;
  const diedAt = site.clock.now();
  await site.write(2);
  await site.until(() => writerOf(site) !== writer, 'another member writes');
  t.ok(site.clock.now() - diedAt <= 14_000);
  await site.run(5000);
  t.match(await site.restoreRanges(), [{ timeline: 1 }]);
  t.equal(await site.restore(), 7);
});

t.test('a writer that stops hands over at once', async (t) => {
  const site = await idleCluster();
  const writer = writerOf(site);
  await Promise.all([writer.writer.stop(), site.run(4000)]);
  t.not(writerOf(site), writer);
});

t.test('members that restart do not wait for a writer that died while resting', async (t) => {
  const site = await idleCluster();
  await age(site, hour);
  const writer = writerOf(site);
  writer.isAlive = false;
  for (const { id, isAlive, leads } of site.servers) if (isAlive) site.start(id, { leads });
  await site.run(14_000);
  t.not(writerOf(site), writer);
});

t.test('the writer keeps renewing for a member that takes no heartbeats', async (t) => {
  const site = await idleCluster();
  const { run } = leaseOf(site);
  const other = site.servers.find((one) => !one.leads && one !== writerOf(site));
  site.isConnected = (_from, to) => to !== other;
  await site.run(2 * minute);
  t.match(leaseOf(site), { run, restMs: undefined });
  t.ok(ageOf(site, other) < 8000);
  site.isConnected = () => true;
  await site.run(20_000);
  t.ok(leaseOf(site).restMs > 0, 'and rests again afterwards');
});

t.test('a follower that lacks the log does not keep asking for the lease', async (t) => {
  const site = await idleCluster({ count: 1 });
  const joined = site.start(1, { leads: false, trailing: 0 });
  joined.source.hear(5);
  joined.source.takeSnapshot();
  for (const { source } of site.servers) source.members = [0n, 1n];
  await site.run(20_000);
  await age(site, hour);
  t.equal(leaseOf(site).server, '0');
  t.ok((await requestsIn(site, minute)) <= 1);
});

t.test('a member does not believe a writer whose storage it does not share', async (t) => {
  const site = await idleCluster();
  const { id } = site.servers.find((one) => !one.leads && one !== writerOf(site));
  const bucket = new SimulatedBucket(site.clock, site.random, true);
  for (const [name, bytes] of site.bucket.objects) bucket.objects.set(name, bytes);
  site.start(id, { leads: false, bucket });
  await site.run(minute);
  t.equal(site.servers.filter(({ writer }) => writer.progress.isSoleWriter).length, 2);
});

t.test('an idle cluster notices an outage, and a vanished archive, after one rest', async (t) => {
  const site = await idleCluster();
  await age(site, hour);
  site.bucket.weather.failures = 100;
  await site.run(maxRestMs + 20_000);
  for (const server of site.servers) {
    t.match(server.writer.progress.problem, /is not responding/);
    t.ok(ageOf(site, server) > 15_000);
  }
  site.bucket.weather.failures = 0;
  await site.run(minute);
  site.bucket.objects.clear();
  await site.run(maxRestMs + 20_000);
  t.ok(site.servers.every(({ writer }) => writer.progress.hasVanished));
  t.equal(await site.restore(), 5);
});

t.test('a restore to a time during a rest says what it presumes', async (t) => {
  const site = await idleCluster({ count: 1 });
  await age(site, hour);
  await site.run(minute);
  const at = (beforeMs) =>
    restore(
      site.copy(),
      { beforeMs, nowMs: site.log.wallMs },
      new SimulatedDatabases(),
      hurriedClock,
    );
  const { completeMs, idleUntilMs } = leaseOf(site);
  t.ok(completeMs < site.log.wallMs - 30_000);
  t.match(await at(completeMs), { index: 5, idleSinceMs: undefined });
  t.match(await at(site.log.wallMs), { index: 5, idleSinceMs: completeMs });
  await t.rejects(at(idleUntilMs + 1), /the archive ends at/);

  await site.write(1);
  t.equal(leaseOf(site).idleUntilMs, undefined, 'a write ends the presumption');
});

t.test('a restore to the present waits for a resting writer to wake', async (t) => {
  const site = await idleCluster({ count: 1 });
  await Promise.all([site.log.grow(), site.run(100)]);
  const { wallMs } = site.log;
  const target = { beforeMs: wallMs, nowMs: wallMs };
  const restored = restore(site.live(), target, new SimulatedDatabases(), site.clock);
  await site.run(20_000);
  t.match(await restored, { index: 6, idleSinceMs: undefined });
});

t.test('a recovered copy stays out of the archive of an idle original', async (t) => {
  const site = await idleCluster({ count: 1 });
  await age(site, hour);
  const { run } = leaseOf(site);
  const [copy] = cloneOf(site, [0], { cluster: 'recovered' });
  await Promise.all([copy.log.grow(), site.run(20_000)]);
  t.match(copy.writer.progress.problem, /may only be idle/);
  await site.run(2 * maxRestMs);
  t.match(copy.writer.progress.problem, /recovered from the other/);
  t.equal(leaseOf(site).run, run);
});

t.test('a recovered cluster takes over once the last rest has run out', async (t) => {
  const site = await idleCluster({ count: 1 });
  site.servers[0].isAlive = false;
  const [recovered] = cloneOf(site, [0], { cluster: 'recovered' });
  await Promise.all([recovered.log.grow(), site.run(leaseOf(site).restMs + 20_000)]);
  t.match(recovered.writer.progress, { writer: 'clone 0', problem: undefined, timeline: 1 });
});

t.test('a writer that was displaced during a rest adds nothing to the archive', async (t) => {
  const site = await idleCluster({ count: 1 });
  await age(site, hour);
  const [twin] = cloneOf(site, [0], { host: 'server' });
  await site.run(20_000);
  const names = site.names(/log\//);
  await site.write(1);
  t.same(site.names(/log\//), names);
  await site.run(2 * minute);
  t.match(site.servers[0].writer.progress.problem, /a copy of this server/);
  t.equal(twin.writer.progress.isSoleWriter, true, 'nor does it take the lease back');
});

t.test(
  'a clone at other addresses leaves the archive alone, even after its original stops',
  async (t) => {
    const site = await idleCluster();
    const originals = [...site.servers];
    const { run } = leaseOf(site);
    const clones = cloneOf(site, [0, 1, 2]);
    await Promise.all([clones[0].log.grow(), site.run(maxRestMs)]);
    for (const { writer } of originals) t.equal(writer.progress.problem, undefined);
    for (const original of originals) original.isAlive = false;
    await site.run(20 * minute);
    t.equal(leaseOf(site).run, run);
    for (const { writer } of clones) t.match(writer.progress.problem, /two clusters is a clone/);
  },
);

t.test('a cluster that has crashed and moved continues its archive', async (t) => {
  for (const isVacant of [true, false]) {
    const site = await idleCluster();
    for (const server of site.servers) server.isAlive = false;
    const [moved] = cloneOf(site, [0, 1, 2], { isVacant });
    await Promise.all([moved.log.grow(), site.run((isVacant ? 0 : leaseOf(site).restMs) + 30_000)]);
    t.match(moved.writer.progress, { writer: /^clone/, problem: undefined, timeline: 1 });
  }
});

t.test('two idle clones of a cluster do not take the lease from each other', async (t) => {
  const site = await idleCluster();
  const originals = [...site.servers];
  cloneOf(site, [0, 1, 2], { host: 'server' });
  await site.run(2 * minute);
  const { run } = leaseOf(site);
  await site.run(2 * maxRestMs);
  t.equal(leaseOf(site).run, run);
  for (const { writer } of originals) t.match(writer.progress.problem, /a copy of this server/);
});
