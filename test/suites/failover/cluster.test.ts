// Plan: long

import t from 'tap';
import { roleChanged } from '../../../src/cluster/members/leading/role-manager.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { dqlited } from '../../support/command-line.ts';
import { dumpHash } from '../../support/dump-hash.ts';
import { Load } from '../../support/load.ts';
import { numberSetting } from '../../support/settings.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

// Higher values, such as FAILOVER_ROUNDS=10 and CATCH_UP_ROWS=100000, give more reliable
// measurements.
/** The number of times that the leader is killed. */
const failoverRounds = numberSetting('FAILOVER_ROUNDS', { short: 1, full: 1, nightly: 4 });
/** How many writes a server misses before it catches up. */
const catchUpRows = numberSetting('CATCH_UP_ROWS', { short: 100, full: 100, nightly: 2000 });
/** The number of planned transfers. */
const transfers = numberSetting('TRANSFER_ROUNDS', { short: 1, full: 1, nightly: 3 });

// Allow extra time, because this test takes twice as long on a busy machine.
t.setTimeout(240_000);

t.test('a cluster of three', async (t) => {
  const cluster = await TestCluster.empty(t);
  await cluster.add();

  await t.test('servers that join become voters', async (t) => {
    const startedAt = performance.now();
    await cluster.add();
    await cluster.add();
    const readyAt = performance.now();
    await cluster.untilRoles({ voter: 3 });
    const [took, after] = [performance.now() - startedAt, performance.now() - readyAt];
    t.comment(
      `two servers started and became voters in ${took | 0} ms, ${after | 0} ms after both were ready`,
    );
    const { out } = await dqlited([
      'cluster',
      'list',
      '--json',
      '--servers',
      cluster.addresses.join(),
    ]);
    t.match(JSON.parse(out), [
      { id: 1, role: 'voter', leader: true, reachable: true },
      { id: 2, role: 'voter', leader: false, reachable: true },
      { id: 3, role: 'voter', leader: false, reachable: true },
    ]);
  });

  await t.test('no acknowledged row is lost or doubled when the leader is killed', async (t) => {
    const load = await Load.start(cluster.addresses);
    t.teardown(() => load.close());
    const term = await termOf(cluster);
    const pauses: number[] = [];
    for (let round = 0; round < failoverRounds; round++) {
      await load.more(50);
      const leader = await cluster.leader();
      const killedAt = performance.now();
      await leader.process.kill();
      const { endedAt } = await load.next();
      pauses.push(Math.round(endedAt - killedAt));
      await cluster.start(leader);
    }
    await load.stop();
    t.comment(`kill -9 to the next acknowledged write: ${pauses.join(', ')} ms`);
    t.strictSame(await load.check(), allWell);
    const elections = (await termOf(cluster)) - term;
    t.ok(load.failed.length <= 4 * elections, 'an election fails one write of each client at most');
    await identical(cluster);
  });

  await t.test('a planned transfer fails no request', async (t) => {
    const load = await Load.start(cluster.addresses, 4, 'transferred');
    t.teardown(() => load.close());
    const pauses: number[] = [];
    for (let round = 0; round < transfers; round++) {
      await load.more(50);
      const before = await termOf(cluster);
      const from = performance.now();
      await cluster.members.transfer(0n);
      await load.next();
      await load.more(50);
      pauses.push(load.longestPauseMs(from));
      t.ok((await termOf(cluster)) > before, 'the cluster has a new leader');
    }
    await load.stop();
    t.comment(`longest pause of acknowledgements around a transfer: ${pauses.join(', ')} ms`);
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
  });

  await t.test('a rolling restart fails no request and changes no role', async (t) => {
    const load = await Load.start(cluster.addresses, 4, 'rolling');
    t.teardown(() => load.close());
    const from = performance.now();
    for (const node of cluster.nodes) {
      await load.more(20);
      t.equal(await node.process.stop(), 0);
      await cluster.start(node);
    }
    await load.more(20);
    const pause = load.longestPauseMs(from);
    await load.stop();
    t.comment(`${load.acknowledged.length} writes, longest pause ${pause} ms`);
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
    await cluster.untilRoles({ voter: 3 });
    const logs = cluster.nodes.map(({ process }) => process.log()).join('');
    t.notMatch(logs, roleChanged, 'no server was demoted or promoted');
    await identical(cluster);
  });

  await t.test('a server that was down catches up during writes', async (t) => {
    const load = await Load.start(cluster.addresses, 8, 'away');
    t.teardown(() => load.close());
    const leader = await cluster.leader();
    const away = cluster.nodes.find((node) => node !== leader) as Node;
    await away.process.kill();
    await load.more(catchUpRows);
    await cluster.start(away);
    const from = performance.now();
    const { lastIndex } = await cluster.status(leader);
    await until(
      async () => (await cluster.status(away)).appliedIndex >= lastIndex,
      () => 'the server that was down has caught up',
    );
    const took = performance.now() - from;
    await load.more(20);
    const pause = load.longestPauseMs(from);
    await load.stop();
    t.comment(
      `caught up with ${catchUpRows} writes in ${took | 0} ms, longest pause of writes ${pause} ms`,
    );
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
    await identical(cluster);
  });

  await t.test('a leader that is removed or demoted fails no request', async (t) => {
    const load = await Load.start(cluster.addresses, 4, 'deposed');
    t.teardown(() => load.close());
    const servers = ['--servers', cluster.addresses.join()];
    const pauses: number[] = [];
    for (const change of ['assign', 'remove']) {
      await load.more(50);
      const leader = await cluster.leader();
      const from = performance.now();
      const args = change === 'assign' ? [leader.address, 'spare'] : [leader.address];
      const { code } = await dqlited(['cluster', change, ...args, ...servers]);
      t.equal(code, 0);
      await load.more(50);
      pauses.push(load.longestPauseMs(from));
      if (change === 'remove') await cluster.replace(leader);
      await cluster.untilRoles({ voter: 3 });
    }
    await load.stop();
    t.comment(`longest pause of writes around a demotion and a removal: ${pauses.join(', ')} ms`);
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
    await identical(cluster);
  });

  await t.test('under load a server joins, and a removed server starts no election', async (t) => {
    const load = await Load.start(cluster.addresses, 4, 'fresh');
    t.teardown(() => load.close());
    const fresh = await cluster.add();
    await cluster.untilRoles({ voter: 3, standby: 1 });
    const leader = await cluster.leader();
    const { term } = await cluster.status(leader);
    const removed = cluster.nodes.find((node) => node !== leader && node !== fresh) as Node;
    const servers = ['--servers', cluster.addresses.join()];
    const { code, err } = await dqlited(['cluster', 'remove', removed.address, ...servers]);
    t.equal(code, 0);
    t.match(err, `server ${removed.id} at ${removed.address} was removed: you can stop it now`);
    // Wait until the standby has been promoted to voter. The removed server is still running, and
    // must not disrupt the leader with elections.
    await cluster.untilRoles({ voter: 3, standby: 0 });
    const longestElectionTimeoutMs = 3000;
    await new Promise((resolve) => setTimeout(resolve, 4 * longestElectionTimeoutMs));
    t.equal((await cluster.status(leader)).term, term);
    t.match(
      (await cluster.status(removed)).noLeaderBecause ?? '',
      /not a member.* removed, stop it/,
    );
    await load.stop();
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
    await removed.process.stop();
    cluster.nodes.splice(cluster.nodes.indexOf(removed), 1);
    await identical(cluster);
  });
});

