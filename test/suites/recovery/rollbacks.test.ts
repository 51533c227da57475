// Plan: long

import { cp } from 'node:fs/promises';
import t from 'tap';
import { readIdentity } from '../../../src/storage/directory/app-files.ts';
import { readCommitNote } from '../../../src/storage/directory/commit-note.ts';
import { asideDirectories } from '../../../src/storage/directory/set-aside.ts';
import { Cluster, membersKnownBy, reportOf } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { readMilestones } from '../../support/milestones.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

const auto = ['--moves', 'auto'];

const copy = (from, to) =>
  cp(from, to, { recursive: true, filter: (path) => !path.endsWith('.sock') });

async function sql(address, text) {
  const args = ['sql', '--servers', address, '--timeout', '60000', '--format', 'csv', 'app', text];
  const { code, err, out } = await dqlited(args);
  if (code !== 0) throw new Error(err);
  return out.trim().split('\n').at(-1);
}

async function startedCluster(t, flags = []) {
  const servers = await Listed.of(t, 3, flags);
  await servers.startAll();
  await untilThreeVoters(servers);
  await sql(servers.addresses[0], 'CREATE TABLE orders (v)');
  return servers;
}

/** Writes until the disk of `witness` says that server `at` has stored one of these writes. */
async function writeUntilSeen(servers, at, witness) {
  const [id, own] = await Promise.all(
    [at, witness].map(async (one) => String((await readIdentity(servers.directory(one))).id)),
  );
  const { committed } = await reportOf(servers.addresses[witness]);
  await until(
    async () => {
      await sql(servers.addresses[witness], 'INSERT INTO orders VALUES (1)');
      const { members } = await readMilestones(servers.directory(witness), own);
      return members[id]?.index > (committed?.index ?? 0) + 20;
    },
    () => `server ${witness} has seen server ${at} store writes`,
  );
}

async function snapshot(servers, at, to) {
  suspend(servers.processes[at].processId);
  await copy(servers.directory(at), to);
  process.kill(servers.processes[at].processId, 'SIGCONT');
}

const untilStatusSays = async (directory, pattern) => {
  let said = '';
  await until(
    async () => {
      said = (await dqlited(['status', '--data-dir', directory])).out;
      return pattern.test(said);
    },
    () => `status says ${pattern}, not ${said}`,
  );
};

for (const where of ['its own address', 'a new address']) {
  t.test(`a disk that is rolled back at ${where} elects no leader`, async (t) => {
    const isInPlace = where === 'its own address';
    const servers = await startedCluster(t, isInPlace ? [] : auto);
    const spare = await Listed.of(t, 1, auto);
    await snapshot(servers, 0, spare.directory(0));
    await writeUntilSeen(servers, 0, 2);
    await servers.kill(2);
    await sql(servers.addresses[0], "INSERT INTO orders VALUES ('last')");
    await Promise.all([servers.lose(0), servers.kill(1)]);
    await servers.start(2);
    await copy(spare.directory(0), servers.directory(0));
    spare.ownFlags.set(0, ['--cluster', servers.addresses.join()]);
    const restored = isInPlace ? servers : spare;
    const started = restored.start(0);

    await until(
      async () => (await reportOf(restored.addresses[0]).catch(() => {}))?.member?.isOutdated,
      () => 'the server finds its directory outdated',
    );
    await untilStatusSays(
      servers.directory(2),
      new RegExp(`nothing can be written: start .*${servers.addresses[1]}`),
    );
    await Promise.all([started, servers.start(1)]);
    t.equal(await sql(restored.addresses[0], "SELECT count(*) FROM orders WHERE v = 'last'"), '1');
    await untilStatusSays(servers.directory(2), /all is well/);
    await servers.kill(1);
    await t.resolves(sql(servers.addresses[2], 'DELETE FROM orders'), 'it votes again');
  });
}

t.test("an only voter that is rolled back leaves a standby's writes alone", async (t) => {
  const [servers, shelf] = [await Listed.of(t, 2), await Listed.of(t, 1)];
  await servers.startAll();
  const leader = await new Cluster(servers.addresses).leader(AbortSignal.timeout(60_000));
  const voter = servers.addresses.indexOf(leader);
  const standby = 1 - voter;
  const count = 'SELECT count(*) FROM orders';
  await sql(servers.addresses[voter], 'CREATE TABLE orders (v)');
  await snapshot(servers, voter, shelf.directory(0));
  await writeUntilSeen(servers, voter, standby);
  const url = `http://${servers.addresses[standby]}/app?format=csv`;
  const rows = /\d+/.exec(await (await fetch(url, { method: 'POST', body: count })).text())[0];
  await servers.lose(voter);
  await copy(shelf.directory(0), servers.directory(voter));
  await servers.start(voter);
  const command = `run \`dqlited recover ${servers.directory(standby)}\``;
  await untilStatusSays(servers.directory(voter), new RegExp(`has newer writes.*${command}`));

  await Promise.all([servers.kill(standby), servers.kill(voter)]);
  await servers.start(voter);
  await untilStatusSays(servers.directory(voter), /a standby may have newer writes: start/);
  await servers.lose(voter);
  t.same(await asideDirectories(servers.directory(standby)), []);
  t.equal((await dqlited(['recover', servers.directory(standby)])).code, 0);
  await servers.startAll();
  t.equal(await sql(servers.addresses[voter], count), rows);
});

