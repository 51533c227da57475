// Plan: long

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { Cluster, reportOf } from '../../../src/wire/queries/cluster.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { Listed } from '../../support/listed.ts';
import { lastingPort } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

t.test('three servers with one list', async (t) => {
  const servers = await Listed.of(t, 3);
  await servers.startAll([2, 0, 1]);

  await t.test('they are one cluster, in which each has the same name for it', async (t) => {
    const { members } = await new Cluster(servers.addresses).members(AbortSignal.timeout(20_000));
    t.strictSame(members.map(({ address }) => address).sort(), servers.addresses.sort());
    t.equal(new Set(members.map(({ id }) => id)).size, 3);
    const reports = await Promise.all(servers.addresses.map((address) => reportOf(address)));
    t.equal(new Set(reports.map(({ cluster }) => cluster)).size, 1);
    t.match(reports[0]?.cluster, /^[0-9a-f]{16}$/);

    const database = await connect({ servers: servers.addresses, database: 'app' });
    await database.exec('CREATE TABLE notes (text TEXT)');
    await database.close();
  });

  await t.test('two that have lost their data found no second cluster', async (t) => {
    await servers.kill(2);
    for (const at of [0, 1]) await servers.lose(at);
    for (const at of [0, 1]) servers.launch(at).catch(() => {});
    const [first = '', second = ''] = servers.addresses;
    await until(
      async () => {
        const reports = await Promise.all(
          [first, second].map((one) => reportOf(one).catch(() => undefined)),
        );
        return reports.every((report) => report?.state === 'empty');
      },
      () => 'both servers wait',
    );
    // Start the third server, which still has its data. The two empty servers must not create a new
    // cluster even though all three now respond.
    await servers.start(2);
    const [, , third = ''] = servers.addresses;
    const before = (await reportOf(third)).cluster;
    t.match(await reportOf(first), { state: 'empty', cluster: undefined });
    t.match(await reportOf(second), { state: 'empty', cluster: undefined });
    t.equal((await reportOf(third)).cluster, before);
  });
});

t.test('a server that an operator has added knows the name of the cluster', async (t) => {
  const base = await temporaryDirectory(t);
  const first = await startDaemon({ directory: join(base, '1') });
  t.teardown(() => first.kill());
  const flags = ['--no-bootstrap'];
  const added = await startDaemon({ id: 2, directory: join(base, '2'), flags });
  t.teardown(() => added.kill());
  await new Cluster([first.address]).add(2n, added.address);
  const { cluster } = await reportOf(first.address);
  await until(
    async () => (await reportOf(added.address)).cluster === cluster,
    () => 'both name the same cluster',
  );
});

t.test('servers of different clusters refuse each other, with the names of both', async (t) => {
  const base = await temporaryDirectory(t);
  const directory = join(base, '2');
  const first = await startDaemon({ directory: join(base, '1') });
  t.teardown(() => first.kill());
  const port = await lastingPort();
  const flags = ['--join', first.address];
  const second = await startDaemon({ id: 2, port, directory, flags });
  await until(
    async () => (await new Cluster([first.address]).members()).members.length === 2,
    () => 'the second server is a member',
  );
  await second.kill();
  await rm(directory, { recursive: true });

  // Restart the wiped server with the same id and address but no --join. It creates a cluster of
  // its own, while the first server still considers it a member.
  const other = await startDaemon({ id: 2, port, directory });
  t.teardown(() => other.kill());
  const names = await Promise.all(
    [first, other].map(async ({ address }) => (await reportOf(address)).cluster),
  );
  t.equal(new Set(names).size, 2);
  const refusal = `it belongs to cluster ${names[0]}, and this server to cluster ${names[1]}`;
  await until(
    async () => other.log().includes(refusal),
    () => refusal,
  );
});
