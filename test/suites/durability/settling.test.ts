// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { numberSetting, sampleOf } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { filesOf, spaceOf } from './space-of-servers.ts';

t.setTimeout(900_000);

const megabytes = numberSetting('SETTLING_MEGABYTES', { short: 70, full: 70, nightly: 200 });
/** Three updates are the fewest with which the log alone would exceed 3.5 times the data. */
const rounds = numberSetting('SETTLING_ROUNDS', { short: 3, full: 3, nightly: 4 });

/** Fills a table with rows that cannot be compressed, and rewrites it. Returns its size. */
async function rewriteTable(cluster, rows, beforeUpdates?) {
  const database = await connect({ servers: cluster.addresses, database: 'app', timeoutMs: 9e5 });
  await database.exec(`CREATE TABLE t AS SELECT 0 AS round, randomblob(4000) AS x FROM
    (WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows}) SELECT i FROM n)`);
  await beforeUpdates?.();
  for (let round = 1; round <= rounds; round++) {
    await database.exec(`UPDATE t SET round = ${round}, x = randomblob(4000)`);
  }
  const [{ page_count: pages }] = await database.query('PRAGMA page_count').all();
  database.close();
  return Number(pages) * 4096;
}

async function expectSettled(t, { directory, process }, dataBytes) {
  const ratio = () => spaceOf(process.processId, directory) / dataBytes;
  const largeFiles = () =>
    filesOf(process.processId, directory)
      .filter(({ bytes }) => bytes > dataBytes / 100)
      .map(({ bytes, name }) => `${name} ${(bytes / dataBytes).toFixed(2)}`);
  const describe = () =>
    `the directory is ${ratio().toFixed(2)} times its data: ${largeFiles().join(', ')}`;
  const holdsRemovedFile = () => largeFiles().some((file) => file.includes('(deleted)'));
  await until(() => ratio() <= 3.5 && !holdsRemovedFile(), describe, 2);
  t.pass(describe());
}

const shapes = [
  ['two snapshots', 50, []],
  ['a checkpoint', megabytes, []],
  ['a checkpoint from which pages are read', megabytes, ['--memory', '32MiB']],
];

t.test('a member that was down, and one that is killed before it settles, do so too', async (t) => {
  const cluster = await TestCluster.of(t, 3, ['--statement-timeout', '0']);
  const leader = await cluster.leader();
  const [absent, killed] = cluster.nodes.filter((node) => node !== leader);
  const dataBytes = await rewriteTable(cluster, megabytes * 250, async () => {
    await cluster.untilApplied();
    await absent.process.kill();
  });
  await killed.process.kill();
  for (const node of [killed, absent]) await cluster.start(node);
  await cluster.untilApplied();
  for (const node of cluster.nodes) await expectSettled(t, node, dataBytes);
});

for (const [files, size, flags] of sampleOf('SETTLING_SHAPES', shapes, 1)) {
  t.test(
    `after large UPDATEs, a directory with ${files} returns to 3.5 times its data`,
    async (t) => {
      const cluster = await TestCluster.of(t, 1, ['--statement-timeout', '0', ...flags]);
      const [node] = cluster.nodes;
      const rows = size * 250;
      await expectSettled(t, node, await rewriteTable(cluster, rows));
      await node.process.kill();
      await cluster.start(node);
      const database = await connect({
        servers: cluster.addresses,
        database: 'app',
        timeoutMs: 9e5,
      });
      t.teardown(() => database.close());
      t.same(await database.query(`SELECT count(*) AS n FROM t WHERE round = ${rounds}`).all(), [
        { n: rows },
      ]);
    },
  );
}
