// Plan: long

import { join } from 'node:path';
import { isDeepStrictEqual as isEqual } from 'node:util';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import type { DataFingerprint } from '../../../src/protocol/report.ts';
import { reportOf } from '../../../src/wire/queries/cluster.ts';
import { dialWithNode } from '../../../src/wire/socket.ts';
import { startDaemon } from '../../support/daemon.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { Load } from '../../support/load.ts';
import { steadyCluster } from '../../support/steady-clock.ts';
import { noDiskHandover } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(240_000);

/** The low snapshot threshold ensures that the servers also take snapshots during the test. */
const flags = ['--fingerprint-interval', '5000', '--snapshot-threshold', '100'];
/**
 * The flags of the server that will be damaged. A snapshot would find the page by its checksum, and
 * the server would repair itself before the fingerprints were compared.
 */
const noSnapshots = ['--snapshot-threshold', '1000000', '--snapshot-trailing', '1000000'];
const damageOnSignal = join(import.meta.dirname, 'damage-on-signal.mjs');

/**
 * Waits until all servers report the same fingerprint (a hash of their data) at some log entry
 * after `index`, and returns that entry's index.
 */
async function untilEqual(addresses: readonly string[], index: number): Promise<number> {
  let found: (DataFingerprint | undefined)[] = [];
  await until(
    async () => {
      const signal = AbortSignal.timeout(10_000);
      const reports = addresses.map((address) =>
        reportOf(address, undefined, signal, dialWithNode),
      );
      found = (await Promise.all(reports)).map(({ member }) => member?.fingerprint);
      const [one] = found;
      return one !== undefined && one.index > index && found.every((other) => isEqual(one, other));
    },
    () => `the servers have the same data: ${JSON.stringify(found)}`,
  );
  return found[0]?.index ?? 0;
}

t.test(
  'a leader with a damaged page serves no databases any more, and another one leads',
  async (t) => {
    // DataFingerprints follow the wall clock. If it ran ahead of the timers, each one would be replaced
    // before it was compared.
    const cluster = await steadyCluster(t, 3, flags);
    const load = await Load.start(cluster.addresses);
    t.teardown(() => load.close());
    const first = await cluster.leader();
    const database = await connect({ servers: cluster.addresses, database: 'app' });
    await database.exec("CREATE TABLE haystack AS SELECT 'needle' AS text");
    await database.close();
    const damaged = cluster.nodes.find((node) => node !== first);
    if (damaged === undefined) throw new Error('a cluster of three has followers');
    const { directory, id, process: before } = damaged;
    await before.kill();
    damaged.process = await startDaemon({
      directory,
      id,
      flags: [...flags, ...noSnapshots, ...noDiskHandover],
      port: before.port,
      preload: damageOnSignal,
    });

    // Restart one server, to check that it computes the same fingerprint as those that kept
    // running.
    await first.process.kill();
    await cluster.start(first, flags);
    for (let index = 0, rounds = 0; rounds < 2; rounds++) {
      index = await untilEqual(cluster.addresses, index);
    }

    // Make the server that is about to be corrupted the leader. Once it notices the corruption it
    // must step down, or the databases would be unavailable.
    await cluster.members.transfer(BigInt(damaged.id));
    process.kill(damaged.process.processId, 'SIGUSR2');
    await until(
      async () => (await cluster.status(damaged)).stoppedBecause !== undefined,
      () => 'the server notices it',
    );
    const others = cluster.nodes.filter((node) => node !== damaged);
    t.match((await cluster.status(damaged)).stoppedBecause, /its databases differ from those of/);
    for (const node of others) t.equal((await cluster.status(node)).stoppedBecause, undefined);
    await load.more(100);
    await load.stop();
  },
);

t.test('with --cluster it starts again, and gets its databases from the others', async (t) => {
  const servers = await Listed.of(t, 3, flags);
  servers.preload = damageOnSignal;
  servers.ownFlags.set(0, noSnapshots);
  await servers.startAll();
  const before = await untilThreeVoters(servers);
  const load = await Load.start(servers.addresses);
  t.teardown(() => load.close());
  const database = await connect({ servers: servers.addresses, database: 'app' });
  await database.exec("CREATE TABLE haystack AS SELECT 'needle' AS text");
  await database.close();
  const index = await untilEqual(servers.addresses, 0);

  const [damaged] = servers.processes;
  process.kill(damaged?.processId ?? 0, 'SIGUSR2');
  await until(
    async () => damaged?.running === false,
    () => `the server ends: ${damaged?.log()}`,
  );
  t.match(damaged?.log(), /its databases differ from those of .* it must restart/);
  await servers.start(0);

  const after = await untilThreeVoters(servers);
  t.notSame(
    new Set(after.members.map(({ id }) => id)),
    new Set(before.members.map(({ id }) => id)),
  );
  await untilEqual(servers.addresses, index);
  await load.stop();
});
