// Plan: long

import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { daemonCommand, temporaryDirectory } from '../../support/daemon.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { Load } from '../../support/load.ts';
import { namespacesMissing, SeparateHosts } from '../../support/namespaces.ts';
import { lastingPort, launchServer } from '../../support/server-process.ts';
import { sampleOf } from '../../support/settings.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(240_000);

/** Enough writes that every server takes part in replicating some of them. */
const writes = 50;

t.test('all servers get new addresses, in turn and at once, and lose no write', async (t) => {
  const servers = await Listed.of(t, 3);
  await servers.startAll();
  const before = (await untilThreeVoters(servers)).members.map(({ id }) => id);
  const checkMembers = async () => {
    const { members } = await untilThreeVoters(servers);
    t.strictSame(members.map(({ address }) => address).sort(), servers.addresses.sort());
    const ids = members.map(({ id }) => id);
    t.strictSame(ids, before, 'they are the same members');
  };
  for (const at of sampleOf('SINGLE_MOVES', [0, 1, 2], 1)) {
    await servers.move(at);
    await checkMembers();
  }

  const ports = [await lastingPort(), await lastingPort(), await lastingPort()];
  const load = await Load.start([
    ...servers.addresses,
    ...ports.map((port) => `127.0.0.1:${port}`),
  ]);
  t.teardown(() => load.close());
  await load.more(writes);

  await servers.moveAll(ports);
  await servers.startAll();
  await checkMembers();
  await load.more(writes);
  await load.stop();
  t.strictSame(await load.check(), allWell, `${load.acknowledged.length} writes`);
});

t.test(
  'with --moves auto, machines that get the addresses of each other need no other command',
  { skip: namespacesMissing() ?? false },
  async (t) => {
    const hosts = await SeparateHosts.start(t, 3, ['--role-interval', '200', '--moves', 'auto']);
    const cluster = new Cluster(hosts.addresses);
    const before = await cluster.members(AbortSignal.timeout(30_000));
    const load = await Load.start(hosts.addresses);
    t.teardown(() => load.close());
    await load.more(writes);
    await hosts.exchangeAddresses();
    await load.more(writes);
    await load.stop();
    t.strictSame(await load.check(), allWell, `${load.acknowledged.length} writes`);
    const after = await cluster.members(AbortSignal.timeout(30_000));
    const addresses = ({ members }: typeof after) =>
      new Map(members.map(({ id, address }) => [id, address]));
    for (const { id, address } of before.members) t.not(addresses(after).get(id), address);
  },
);

t.test('a copy of a data directory does not vote beside the original', async (t) => {
  const servers = await Listed.of(t, 3);
  // This test pauses the server whose directory is copied, and the leader can detect that only
  // through a timeout. Preload a module that forces frequent garbage collections, to check that the
  // timeout's timer is not collected before it fires.
  servers.preload = join(import.meta.dirname, '../../support/collect-often.mjs');
  await servers.startAll();
  const before = await untilThreeVoters(servers);
  const directory = await temporaryDirectory(t);
  // Pause the original server while its copy starts. The copy must not take its place merely
  // because it is unresponsive, since on a busy machine a running server may respond just as
  // slowly.
  const original = servers.processes[2]?.processId as number;
  suspend(original);
  const isFile = (path: string): boolean => !path.endsWith('.sock');
  await cp(servers.directory(2), directory, { recursive: true, filter: isFile });
  const port = await lastingPort();
  const flags = ['--cluster', servers.addresses.join(), '--confirm-move', `127.0.0.1:${port}`];
  const copy = launchServer(daemonCommand({ id: 'generated', directory, port, flags }));
  t.teardown(() => copy.server.kill());
  copy.ready.catch(() => {});

  const untilItWaits = (because: string): Promise<void> => {
    let advice: readonly string[] = [];
    return until(
      async () => {
        const overview = await askControl(directory, 'overview', 10_000).catch(() => undefined);
        advice = overview?.advice ?? [];
        return advice.some((line) => line.includes(`server ID already in use: ${because}`));
      },
      () => `the copy says why it waits, not ${advice}\n${copy.server.log()}`,
    );
  };
  await untilItWaits(
    `a process at ${servers.addresses[2]} is listening but not responding: stop it first`,
  );
  process.kill(original, 'SIGCONT');
  await untilItWaits(`it was seen responding at ${servers.addresses[2]}`);
  t.strictSame((await untilThreeVoters(servers)).members, before.members);
});
