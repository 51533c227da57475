/**
 * Measures how a server catches up after missing changes to part of a large database. Run it by
 * hand on an idle machine. These are the default settings:
 *
 * `DATABASE_MB=500 CHANGED_PERCENT=1 node --import=tsx bench/catch-up.ts`
 */
import t from 'tap';
import { connect } from '../src/client/database.ts';
import { dumpHash } from '../test/support/dump-hash.ts';
import { numberSetting } from '../test/support/settings.ts';
import { TestCluster } from '../test/support/test-cluster.ts';
import { until } from '../test/support/until.ts';

const databaseMb = numberSetting('DATABASE_MB', 500);
const changedPercent = numberSetting('CHANGED_PERCENT', 1);

function line(name: string, value: string): void {
  process.stdout.write(`${name.padEnd(16)}${value}\n`);
}

t.setTimeout(0);
t.test('a server catches up', { timeout: 900_000 }, async (t) => {
  const few = ['--snapshot-threshold', '64', '--snapshot-trailing', '64'];
  const cluster = await TestCluster.of(t, 3, few);
  const database = await connect({ servers: cluster.addresses, database: 'app' });
  await database.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, data)');
  // Each row fills a page. Rows are inserted in batches of 1000.
  const rows = Math.round((databaseMb * 1e6) / 4096);
  const insert =
    'INSERT INTO t (data) WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT randomblob(3900) FROM n';
  for (let row = 0; row < rows; row += 1000) await database.exec(insert);
  // Write more entries than the snapshot threshold of 64, so that every server has a checkpoint
  // with all rows.
  for (let i = 0; i < 70; i++) await database.exec('UPDATE t SET data = data WHERE id = 1');
  await cluster.untilApplied();

  const leader = await cluster.leader();
  const away = cluster.nodes.find((node) => node !== leader) ?? leader;
  await away.process.stop();
  const changed = Math.round((rows * changedPercent) / 100);
  const step = Math.floor(rows / changed);
  const update = 'UPDATE t SET data = randomblob(3900) WHERE id = ?';
  for (let i = 0; i < changed; i++) await database.exec(update, [1 + i * step]);
  line('database', `${databaseMb} MB, ${changed} of ${rows} pages changed`);

  const startedAt = performance.now();
  await cluster.start(away);
  const readyAt = performance.now();
  const { appliedIndex } = await cluster.status(leader);
  await until(
    async () => (await cluster.status(away)).appliedIndex >= appliedIndex,
    () => 'the server that was away has everything',
  );
  const doneAt = performance.now();
  line(
    'caught up',
    `${Math.round(doneAt - startedAt)} ms after its start, ${Math.round(doneAt - readyAt)} ms after it was ready`,
  );
  for (const node of [leader, away]) {
    const { longestTurns } = await cluster.status(node);
    line(
      'longest turns',
      `${node === leader ? 'leader' : 'away'}: ${JSON.stringify(longestTurns)}`,
    );
  }
  const lines = leader.process.log().split('\n');
  for (const told of lines.filter((one) => one.includes('the peer lacked'))) line('log', told);
  t.equal(await dumpHash(away.address), await dumpHash(leader.address));
  database.close();
});
