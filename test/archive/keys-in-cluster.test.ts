// Plan: long, parts 2

import t, { type Test } from 'tap';
import { keyFingerprint } from '../../src/archive/format/keyring.ts';
import { nodeClock } from '../../src/runtime/process/node-clock.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { Load } from '../support/load.ts';
import { isInThisPart, numberSetting, testSeed } from '../support/settings.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { keyA, keyB, keyC, keyFileOf, untilArchived } from './key-files.ts';
import { MockBucket, mockEnvironment } from './mock-bucket.ts';
import { directoryPlace, restoredFiles, sqlite3 } from './restored.ts';

t.setTimeout(1_200_000);
// biome-ignore lint/style/noProcessEnv: the servers inherit the credentials for the mock
Object.assign(process.env, mockEnvironment);

const members = numberSetting('ROTATION_MEMBERS', { short: 1, full: 1, nightly: 3 });
const rotations = numberSetting('ROTATIONS', { short: 1, full: 1, nightly: 2 });
const stores = numberSetting('ROTATION_STORES', { short: 1, full: 1, nightly: 2 });
const moments = numberSetting('ROTATION_MOMENTS', { short: 4, full: 4, nightly: 100 });

async function storeOf(t: Test, isBucket: boolean) {
  const server = isBucket ? await MockBucket.start(t) : undefined;
  const location = server?.location ?? directoryPlace(await temporaryDirectory(t));
  const endpoint = server ? ['--backup-endpoint', server.endpoint] : [];
  return { location, endpoint };
}

for (const [at, store] of ['a directory', 'a bucket'].slice(0, stores).entries()) {
  if (!isInThisPart(at)) continue;
  t.test(`every moment in ${store} stays restorable while the key changes`, async (t) => {
    const { endpoint, location } = await storeOf(t, at > 0);
    const keys = [keyA];
    const file = await keyFileOf(t, ...keys);
    const flags = ['--backup-to', location.to, ...endpoint, '--backup-interval', '200'];
    const cluster = await steadyCluster(t, members, [...flags, ...file.flags]);
    const load = await Load.start(cluster.addresses, 8);
    t.teardown(() => load.close());
    await load.more(20);
    await untilArchived(cluster, cluster.nodes[0], keyA, location);
    const beganMs = Date.now();
    for (const key of [keyB, keyC].slice(0, rotations)) {
      keys.unshift(key);
      file.write(...keys);
      // The leader is killed instead of stopped: before the others restart, or after.
      const leader = await cluster.leader();
      const order = cluster.nodes.filter((node) => node !== leader);
      order.splice((testSeed + keys.length) % 2 === 0 ? 0 : 2, 0, leader);
      for (const node of order) {
        await (node === leader ? node.process.kill() : node.process.stop());
        await cluster.start(node);
        await load.more(20);
      }
      await untilArchived(cluster, leader, key, location);
    }
    await load.stop();
    const endedMs = Date.now();
    const list = ['backup', 'list', '--from', location.to, ...endpoint, ...file.flags];
    let ranges = [];
    await until(
      async () => {
        ranges = JSON.parse((await dqlited([...list, '--json'], location.environment)).out);
        return Date.parse(ranges.at(-1).until) > endedMs;
      },
      () => 'the archive has the last write',
    );
    t.same([...new Set(ranges.map(({ key }) => key))], keys.map(keyFingerprint).reverse());
    t.same(
      ranges.filter(
        ({ from }, i) => i > 0 && Date.parse(from) > Date.parse(ranges[i - 1].until) + 1,
      ),
      [],
      'no gap',
    );
    t.match(
      (await dqlited(list, location.environment)).err,
      `key ${keyFingerprint(keyA)} is needed until`,
    );

    const missingAt = async (beforeMs: number | undefined) => {
      const files = await restoredFiles(
        t,
        { ...location, keyFile: file.path },
        beforeMs,
        nodeClock,
      );
      const rows = new Set(sqlite3(files.get('app'), 'SELECT value FROM load').split('\n'));
      return [...load.acknowledgedAtMs].filter(
        ([value, atMs]) => atMs < (beforeMs ?? endedMs + 1) && !rows.has(String(value)),
      );
    };
    const edges = ranges.slice(1).flatMap(({ from }) => [Date.parse(from) - 1, Date.parse(from)]);
    const step = (endedMs - beganMs) / moments;
    const spread = Array.from({ length: moments }, (_, i) => Math.floor(beganMs + i * step));
    for (const beforeMs of [...edges, ...spread]) t.same(await missingAt(beforeMs), []);
    file.write(keys[0]);
    t.same(await missingAt(undefined), [], 'the last key alone restores the newest state');
    t.comment(`${load.acknowledged.length} writes, ${edges.length + moments} restores`);
  });
}
