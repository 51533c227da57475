// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/database.ts';
import { dumpHash } from '../../support/dump-hash.ts';
import { ciOnly } from '../../support/settings.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(480_000);

t.test('a server that was down while all others were replaced catches up', ciOnly, async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const database = await connect({ servers: cluster.addresses, database: 'app' });
  await database.exec('CREATE TABLE t (x); INSERT INTO t VALUES (1)');
  await cluster.untilApplied();
  database.close();
  const [first, second, away] = cluster.nodes as [Node, Node, Node];
  await away.process.kill();

  for (let i = 0; i < 3; i++) await cluster.add();
  await cluster.untilRoles({ voter: 3, standby: 2, spare: 1 });
  for (const old of [first, second]) {
    await cluster.members.remove(BigInt(old.id), AbortSignal.timeout(60_000));
    await old.process.stop();
    cluster.nodes.splice(cluster.nodes.indexOf(old), 1);
  }
  await cluster.untilRoles({ voter: 3, standby: 0 });

  await cluster.start(away);
  const leader = await cluster.leader();
  await until(
    async () => (await cluster.status(away)).leader?.address === leader.address,
    () => 'the server that was down follows the new leader',
  );
  await cluster.untilApplied();
  t.equal(await dumpHash(away.address), await dumpHash(leader.address));
});
