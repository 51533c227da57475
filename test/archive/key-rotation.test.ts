// Plan: long

import assert from 'node:assert/strict';
import t from 'tap';
import { Keyring, keyFingerprint } from '../../src/archive/format/keyring.ts';
import { restorableRanges } from '../../src/archive/restore/periods.ts';
import { loadHashing } from '../../src/base/hashing.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { keyA, keyB, keyC } from './key-files.ts';
import { SimulatedSite } from './simulated-site.ts';

t.setTimeout(1_200_000);
await loadHashing();

const seeds = numberSetting('ROTATION_SEEDS', { short: 2, full: 2, nightly: 300 });
const minute = 60_000;

/** Returns the fingerprints of the keys that each timeline's objects are encrypted with. */
async function keysByTimeline(site: SimulatedSite): Promise<string[][]> {
  const found = new Map<string, Set<string>>();
  for (const name of site.names(/^(?!.*(writer$|jumps\/|log\/9000))/)) {
    const { key } = await new Keyring([keyA, keyB, keyC]).open(name, site.bucket.objects.get(name));
    const timeline = /timelines\/([^/]+)/.exec(name)?.[1] ?? '';
    found.set(timeline, (found.get(timeline) ?? new Set()).add(keyFingerprint(key)));
  }
  return [...found.values()].map((keys) => [...keys]);
}

function writerOf(site: SimulatedSite) {
  return site.servers.find(
    ({ id, isAlive, writer }) => isAlive && writer.progress.writer === `server ${id}`,
  );
}

function untilKey(site: SimulatedSite, key: Buffer | undefined): Promise<void> {
  const sinceAt = site.clock.now();
  const isDone = ({ writer: { progress } }) =>
    progress.key === keyFingerprint(key) && progress.completeAt > sinceAt;
  return site.until(() => site.servers.every(isDone), 'all members see the key in use');
}

t.test('rotations leave no gap and mix no keys, even if the writer dies during one', async (t) => {
  for (let seed = testSeed; seed < testSeed + seeds; seed++) {
    const first = seed % 2 === 0 ? [] : [keyA];
    const site = new SimulatedSite({ key: first }, seed);
    for (const slot of [0, 1, 2]) site.start(slot, { leads: slot === 0 });
    let isWriting = true;
    const write = () => void site.log.grow().then(() => isWriting && site.clock.after(400, write));
    write();
    await untilKey(site, first[0]);
    for (const keys of [
      [keyB, ...first],
      [keyC, keyB, ...first],
    ]) {
      site.settings.key = keys;
      for (const slot of [0, 1, 2]) {
        site.start(slot, { leads: slot === 0 });
        if (slot < 2) await site.run(site.random.int(0, 8000));
      }
      if (seed % 3 > 0) {
        // The writer dies before the new snapshot is complete, or just after.
        const pattern = seed % 3 === 1 ? /parts/ : /snapshots/;
        const before = site.names(pattern).length;
        await site.until(
          () =>
            site.names(pattern).length > before ||
            writerOf(site)?.writer.progress.key === keyFingerprint(keys[0]),
          'the upload begins',
        );
        const { id } = writerOf(site) ?? site.servers[1];
        site.servers[id].isAlive = false;
        await site.run(site.random.int(0, 25_000));
        site.start(id, { leads: id === 0 });
      }
      await untilKey(site, keys[0]);
    }
    isWriting = false;
    await site.run(1000);
    await untilKey(site, keyC);

    const label = `seed ${seed}`;
    const found = await keysByTimeline(site);
    t.same(
      found.filter((keys) => keys.length > 1),
      [],
      `${label}: no timeline has two keys`,
    );
    const ranges = await restorableRanges(site.copy());
    t.same(
      ranges.filter(({ fromMs }, at) => at > 0 && fromMs > ranges[at - 1].untilMs + 1),
      [],
      `${label}: no gap`,
    );
    const moments = site.log.writes.map(({ acknowledgedMs }) => acknowledgedMs + 1);
    const edges = ranges.slice(1).flatMap(({ fromMs }) => [fromMs - 1, fromMs]);
    for (const beforeMs of [...moments.filter((_, at) => at % 5 === 0), ...edges]) {
      await site.restore({ beforeMs }).catch((error) => assert.fail(`${label}: ${error.message}`));
    }
    site.settings.key = keyC;
    t.equal(await site.restore(), site.log.entries.length, `${label}: the last key suffices`);
  }
});

