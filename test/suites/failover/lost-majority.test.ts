// Plan: long

import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { connect } from '../../../src/client/database.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(120_000);

for (const survivor of ['leader', 'follower']) {
  t.test(`a ${survivor} that has never served a read honours max-staleness`, async (t) => {
    const cluster = await TestCluster.of(t, 3);
    const database = await connect({ servers: cluster.addresses, database: 'app' });
    await database.exec('CREATE TABLE t (a); INSERT INTO t VALUES (42)');
    database.close();
    await cluster.untilApplied();
    // Servers establish the age of their data once a second. Only a read could show that they have.
    await pause(1500);
    const leader = await cluster.leader();
    const kept = cluster.nodes.find((node) => (node === leader) === (survivor === 'leader'));
    await Promise.all(cluster.nodes.map((node) => node !== kept && node.process.kill()));
    const url = `http://${kept?.address}/app?format=csv&max-staleness=10m`;
    // Read twice, because the first read may reach a leader whose lease has expired but that has
    // not yet noticed the loss of its quorum.
    for (const _ of [1, 2]) {
      const response = await fetch(url, { method: 'POST', body: 'SELECT a FROM t' });
      t.match(await response.text(), /^a\s+42\s*$/);
      await until(
        async () => kept !== undefined && (await cluster.status(kept)).leader === undefined,
        () => 'the survivor knows no leader',
      );
    }
  });
}