t.test('of five servers, a standby replaces a voter that stops or is killed', async (t) => {
  const cluster = await TestCluster.of(t, 5);
  await cluster.untilRoles({ voter: 3, standby: 2 });
  const load = await Load.start(cluster.addresses);
  t.teardown(() => load.close());
  const [first, second] = cluster.nodes as [Node, Node];

  await first.process.stop();
  const { members } = await cluster.members.members();
  t.equal(members.filter(({ role }) => role === 'voter').length, 3, 'there are still 3 voters');
  t.equal(members[0]?.role, 'standby');
  await cluster.start(first);
  t.strictSame(load.failed, [], 'stopping the leader fails no request');

  const killedAt = performance.now();
  await second.process.kill();
  await until(
    async () => {
      const now = (await cluster.members.members()).members;
      return now[1]?.role === 'spare' && now.filter(({ role }) => role === 'voter').length === 3;
    },
    () => 'another server replaces the killed voter',
  );
  t.comment(`a killed voter was replaced after ${(performance.now() - killedAt) | 0} ms`);
  await cluster.start(second);
  await cluster.untilRoles({ voter: 3, standby: 2 });
  await load.stop();
  t.strictSame(await load.check(), allWell);
  await identical(cluster);
});

/** Returns the leader's term. */
async function termOf(cluster: TestCluster): Promise<number> {
  return (await cluster.status(await cluster.leader())).term;
}

/** Rejects unless all servers hold identical copies of the database. */
async function identical(cluster: TestCluster): Promise<void> {
  await cluster.untilApplied();
  const hashes = await Promise.all(cluster.addresses.map((address) => dumpHash(address)));
  if (new Set(hashes).size !== 1) throw new Error(`the databases differ: ${hashes.join(', ')}`);
}