t.test('a writer that dies just before it publishes the new timeline leaves no gap', async (t) => {
  for (const first of [[], [keyA]]) {
    const site = new SimulatedSite({ key: first });
    for (const slot of [0, 1, 2]) site.start(slot, { leads: slot === 0 });
    let isWriting = true;
    const write = () => void site.log.grow().then(() => isWriting && site.clock.after(400, write));
    write();
    await untilKey(site, first[0]);
    const { objects } = site.bucket;
    let dead = null;
    objects.set = (name, bytes) => {
      if (dead || !/timelines\/.*\/timeline$/.test(name))
        return Map.prototype.set.call(objects, name, bytes);
      dead = writerOf(site);
      dead.isAlive = false;
    };
    site.settings.key = [keyB, ...first];
    for (const slot of [0, 1, 2]) site.start(slot, { leads: slot === 0 });
    await site.until(() => dead, 'the writer publishes');
    await site.run(25_000);
    site.start(dead.id, { leads: dead.id === 0 });
    await untilKey(site, keyB);
    isWriting = false;
    await site.run(3000);

    const ranges = await site.restoreRanges();
    t.same(
      ranges.map(({ cause }) => cause),
      ['first', 'key'],
    );
    // A write in the first timeline's last millisecond extends its range by another.
    const overlapMs = ranges[0].untilMs + 1 - ranges[1].fromMs;
    t.ok(overlapMs === 0 || overlapMs === 1, `the ranges overlap by ${overlapMs} ms`);
    site.settings.key = keyB;
    t.equal(await site.restore(), site.log.entries.length);
  }
});

t.test('the key does not change while a member lacks it, whichever member writes', async (t) => {
  const site = new SimulatedSite({ key: keyA });
  site.start(0, { keys: [keyA] });
  await site.write(10);
  const { writer } = site.start(1, { keys: [keyB, keyA], leads: false });
  await site.write(20);
  t.match(writer.progress, { writer: 'server 1', obstacleToKey: /lacks the key/ });
  t.same(await keysByTimeline(site), [[keyFingerprint(keyA)]]);
});

t.test('a single server that is given a key writes no more plaintext', async (t) => {
  const site = new SimulatedSite({ otherAddresses: async () => [] });
  const { source, writer } = site.start();
  await site.write(10);
  await Promise.all([writer.stop(), site.run(5000)]);
  const before = site.names(/^cluster\/log\/0/);
  source.openSnapshot = async () => undefined;
  site.settings.key = keyA;
  site.start();
  await site.write(10);
  t.same(site.names(/^cluster\/log\/0/), before);
  t.equal(await site.restore(), 20);
});

t.test('a timeline whose key was removed early is left intact, and then expires', async (t) => {
  const site = new SimulatedSite({ key: keyA, keepMs: 10 * minute });
  for (const key of [[keyA], [keyB, keyA], [keyC, keyB]]) {
    site.settings.key = key;
    site.start();
    await site.write(10);
    await untilKey(site, key[0]);
  }
  const before = site.names(/^cluster\/(log|timelines\/000002)/);
  site.settings.key = keyC;
  const { writer } = site.start();
  await site.verified();
  t.match(writer.progress, { problem: undefined, health: { damagedMs: undefined } });
  t.same(Object.values(writer.progress.health.keys), [keyA, keyB, keyC].map(keyFingerprint));
  t.same(site.names(/^cluster\/(log|timelines\/000002)/), before);
  await site.run(13 * minute);
  t.same(Object.values(writer.progress.health.keys), [keyFingerprint(keyC)]);
  t.same(await keysByTimeline(site), [[keyFingerprint(keyC)]]);
});

t.test("the lost record of an earlier timeline is repaired with that timeline's key", async (t) => {
  const site = new SimulatedSite();
  for (const key of [[keyA], [keyB, keyA], [keyC, keyB, keyA]]) {
    site.settings.key = key;
    site.start();
    await site.write(10);
    await untilKey(site, key[0]);
  }
  const [record] = site.names(/timeline$/);
  site.bucket.objects.delete(record);
  await site.verified();
  t.ok(site.bucket.objects.has(record));
  t.same(
    await keysByTimeline(site),
    [keyA, keyB, keyC].map((key) => [keyFingerprint(key)]),
  );
});

for (const [what, keys] of [
  ['another key', [keyB]],
  ['no key', []],
] as const) {
  t.test(`a member with ${what} leaves the lease to one that can decrypt`, async (t) => {
    const site = new SimulatedSite({ key: keyA });
    site.start(0);
    await site.write(10);
    const { writer } = site.start(1, { keys, leads: false });
    await site.write(20);
    t.match(writer.progress, { writer: 'server 0', problem: /key/ });
    t.equal(await site.restore(), 30);
  });
}
