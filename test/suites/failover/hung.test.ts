// Plan: long

import t from 'tap';
import { allWell } from '../../support/acknowledgements.ts';
import { Load } from '../../support/load.ts';
import { suspend } from '../../support/suspend.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

t.test(
  'a transfer to a server that hangs fails, and the server does not depose the leader when it wakes',
  async (t) => {
    const cluster = await TestCluster.of(t, 3);
    const leader = await cluster.leader();
    const { term } = await cluster.status(leader);
    const hung = cluster.nodes.find((node) => node !== leader) as Node;

    // Wait until the target has the whole log, so that the leadership transfer sends it TimeoutNow
    // (the request to start an election) right away.
    await cluster.untilApplied();
    suspend(hung.process.processId);
    await t.rejects(cluster.members.transfer(BigInt(hung.id)), /transfer/);
    const load = await Load.start(cluster.addresses);
    t.teardown(() => load.close());
    await load.more(50);
    process.kill(hung.process.processId, 'SIGCONT');

    // The leader sent the TimeoutNow request of the failed transfer before these entries, on the
    // same connection. Once the resumed server has applied the entries, it must therefore also have
    // read that request.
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
