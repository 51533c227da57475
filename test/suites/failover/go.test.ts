// Plan: long

import t from 'tap';
import { allWell } from '../../support/acknowledgements.ts';
import { GoLoad, goLoadMissing } from '../../support/go-load.ts';
import { ciOnly, numberSetting } from '../../support/settings.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';

/**
 * The number of times that the leader is killed. FAILOVER_ROUNDS=10 gives more reliable
 * measurements.
 */
const failoverRounds = numberSetting('FAILOVER_ROUNDS', { short: 1, full: 1, nightly: 2 });

t.test('under load from go-dqlite', { skip: goLoadMissing ?? false }, async (t) => {
  const cluster = await TestCluster.of(t, 3);

  await t.test('a rolling restart of all servers fails no request', async (t) => {
    const load = await GoLoad.start(cluster.addresses, { table: 'rolling' });
    t.teardown(() => load.close());
    const from = performance.now();
    // Restart the leader first, so that its successor is also restarted while it is the leader.
    const leader = await cluster.leader();
    const others = cluster.nodes.filter((node) => node !== leader);
    for (const node of [leader, ...others] as Node[]) {
      await load.more(50);
      t.equal(await node.process.stop(), 0);
      await cluster.start(node);
    }
    await load.more(50);
    const pause = load.longestPauseMs(from);
    await load.stop();
    t.comment(`${load.acknowledged.length} writes, longest pause ${pause} ms`);
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
  });

  await t.test('a transfer fails no request', ciOnly, async (t) => {
    const load = await GoLoad.start(cluster.addresses, { table: 'transferred' });
    t.teardown(() => load.close());
    const from = performance.now();
    for (let round = 0; round < 3; round++) {
      await load.more(50);
      await cluster.members.transfer(0n);
    }
    await load.more(50);
    const pause = load.longestPauseMs(from);
    await load.stop();
    t.comment(`longest pause of acknowledgements ${pause} ms`);
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
  });

  await t.test('no acknowledged row is lost or doubled after a kill -9', ciOnly, async (t) => {
    const load = await GoLoad.start(cluster.addresses, { table: 'killed' });
    t.teardown(() => load.close());
    const pauses: number[] = [];
    for (let round = 0; round < failoverRounds; round++) {
      for (const node of cluster.nodes) if (!node.process.running) await cluster.start(node);
      await load.more(50);
      const leader = await cluster.leader();
      const killedAt = performance.now();
      await leader.process.kill();
      await load.more(50);
      pauses.push(load.longestPauseMs(killedAt));
    }
    await load.stop();
    t.comment(`kill -9 to the next acknowledged write: ${pauses.join(', ')} ms`);
    t.strictSame(load.failed, [], 'the driver repeats writes whose outcome it does not know');
    t.strictSame(await load.check(), allWell);
  });
});
