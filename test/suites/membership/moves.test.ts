// Plan: long

import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { decodeHolder, encodeHolder } from '../../../src/archive/format/holder.ts';
import { hasSeenArchive } from '../../../src/archive/format/known-archive.ts';
import { readPin } from '../../../src/storage/directory/address-pin.ts';
import { readIdentity } from '../../../src/storage/directory/app-files.ts';
import { asideDirectories } from '../../../src/storage/directory/set-aside.ts';
import { Cluster, membersKnownBy, reportOf } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { readMilestones } from '../../support/milestones.ts';
import { lastingPort } from '../../support/server-process.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

const auto = ['--moves', 'auto'];

const copy = (from, to) =>
  cp(from, to, { recursive: true, filter: (path) => !path.endsWith('.sock') });

async function sql(address, text) {
  const { code, err, out } = await dqlited(['sql', '--servers', address, 'app', text]);
  if (code !== 0) throw new Error(err);
  return out;
}

const untilLogged = (server, pattern) =>
  until(
    () => pattern.test(server.log()),
    () => `${pattern} in ${server.log()}`,
  );

const statusOf = async (directory) => (await dqlited(['status', '--data-dir', directory])).out;

/** Leaves only server 2 running, which cannot know that the copy of server 0 lacks writes. */
async function outdatedCopy(t, flags) {
  const [production, staging] = [await Listed.of(t, 3, flags), await Listed.of(t, 3, flags)];
  const [first] = production.addresses;
  await production.startAll();
  await untilThreeVoters(production);
  await sql(first, 'CREATE TABLE orders (name)');
  await sql(first, "INSERT INTO orders VALUES ('early')");
  for (const address of production.addresses)
    await fetch(`http://${address}/app`, { method: 'POST', body: 'SELECT * FROM orders' });
  await Promise.all([0, 1, 2].map((at) => production.kill(at)));
  await copy(production.directory(0), staging.directory(0));
  // The original now votes in the term that the copy would use next.
  await production.startAll([0, 1]);
  const [original, witness] = await Promise.all(
    [0, 1].map(async (at) => String((await readIdentity(production.directory(at))).id)),
  );
  await until(
    async () => {
      await sql(first, "INSERT INTO orders VALUES ('acknowledged')");
      const { members } = await readMilestones(production.directory(1), witness);
      return members[original]?.index > 20;
    },
    () => 'server 1 has seen the original store writes',
  );
  await Promise.all([0, 1].map((at) => production.kill(at)));
  await production.start(2);
  staging.ownFlags.set(0, ['--cluster', production.addresses.join()]);
  return { production, staging, id: original };
}

t.test('only an operator moves a server', async (t) => {
  const { id, production, staging } = await outdatedCopy(t, []);
  const [copied, moved, separate] = staging.addresses;
  const list = staging.ownFlags.get(0);
  const checkRefused = async (...flags) => {
    staging.ownFlags.set(0, flags);
    await t.rejects(staging.start(0));
    const bothWays = `--confirm-move ${copied}.* --new-archive --member ${id}=${copied}`;
    await untilLogged(staging.processes[0], new RegExp(bothWays));
  };
  await checkRefused();
  await checkRefused(...list, '--confirm-move', moved);
  // Release 0.7.0 pinned no directory by default.
  await rm(join(staging.directory(0), 'pinned-address'));
  await checkRefused(...list);
  t.match(await readIdentity(staging.directory(0)), { address: production.addresses[0] });

  await copy(production.directory(0), staging.directory(2));
  await dqlited([
    'recover',
    staging.directory(2),
    '--new-archive',
    '--member',
    `${id}=${separate}`,
  ]);
  t.equal(await readPin(staging.directory(2)), separate);
  await staging.start(2);
  await sql(separate, 'DELETE FROM orders');
  await staging.kill(2);

  staging.ownFlags.set(0, [...list, ...auto]);
  staging.launch(0).catch(() => {});
  await untilLogged(production.processes[2], /its move is not confirmed/);
  const advice = `--confirm-move ${copied}`;
  t.match(await statusOf(production.directory(2)), advice);
  t.match((await reportOf(production.addresses[2])).member.refusedMove, advice);
  await staging.kill(0);
  await checkRefused(...list);

  await production.start(1);
  await copy(production.directory(0), staging.directory(1));
  for (const name of ['milestones', 'committed1', 'committed2'])
    await writeFile(join(staging.directory(1), name), 'damaged');
  staging.ownFlags.set(1, [...list, ...auto]);
  staging.launch(1).catch(() => {});
  await untilLogged(staging.processes[1], /is an outdated copy.*its move is not confirmed/s);
  await staging.kill(1);
  staging.ownFlags.set(1, [...list, '--confirm-move', moved]);
  await staging.start(1);
  await staging.kill(1);
  staging.ownFlags.set(1, list);
  await writeFile(join(production.directory(1), 'pinned-address'), 'damaged');
  await production.kill(1);
  await Promise.all([staging.start(1), production.start(1)]);
  t.match(await sql(moved, 'SELECT name FROM orders'), /acknowledged/);
  t.match(await reportOf(moved), { isPinned: true });
});

