// Plan: long

import { rm } from 'node:fs/promises';
import t from 'tap';
import { Database } from '../../../src/client/database.ts';
import { Cluster, leaderKnownBy } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { lastingPort } from '../../support/server-process.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes twice as long on a busy machine.
t.setTimeout(240_000);

t.test('three voters, one of which dies', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const servers = ['--servers', cluster.addresses.join()];
  const database = new Database({ servers: cluster.addresses, database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (n INTEGER)');
  const leader = await cluster.leader();
  const [dead, living] = cluster.nodes.filter((node) => node !== leader) as [Node, Node];
  const onLeader = ['--servers', leader.address];

  await t.test('a transfer to the current leader succeeds at once', async (t) => {
    const ended = await dqlited(['cluster', 'transfer', leader.address, ...onLeader]);
    t.match(ended, { code: 0, err: `${leader.address} is now the leader\n` });
  });
  await dead.process.kill();

  await t.test('the others can be neither removed nor demoted', async (t) => {
    for (const change of [
      ['remove', living.address],
      ['assign', living.address, 'spare'],
      ['remove', leader.address],
    ]) {
      const { code, err } = await dqlited(['cluster', ...change, ...servers]);
      t.equal(code, 1, change.join(' '));
      const advice = `start server ${dead.id} at ${dead.address} first, or use --force`;
      const counted = 'only 1 of the 2 remaining voters is ready and 2 are needed';
      t.match(err, `no majority would be left: ${counted}; ${advice}`);
    }
    await database.exec('INSERT INTO t VALUES (1)', [], { timeoutMs: 10_000 });
  });

  await t.test('a voter that does not follow is reported as a problem', async (t) => {
    let listed: { id: number; follows: boolean }[] = [];
    await until(
      async () => {
        listed = JSON.parse((await dqlited(['cluster', 'list', '--json', ...onLeader])).out);
        return listed.some(({ follows }) => !follows);
      },
      () => `the leader notices the silent server: ${JSON.stringify(listed)}`,
    );
    t.match(
      listed.filter(({ follows }) => !follows),
      [{ id: dead.id, problem: /^it is not responding/, role: 'voter' }],
    );
    const sentence = `server ${dead.id} at ${dead.address} has acknowledged nothing for`;
    t.match((await dqlited(['cluster', 'list', ...onLeader])).out, sentence);
    await until(
      () => leader.process.log().includes('a member does not follow the log'),
      () => 'the leader logs a warning',
    );
  });

  const removed = await dqlited(['cluster', 'remove', dead.address, ...servers]);
  t.equal(removed.code, 0, 'the voter that is down can be removed');
  await database.exec('INSERT INTO t VALUES (2)', [], { timeoutMs: 10_000 });
});

t.test('a removal waits for a change that is in progress', async (t) => {
  const cluster = await TestCluster.empty(t, ['--no-role-management']);
  const [leader, promoted] = [await cluster.add(), await cluster.add()];
  const members = new Cluster([leader.address]);
  await members.add(9n, `127.0.0.1:${await lastingPort()}`);
  await promoted.process.kill();
  // The promotion lasts until that server has caught up.
  const promotion = members.assign(BigInt(promoted.id), 'voter');
  await until(
    () => members.remove(99n).catch(({ message }) => message.includes('in progress')),
    () => 'the promotion has begun',
  );
  const removal = dqlited(['cluster', 'remove', '9', '--servers', leader.address]);
  await cluster.start(promoted);
  await promotion;
  t.match(await removal, { code: 0, err: /was removed/ });
  t.same(
    (await members.members()).members.map(({ address }) => address),
    cluster.addresses,
  );
});

t.test('a leader that was demoted or removed knows the next leader at once', async (t) => {
  const cluster = await TestCluster.empty(t, ['--no-role-management']);
  for (let i = 0; i < 4; i++) await cluster.add();
  for (const { id } of cluster.nodes.slice(1)) await cluster.members.assign(BigInt(id), 'voter');

  for (const change of [['assign', 'spare'], ['remove']] as const) {
    const former = await cluster.leader();
    const [verb, ...role] = change;
    const only = ['--servers', former.address];
    const changed = await dqlited(['cluster', verb, former.address, ...role, ...only]);
    t.equal(changed.code, 0, changed.err);
    const named = await leaderKnownBy(former.address);
    t.not(named?.id ?? 0n, 0n, `the leader after ${verb}`);
    t.not(named?.address, former.address);
    const { out } = await dqlited(['cluster', 'leader', ...only]);
    t.equal(out, `${named?.address}\n`, 'a client finds the new leader through the former one');
  }
});

t.test('transfers end at their targets after a bare majority has restarted', async (t) => {
  const cluster = await TestCluster.empty(t, ['--voters', '5']);
  for (let at = 0; at < 5; at++) await cluster.add();
  await cluster.untilRoles({ voter: 5 });
  await cluster.untilApplied();
  await cluster.kill();
  const running = cluster.nodes.slice(0, 3);
  await Promise.all(running.map((node) => cluster.start(node)));
  const transferTo = async ({ address }: Node) => {
    const ended = await dqlited(['cluster', 'transfer', address, '--servers', address]);
    t.match(ended, { code: 0, err: `${address} is now the leader\n` });
  };
  for (const node of running) await transferTo(node);
  // This server hears from too few voters to rule out an election that it has forgotten.
  await cluster.kill([running[1]]);
  await cluster.start(running[1]);
  await transferTo(running[0]);
  await transferTo(running[2]);
});

t.test('a voter whose data directory was emptied gets the log again', async (t) => {
  // The test needs the same leader throughout, because a new one would not know that the wiped
  // member had acknowledged entries before.
  const cluster = await TestCluster.of(t, 3);
  const database = new Database({ servers: cluster.addresses, database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (n INTEGER)');
  const leader = await cluster.leader();
  const emptied = cluster.nodes.find((node) => node !== leader) as Node;
  await emptied.process.kill();
  await rm(emptied.directory, { recursive: true });
  await cluster.start(emptied, ['--join', leader.address]);
  await database.exec('INSERT INTO t VALUES (1)');
  const { commitIndex } = await cluster.status(leader);
  await until(
    async () => (await cluster.status(emptied)).appliedIndex >= commitIndex,
    () => 'the empty server catches up',
  );
  t.strictSame((await cluster.status(emptied)).databases, ['app']);
  await until(
    () => leader.process.log().includes('a member has lost entries that it had acknowledged'),
    () => 'the leader logs a warning',
  );
});
