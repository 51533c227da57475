// Plan: long

import { openSync, readdirSync, readlinkSync } from 'node:fs';
import { dirname } from 'node:path';
import t from 'tap';
import type { TestServer } from '../../src/testing/index.ts';
import { packageModule } from '../support/embedded.ts';
import { untilAcknowledged } from '../support/unknown-outcome.ts';

const { startTestCluster } = await packageModule('testing');

t.test('a cluster for tests', async (t) => {
  const cluster = await startTestCluster(3);
  t.teardown(() => cluster.stop());
  const database = await cluster.connect('app');
  t.teardown(() => database.close());
  await untilAcknowledged(() =>
    database.exec('CREATE TABLE IF NOT EXISTS n (v INTEGER PRIMARY KEY)'),
  );
  let last = 0;
  const write = async () => {
    last++;
    const insert = () => database.exec('INSERT INTO n VALUES (?) ON CONFLICT DO NOTHING', [last]);
    // The old leader may receive the write before it learns that it was deposed, in which case the
    // outcome is unknown.
    await untilAcknowledged(insert);
  };
  await write();

  await t.test('continues when its leader is killed, again and again', async (t) => {
    const leaders: string[] = [];
    database.on('leader', (address) => leaders.push(address));
    for (let round = 0; round < 2; round++) {
      const leader = await cluster.leader();
      await cluster.kill(leader);
      t.equal(leader.isRunning, false);
      await write();
      const next = await cluster.leader();
      t.not(next, leader);
      t.equal(leaders.at(-1), next.address);
      await cluster.restart(leader);
    }
  });

  await t.test('has another leader when the leader is cut off', async (t) => {
    const leader = await cluster.leader();
    cluster.partition(leader);
    const next = await cluster.leader();
    t.not(next, leader);
    await write();
    cluster.heal();
    // Kill the third server, so that the next write can commit only if the old leader has rejoined
    // as a follower.
    await cluster.kill(cluster.servers.find((one) => one !== next && one !== leader) ?? next);
    await write();
  });

  await t.test('has a clock that can be moved', async (t) => {
    const now = () => database.query("SELECT unixepoch('now')").value<number>();
    const movedSeconds = 3 * 366 * 86_400;
    const before = await now();
    cluster.advanceClock(movedSeconds * 1000);
    const unmoved = (await now()) - movedSeconds;
    const after = Date.now() / 1000;
    t.ok(before <= unmoved && unmoved <= after, `${before} <= ${unmoved} <= ${after}`);
  });

  const { n } = (await database.query('SELECT count(*) AS n FROM n').first()) ?? {};
  t.equal(n, last);
});

t.test('a cluster that has stopped leaves no file open', async (t) => {
  const openFiles = () => readdirSync('/proc/self/fd').map((name) => targetOf(name));
  const cluster = await startTestCluster(1);
  const isOfCluster = (path: string) => path.includes('dqlited-test-');
  t.ok(openFiles().some(isOfCluster));
  // A server that is killed while it syncs its directory leaves this descriptor behind.
  openSync(dirname(openFiles().find((path) => path.endsWith('/dqlite-lock'))));
  await cluster.stop();
  t.strictSame(openFiles().filter(isOfCluster), []);
});

function targetOf(descriptor: string): string {
  try {
    return readlinkSync(`/proc/self/fd/${descriptor}`);
  } catch {
    return '';
  }
}

t.test('a cluster without a majority has no leader', async (t) => {
  const cluster = await startTestCluster(2);
  t.teardown(() => cluster.stop());
  const other = cluster.servers[1] as TestServer;
  await cluster.kill(other);
  const found = cluster.leader().then(() => 'a leader');
  t.equal(
    await Promise.race([found, new Promise((resolve) => setTimeout(resolve, 300))]),
    undefined,
  );
  await cluster.restart(other);
  t.equal(await found, 'a leader');
});
