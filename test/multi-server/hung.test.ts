import t from 'tap';
import { type Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { allWell } from './acknowledgements.ts';
import { Load } from './load.ts';

t.setTimeout(240_000);

t.test(
  'a transfer to a server that hangs fails, and the server does not depose the leader when it wakes',
  async (t) => {
    const cluster = await TestCluster.of(t, 3);
    const leader = await cluster.leader();
    const { term } = await cluster.status(leader);
    const hung = cluster.nodes.find((node) => node !== leader) as Node;

    // The server has the whole log, so the leader tells it to take over.
    await cluster.untilApplied();
    process.kill(hung.process.processId, 'SIGSTOP');
    await t.rejects(cluster.members.transfer(BigInt(hung.id)), /transfer/);
    const load = await Load.start(cluster.addresses);
    t.teardown(() => load.close());
    await load.more(50);
    process.kill(hung.process.processId, 'SIGCONT');

    // The order to take over is in the socket before these entries. Once the server has applied them, it has read the order.
    const { lastIndex } = await cluster.status(leader);
    await until(
      async () => (await cluster.status(hung)).appliedIndex >= lastIndex,
      () => 'the server that hung has applied the entries',
    );
    await load.more(50);
    await load.stop();
    t.strictSame(load.failed, [], 'no write fails');
    t.strictSame(await load.check(), allWell);
    t.equal((await cluster.status(leader)).term, term, 'there was no election');
  },
);
