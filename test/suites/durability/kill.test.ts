// Plan: long

import { mkdirSync } from 'node:fs';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { daemonFor } from '../../support/daemon.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { cNodeCommand, cNodeMissing } from '../interop/c-node.ts';
import { killLoop } from './kill-loop.ts';

const rounds = numberSetting('KILL_ROUNDS', { short: 2, full: 2, nightly: 12 });
const inserts = numberSetting('INSERTS_PER_WRITER', { short: 8, full: 8, nightly: 40 });
const seed = testSeed;

const timeoutMs = 120_000 + rounds * 30_000;
t.setTimeout(timeoutMs + 120_000);

// Take snapshots often, so that some kills interrupt one.
const flags = ['--snapshot-threshold', '64', '--snapshot-trailing', '64'];

t.test(
  'every acknowledged write is stored once after kill -9',
  { timeout: timeoutMs },
  async (t) => {
    const report = await killLoop(await TestCluster.of(t, 1, flags), rounds, seededRandom(seed));
    t.comment(`TEST_SEED=${seed} KILL_ROUNDS=${rounds}: ${JSON.stringify(report)}`);
    t.same(report.broken, []);
    t.ok(report.acknowledged > 0);
  },
);

t.test(
  'every acknowledged write is stored once after kill -9 of one, two or all of three servers',
  { timeout: timeoutMs },
  async (t) => {
    const report = await killLoop(await TestCluster.of(t, 3, flags), rounds, seededRandom(seed));
    t.comment(`three, TEST_SEED=${seed} KILL_ROUNDS=${rounds}: ${JSON.stringify(report)}`);
    t.same(report.broken, []);
    t.ok(report.acknowledged > 0);
  },
);

// This validates the kill loop itself against another server implementation.
t.test('a C server passes the kill loop', { skip: cNodeMissing() ?? false }, async (t) => {
  const cluster = await TestCluster.empty(t);
  cluster.commandLine = ({ directory, port }) => {
    mkdirSync(directory, { recursive: true });
    return cNodeCommand({ directory, port, options: ['threshold=64', 'trailing=64'] });
  };
  await cluster.add();
  const report = await killLoop(cluster, 2, seededRandom(seed));
  t.same(report.broken, []);
  t.ok(report.acknowledged > 0);
});

t.test('64 connections can insert at the same time without "database is locked"', async (t) => {
  const { port } = await daemonFor(t);
  const setUp = await SqlConnection.open(port, 'many');
  await setUp.exec('CREATE TABLE t (writer INTEGER, n INTEGER)');
  const opened: SqlConnection[] = [];
  for (let i = 0; i < 64; i++) opened.push(await SqlConnection.open(port, 'many'));
  await Promise.all(
    opened.map(async (connection, writer) => {
      for (let n = 0; n < inserts; n++)
        await connection.exec('INSERT INTO t VALUES (?, ?)', [writer, n]);
    }),
  );
  t.same(await setUp.query('SELECT count(*) FROM t'), [[BigInt(64 * inserts)]]);
  for (const connection of [setUp, ...opened]) connection.close();
});
