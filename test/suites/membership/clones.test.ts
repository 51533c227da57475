// Plan: long

import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import { archiveNameOf } from '../../../src/protocol/report.ts';
import { readFoundingFile } from '../../../src/storage/directory/app-files.ts';
import { readOriginal } from '../../../src/storage/directory/clone-marker.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { Cluster, membersKnownBy, reportOf } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonCommand, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { lastingPort, launchServer } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

/** By default, a copy would not even start. */
const auto = ['--moves', 'auto'];

const copy = (from, to) =>
  cp(from, to, { recursive: true, filter: (path) => !path.endsWith('.sock') });
const post = (address, body) => fetch(`http://${address}/app?format=csv`, { method: 'POST', body });
const orders = async (address) =>
  Number(/\d+/.exec(await (await post(address, 'SELECT count(*) FROM orders')).text()));

function untilItSays(directory, pattern) {
  let said = '';
  return until(
    async () => {
      said = (await dqlited(['status', '--data-dir', directory])).out;
      return pattern.test(said);
    },
    () => `status says ${pattern}, not ${said}`,
  );
}

async function leaderForDrivers(address) {
  const connection = await Connection.open(address);
  const leader = await connection.ask({ kind: 'leader', unused: 0n }, 'server');
  connection.close();
  return leader.address;
}

async function checkStaysOut(t, address, cause) {
  const [http, pipeline, command, leader, members, ready] = await Promise.all([
    post(address, 'DELETE FROM orders'),
    fetch(`http://${address}/app/v2/pipeline`, {
      method: 'POST',
      body: JSON.stringify({
        requests: [{ type: 'execute', stmt: { sql: 'DELETE FROM orders' } }],
      }),
    }),
    dqlited(['sql', '--servers', address, '--timeout', '1000', 'app', 'DELETE FROM orders']),
    leaderForDrivers(address),
    membersKnownBy(address),
    fetch(`http://${address}/readyz`),
  ]);
  t.same([http.status, ready.status, leader, members], [503, 503, '', []]);
  t.match([command.err, await http.text(), await pipeline.text()], [cause, cause, cause]);
}

t.test('a clone of three servers cannot touch its original', async (t) => {
  const [production, staging] = [await Listed.of(t, 3, auto), await Listed.of(t, 3, auto)];
  const launchClone = (at) => void staging.launch(at).catch(() => {});
  await production.startAll();
  await post(production.addresses[0], 'CREATE TABLE orders AS VALUES (1), (2), (3)');
  const { members } = await untilThreeVoters(production);
  for (const address of production.addresses) await orders(address);
  await Promise.all([0, 1, 2].map((at) => production.kill(at)));
  for (const at of [0, 1, 2]) await copy(production.directory(at), staging.directory(at));

  launchClone(2);
  await untilItSays(staging.directory(2), /no other member responds/);
  await production.startAll([0, 1]);
  await untilItSays(staging.directory(2), /a moment to start/);
  for (const at of [0, 1]) launchClone(at);
  for (const at of [0, 1]) await untilItSays(staging.directory(at), /this server is a clone/);
  await Promise.all(
    staging.addresses.map((address, at) =>
      checkStaysOut(t, address, at < 2 ? /is a clone/ : /no leader/),
    ),
  );
  await production.start(2);
  await untilItSays(staging.directory(2), /this server is a clone/);

  const restartWithProductionList = async () => {
    await staging.kill(0);
    staging.ownFlags.set(0, ['--cluster', production.addresses.join()]);
    launchClone(0);
  };
  await production.processes[0].stop();
  await restartWithProductionList();
  await untilItSays(staging.directory(0), /this server is a clone/);
  await production.start(0);
  t.same((await untilThreeVoters(production)).members, members, 'not during a restart either');

  await staging.kill(1);
  const archiveName = async () => archiveNameOf(await readFoundingFile(staging.directory(1)));
  const inherited = await archiveName();
  t.match(await dqlited(['recover', staging.directory(1)]), { code: 0 });
  t.not(await archiveName(), inherited, 'a new archive');
  await staging.start(1);
  await post(staging.addresses[1], 'DELETE FROM orders WHERE column1 = 1');
  t.same([await orders(staging.addresses[1]), await orders(production.addresses[1])], [2, 3]);

  await production.kill(0);
  await staging.lose(0);
  await copy(production.directory(0), staging.directory(0));
  await restartWithProductionList();
  await until(
    async () => {
      const status = await askControl(production.directory(1), 'status', 10_000);
      return status.servers.some(({ address }) => address === staging.addresses[0]);
    },
    () => 'a complete copy replaces its original',
  );
  await production.start(0).catch(() => {});
  await t.rejects(post(production.addresses[0], 'DELETE FROM orders'), 'the replaced server exits');
  t.equal(await readOriginal(production.directory(0)), staging.addresses[0]);
  t.equal(await orders(production.addresses[1]), 3);
});