t.test('a cluster starts from snapshots of all its disks, with the newest data', async (t) => {
  const [servers, restored] = [await startedCluster(t), await Listed.of(t, 3, auto)];
  await snapshot(servers, 0, restored.directory(0));
  await writeUntilSeen(servers, 0, 1);
  await snapshot(servers, 1, restored.directory(1));
  await writeUntilSeen(servers, 1, 2);
  const count = 'SELECT count(*) FROM orders';
  const rows = await (
    await fetch(`http://${servers.addresses[2]}/app?format=csv`, { method: 'POST', body: count })
  ).text();
  await Promise.all([0, 1, 2].map((at) => servers.kill(at)));
  await copy(servers.directory(2), restored.directory(2));

  const first = [1, 2].map((at) => restored.start(at));
  await until(
    async () => (await reportOf(restored.addresses[1]).catch(() => {}))?.member?.isOutdated,
    () => 'the older snapshot is found outdated',
  );
  await Promise.all([...first, restored.start(0)]);
  t.equal(await sql(restored.addresses[0], count), /\d+/.exec(rows)[0]);
  await untilStatusSays(restored.directory(2), /all is well/);
});

t.test('a disk that is rolled back to before a move rejoins at its old address', async (t) => {
  const [servers, moved] = [await startedCluster(t), await Listed.of(t, 3)];
  await Promise.all([0, 1, 2].map((at) => servers.kill(at)));
  for (const at of [0, 1, 2]) await copy(servers.directory(at), moved.directory(at));
  for (const [at, address] of moved.addresses.entries())
    moved.ownFlags.set(at, ['--confirm-move', address]);
  await moved.startAll();
  await writeUntilSeen(moved, 0, 1);
  await writeUntilSeen(moved, 0, 2);
  await moved.kill(0);
  await sql(moved.addresses[1], "INSERT INTO orders VALUES ('last')");

  const addresses = [servers.addresses[0], ...moved.addresses.slice(1)];
  servers.ownFlags.set(0, ['--cluster', addresses.join()]);
  await servers.start(0);
  const recorded = async () => (await membersKnownBy(addresses[1])).map(({ address }) => address);
  await until(
    async () => (await recorded()).includes(addresses[0]),
    () => 'the members have its old address again',
  );
  t.same((await recorded()).sort(), [...addresses].sort());
  await untilStatusSays(moved.directory(1), /all is well/);
  await moved.kill(1);
  t.equal(await sql(addresses[2], "SELECT count(*) FROM orders WHERE v = 'last'"), '1');
});

t.test('two starts from one disk are two histories, and the running one stays', async (t) => {
  const [servers, copies] = [await startedCluster(t, auto), await Listed.of(t, 2, auto)];
  for (const address of servers.addresses)
    await fetch(`http://${address}/app`, { method: 'POST', body: 'SELECT * FROM orders' });
  await Promise.all([0, 1, 2].map((at) => servers.kill(at)));
  const branch = async (at, member, value) => {
    await copy(servers.directory(0), copies.directory(at));
    const list = ['--cluster', [copies.addresses[at], ...servers.addresses.slice(1)].join()];
    copies.ownFlags.set(at, list);
    for (const one of [1, 2]) servers.ownFlags.set(one, list);
    await Promise.all([copies.start(at), servers.start(member)]);
    await sql(servers.addresses[member], `INSERT INTO orders VALUES ('${value}')`);
  };
  const values = async (address) => {
    const body = 'SELECT group_concat(v) AS v FROM orders';
    const response = await fetch(`http://${address}/app?format=csv`, { method: 'POST', body });
    return (await response.text()).trim().split('\n').at(-1);
  };
  await branch(0, 1, 'first');
  t.equal(await values(servers.addresses[1]), 'first');
  // A server truncates the entries that it does not know to be committed, instead of keeping them.
  const { committed } = await reportOf(servers.addresses[1]);
  await until(
    () => readCommitNote(servers.directory(1))?.index >= committed.index,
    () => 'the member has noted the commit',
  );
  await Promise.all([copies.kill(0), servers.kill(1)]);
  await branch(1, 2, 'second');

  servers.launch(1).catch(() => {});
  const seen = new Set();
  await until(
    async () => seen.add(await values(servers.addresses[1]).catch(() => '')).has('second'),
    () => `the returning member serves the running history, not ${[...seen]}`,
  );
  t.notOk(seen.has('first'));
  t.equal((await asideDirectories(servers.directory(1))).length, 1, 'it keeps its own history');
});
