// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/database.ts';
import { dumpHash } from '../../support/dump-hash.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(120_000);

const databaseMb = 4;

t.test('a server that was away gets the pages that it lacks, not the database', async (t) => {
  // Use low snapshot settings, so that the leader soon discards the log entries that a stopped
  // server would need to catch up.
  const few = ['--snapshot-threshold', '32', '--snapshot-trailing', '32'];
  const cluster = await TestCluster.of(t, 3, few);
  const database = await connect({ servers: cluster.addresses, database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, data)');
  const insert = 'INSERT INTO t (data) VALUES (randomblob(200000))';
  for (let i = 0; i < 5 * databaseMb; i++) await database.exec(insert);
  const update = 'UPDATE t SET data = randomblob(200000) WHERE id = 1';
  const writeUntilSnapshot = async (node: Node, index: number): Promise<void> => {
    while ((await cluster.status(node)).snapshotIndex < index) await database.exec(update);
  };
  const leader = await cluster.leader();
  // Keep writing until every server has a snapshot with all rows.
  const filled = await cluster.status(leader);
  for (const node of cluster.nodes) await writeUntilSnapshot(node, filled.lastIndex);
  await cluster.untilApplied();

  const away = cluster.nodes.find((node) => node !== leader) ?? leader;
  await away.process.stop();
  // The leader keeps 32 entries before its snapshot, so go beyond those.
  await writeUntilSnapshot(leader, (await cluster.status(leader)).lastIndex + 40);
  await cluster.start(away);
  await until(
    async () =>
      (await cluster.status(away)).appliedIndex >= (await cluster.status(leader)).appliedIndex,
    () => 'the server that was away has everything',
  );
  t.equal(await dumpHash(away.address), await dumpHash(leader.address));

  const message = 'sent the pages that the peer lacked';
  await until(
    () => leader.process.log().includes(message),
    () => 'the leader logs the transfer',
  );
  const sent = leader.process
    .log()
    .split('\n')
    .filter((line) => line.includes(message))
    .map((line) => JSON.parse(line) as { sizeBytes: number; sentBytes: number });
  const last = sent.at(-1);
  t.ok(last !== undefined && last.sizeBytes > databaseMb * 1e6, 'the leader has no log for it');
  t.ok(
    (last?.sentBytes ?? 1e9) < databaseMb * 2e5,
    `${last?.sentBytes} of ${last?.sizeBytes} bytes`,
  );
});