t.test(
  'the clone of a lone server serves its own data, and sends no clients to its original',
  async (t) => {
    const [directory, cloned] = [await temporaryDirectory(t), await temporaryDirectory(t)];
    const [port, listen] = [await lastingPort(), `127.0.0.1:${await lastingPort()}`];
    const first = await startDaemon({ directory, port });
    await post(first.address, 'CREATE TABLE orders AS VALUES (1), (2), (3), (4)');
    await first.stop();
    await copy(directory, cloned);
    const original = await startDaemon({ directory, port });
    const archive = await temporaryDirectory(t);
    const flags = ['--listen', listen, '--backup-to', archive];
    const clone = launchServer(daemonCommand({ directory: cloned, port, flags }));
    t.teardown(() => Promise.all([original.kill(), clone.server.kill()]));
    await clone.ready;
    await untilItSays(cloned, /this server is a clone.*--new-archive/);
    t.equal(await leaderForDrivers(listen), '');
    const deleteOne = 'DELETE FROM orders WHERE rowid = (SELECT max(rowid) FROM orders)';
    await post(listen, deleteOne);
    await dqlited(['sql', '--servers', listen, 'app', deleteOne]);
    await dqlited(['sql', 'app', deleteOne], { DQLITED_DATA_DIR: cloned });
    t.same([await orders(listen), await orders(original.address)], [1, 4]);
    t.equal(await clone.server.stop(), 0);
    t.same(await readdir(archive), []);
    t.match((await dqlited(['status', '--data-dir', cloned])).err, /holds a clone of/);
    const remote = { DQLITED_DATA_DIR: archive, DQLITED_SERVERS: original.address };
    t.match((await dqlited(['status'], remote)).err, /or pass --servers/);
    t.match((await dqlited(['recover', cloned])).err, /give it its own address/);
  },
);

t.test('the members refuse outdated copies that started while all were down', async (t) => {
  const [production, staging] = [await Listed.of(t, 3, auto), await Listed.of(t, 3, auto)];
  const startProduction = async (count) => {
    await production.startAll();
    for (const address of production.addresses) {
      await until(
        async () => {
          const known = Object.values((await reportOf(address)).milestones);
          return known.filter(({ starts }) => starts === count).length === 3;
        },
        () => `${address} knows of ${count} starts`,
      );
    }
  };
  const stopProduction = () => Promise.all(production.processes.map((one) => one.stop()));
  await startProduction(1);
  await post(production.addresses[0], 'CREATE TABLE orders AS VALUES (1), (2), (3)');
  await stopProduction();
  for (const at of [0, 1]) await copy(production.directory(at), staging.directory(at));
  await startProduction(2);
  await stopProduction();

  await staging.startAll([0, 1]);
  await post(staging.addresses[0], 'DELETE FROM orders');
  await production.start(2);
  await until(
    () => /refused a server/.test(production.processes[2].log()),
    () => `the copies' leader is refused: ${production.processes[2].log()}`,
  );
  await production.start(1);
  const { id } = await reportOf(staging.addresses[0]);
  await t.rejects(
    new Cluster(production.addresses).join(id, staging.addresses[0], AbortSignal.timeout(60_000)),
    /is newer/,
  );
  await production.start(0);
  t.same(await Promise.all(production.addresses.map(orders)), [3, 3, 3]);
});

t.test('three servers with one order', async (t) => {
  const servers = await Listed.of(t, 3);
  await servers.startAll();
  await post(servers.addresses[0], 'CREATE TABLE orders AS VALUES (1)');

  await t.test(
    'one that waits for the members on a new host still repairs its files',
    async (t) => {
      await until(
        async () => /"host"/.test(await readFile(join(servers.directory(2), 'milestones'), 'utf8')),
        () => 'the host is recorded',
      );
      await servers.kill(2);
      for (const name of ['metadata1', 'metadata2'])
        await writeFile(join(servers.directory(2), name), Buffer.alloc(32, 0xff));
      servers.ownFlags.set(2, ['--listen', servers.addresses[2]]);
      await servers.start(2);
      await untilThreeVoters(servers);
      t.equal(await orders(servers.addresses[2]), 1);
    },
  );

  await t.test('if they move together, they may all list just one of them', async (t) => {
    for (const address of servers.addresses) await orders(address);
    await servers.moveAll([await lastingPort(), await lastingPort(), await lastingPort()]);
    for (const at of [0, 1, 2]) servers.ownFlags.set(at, ['--cluster', servers.addresses[0]]);
    await servers.startAll();
    t.same(await Promise.all(servers.addresses.map(orders)), [1, 1, 1]);
  });
});