t.test('writes that a copy has displaced are kept and reported', async (t) => {
  const { production, staging } = await outdatedCopy(t, auto);
  await staging.start(0);
  await untilLogged(staging.processes[0], /without a check by every member/);
  await untilLogged(production.processes[2], /accepted the move of a member without a leader/);
  t.notMatch(await sql(staging.addresses[0], 'SELECT name FROM orders'), /acknowledged/);

  await production.start(0).catch(() => {});
  await untilLogged(production.processes[0], /a copy has taken its place.*--salvage OUT/);
  await production.kill(0);
  await production.start(1).catch(() => {});
  // The copy's history prevails only while it has a leader. Otherwise, the higher term would win.
  await untilLogged(production.processes[1], /different history/);
  await staging.kill(0);
  await until(
    async () => /SET ASIDE/.test(await statusOf(production.directory(1))),
    () => `server 1 sets its files aside: ${production.processes[1].log()}`,
  );
  const [aside] = await asideDirectories(production.directory(1));
  for (const directory of [production.directory(0), aside.path]) {
    const out = join(await temporaryDirectory(t), 'out');
    await dqlited(['doctor', directory, '--salvage', out]);
    const name = (await readdir(out)).find((one) => one.startsWith('app'));
    t.ok((await readFile(join(out, name))).includes('acknowledged'), directory);
  }
});

t.test("a confirmed move does not wait out the rest of the archive's writer", async (t) => {
  const archive = await temporaryDirectory(t);
  const servers = await Listed.of(t, 3, ['--backup-to', archive]);
  await servers.startAll();
  await untilThreeVoters(servers);
  const lease = join(archive, (await reportOf(servers.addresses[0])).cluster, 'writer');
  const holder = () => readFile(lease).then(decodeHolder, () => undefined);
  const untilArchiving = () =>
    until(
      async () => servers.addresses.includes((await holder())?.address),
      () => 'a member holds the lease',
    );
  await untilArchiving();
  await servers.moveAll([await lastingPort(), await lastingPort(), await lastingPort()]);
  const resting = { ...(await holder()), restMs: 600_000 };
  await writeFile(lease, encodeHolder(resting));
  // A refused connection would prove that the writer is gone.
  const firewall = createServer((socket) => socket.destroy());
  firewall.listen(Number(resting.address.split(':')[1]), '127.0.0.1');
  t.teardown(() => firewall.close());
  await servers.startAll();
  await t.resolves(untilArchiving());
});

t.test('an only member moves freely, unless it has an archive', async (t) => {
  const [directory, copied] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const start = async (options) => {
    const server = await startDaemon(options);
    t.teardown(() => server.kill());
    return server;
  };
  const first = await start({ directory, port: await lastingPort() });
  await sql(first.address, "CREATE TABLE orders AS SELECT 'early' AS name");
  await first.stop();
  await copy(directory, copied);
  const original = await start({ directory, port: first.port });

  const port = await lastingPort();
  const flags = ['--backup-to', await temporaryDirectory(t)];
  await t.rejects(start({ directory: copied, port, flags }), /--confirm-move.*--new-archive/);
  const { address } = await start({ directory: copied, port });
  t.match(await membersKnownBy(address), [{ address }]);
  t.notMatch(await statusOf(copied), /clone/);
  await sql(address, 'DELETE FROM orders');
  t.match(await sql(original.address, 'SELECT name FROM orders'), /early/);

  await original.stop();
  const next = await lastingPort();
  const confirmed = [...flags, '--confirm-move', `127.0.0.1:${next}`];
  const moved = await start({ directory, port: next, flags: confirmed });
  t.match(await sql(moved.address, 'SELECT name FROM orders'), /early/);

  await until(
    () => hasSeenArchive(directory),
    () => 'the server has created its archive',
  );
  await moved.stop();
  await t.rejects(
    start({ directory, port: first.port }),
    /--confirm-move/,
    'leaving out --backup-to does not make a directory with an archive free to move',
  );
});

for (const role of ['standby', 'spare']) {
  t.test(`a removed ${role} does not return, at any address`, async (t) => {
    const cluster = await TestCluster.empty(t, role === 'spare' ? ['--standbys', '0'] : []);
    const [leader, removed] = [await cluster.add(), await cluster.add()];
    await cluster.untilRoles({ voter: 1, [role]: 1 });
    await removed.process.stop();
    const members = new Cluster([leader.address]);
    await members.remove(BigInt(removed.id), AbortSignal.timeout(60_000));
    const { directory, id } = removed;
    const port = await lastingPort();
    const flags = ['--join', leader.address, '--confirm-move', `127.0.0.1:${port}`];
    await t.rejects(
      cluster.launch({ directory, id, port }, flags.slice(0, 2)).ready,
      /--confirm-move/,
    );
    for (const at of [removed.process.port, port, port]) {
      const { ready, server } = cluster.launch({ directory, id, port: at }, flags);
      ready.catch(() => {});
      await untilLogged(server, /this server was removed from the cluster/);
      const joining = members.join(BigInt(id), `127.0.0.1:${at}`, AbortSignal.timeout(60_000));
      await t.rejects(joining, /it was removed/, 'the leader does not add it either');
      await server.kill();
    }
    t.equal((await membersKnownBy(leader.address)).length, 1);
  });
}
