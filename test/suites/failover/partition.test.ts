// Plan: long

import t, { type Test } from 'tap';
import type { Database } from '../../../src/client/database.ts';
import { DatabaseConnection } from '../../../src/client/database-connection.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { databaseFor } from '../../support/database.ts';
import { dumpHash } from '../../support/dump-hash.ts';
import { loadFor } from '../../support/load.ts';
import { type Host, namespacesMissing, SeparateHosts } from '../../support/namespaces.ts';
import { untilAcknowledged } from '../../support/unknown-outcome.ts';
import { until } from '../../support/until.ts';

const skip = namespacesMissing() ?? false;
/** A leader and one follower are a minority only in a cluster of five. */
const size = 5;

t.test('a leader that is cut off, in a cluster of five', { skip }, async (t) => {
  const flags = ['--voters', String(size), '--role-interval', '200'];
  const hosts = await SeparateHosts.start(t, size, flags);
  const cluster = new Cluster(hosts.addresses);
  await until(
    async () => (await cluster.members()).members.every(({ role }) => role === 'voter'),
    () => `the cluster has ${size} voters`,
  );
  const database = await databaseFor(t, hosts.addresses, 'app');
  await database.exec('CREATE TABLE newest (value); INSERT INTO newest VALUES (0)');

  await t.test('alone, it serves no stale data, and no acknowledged write is lost', (t) =>
    partition(t, hosts, 0),
  );
  await t.test('together with one follower, the same holds', (t) => partition(t, hosts, 1));
});

/**
 * Isolates the leader and `companions` followers, writes on both sides, heals the partition, and
 * compares the data.
 */
async function partition(t: Test, hosts: SeparateHosts, companions: number): Promise<void> {
  const leader = await leaderOf(hosts, hosts.addresses);
  const others = hosts.hosts.filter((host) => host !== leader);
  const minority = [leader, ...others.slice(0, companions)];
  const majority = others.slice(companions).map(({ address }) => address);
  const table = `load${companions}`;
  const load = await loadFor(t, hosts.addresses, 4, table);
  const writer = await databaseFor(t, majority, 'app', { timeoutMs: 60_000 });
  const first = 1000 * companions + 1;
  await writeNewest(writer, first);
  const readings = readConstantly(leader, first);
  t.teardown(() => readings.stop());
  await load.more(20);
  await until(() => readings.answers > 20, 'the leader answers 20 reads before the cut');

  const cutAt = performance.now();
  hosts.cut(minority);
  let successor = leader;
  await until(async () => {
    successor = await leaderOf(hosts, majority);
    return successor !== leader;
  }, 'the majority elects a leader');
  const electedAfterMs = Math.round(performance.now() - cutAt);
  // The old leader does not receive these writes, and must not return a stale value.
  for (let value = first + 1; value < first + 30; value++) {
    await writeNewest(writer, value);
    readings.acknowledged = value;
  }
  const before = readings.answers;
  await until(() => readings.refusals > 3, 'the old leader refuses reads');
  t.comment(
    `a new leader ${electedAfterMs} ms after the cut; reads on the old one: ${before} answered, ${readings.refusals} refused or unanswered`,
  );

  hosts.heal(minority);
  await until(
    async () => (await hosts.status(leader)).leader?.address === successor.address,
    'the old leader follows the new one',
  );
  await load.more(20);
  await load.stop();
  await readings.stop();
  t.strictSame(readings.stale, [], 'no read is stale');
  t.strictSame(await load.check(), allWell, 'no write is lost');
  await until(async () => {
    const all = await Promise.all(hosts.hosts.map((host) => hosts.status(host)));
    const last = Math.max(...all.map(({ lastIndex }) => lastIndex));
    return all.every(({ appliedIndex }) => appliedIndex === last);
  }, 'all servers have applied the newest entry');
  const hashes = await Promise.all(hosts.addresses.map((address) => dumpHash(address)));
  t.equal(new Set(hashes).size, 1, 'all servers hold the same bytes');
}

/**
 * Writes the latest value, retrying if the outcome is unknown. The client may still be connected to
 * the old leader, which loses leadership before it can commit.
 */
async function writeNewest(writer: Database, value: number): Promise<void> {
  await untilAcknowledged(() => writer.exec('UPDATE newest SET value = ?', [value]));
}

/** Waits until one of the servers at `addresses` is leader. */
async function leaderOf(hosts: SeparateHosts, addresses: readonly string[]): Promise<Host> {
  for (;;) {
    for (const host of hosts.hosts.filter(({ address }) => addresses.includes(address))) {
      const { leader, ready, state } = await hosts.status(host);
      if (state === 'leader' && ready && leader !== undefined) return host;
    }
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** Continuously reads the latest value from one server, and records stale results. */
function readConstantly(host: Host, acknowledged: number) {
  let stopped = false;
  let database: DatabaseConnection | undefined;
  const readings = {
    answers: 0,
    refusals: 0,
    /** The latest value whose write was acknowledged. */
    acknowledged,
    stale: [] as { expected: number; read: number }[],
    stop: async () => {
      stopped = true;
      await running;
      database?.close();
    },
  };
  const read = async (): Promise<void> => {
    const signal = AbortSignal.timeout(1000);
    const expected = readings.acknowledged;
    try {
      if (database?.usable !== true) {
        const connection = await Connection.open(host.address, signal);
        database = await DatabaseConnection.open(connection, 'app', signal);
      }
      for await (const batch of database.query('SELECT value FROM newest', [], signal)) {
        const cell = batch.rows[0]?.[0];
        const value = cell?.type === 'integer' ? Number(cell.value) : Number.NaN;
        readings.answers += 1;
        if (!(value >= expected)) readings.stale.push({ expected, read: value });
      }
    } catch {
      readings.refusals += 1;
      database?.close();
    }
  };
  const running = (async () => {
    while (!stopped) {
      await read();
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
  })();
  return readings;
}
