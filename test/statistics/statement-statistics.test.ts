import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import t from 'tap';
import { internalHint } from '../../src/base/sql-hints.ts';
import { durationBucket, noTotals } from '../../src/protocol/statement-statistics.ts';
import { statementFingerprint } from '../../src/statistics/normalize/fingerprint.ts';
import { StatementSums } from '../../src/statistics/statement-report.ts';
import {
  StatementStatistics,
  type StatementTable,
} from '../../src/statistics/statement-statistics.ts';
import { Harness, type HarnessOptions } from '../gateway/harness.ts';
import { numberSetting } from '../support/settings.ts';
import { request } from '../support/wire.ts';

async function start(options: HarnessOptions) {
  const harness = new Harness(options);
  const client = await harness.open();
  await client.exec(`CREATE TABLE t(id INTEGER PRIMARY KEY, a);
    INSERT INTO t SELECT value, value % 10 FROM generate_series(1, 1000)`);
  const { statistics } = harness;
  statistics.reset(undefined);
  const all = () =>
    Object.fromEntries(Array.from(statistics.statementsOf(undefined), (one) => [one.sql, one]));
  const calls = () =>
    Object.fromEntries(Object.entries(all()).map(([sql, one]) => [sql, one.calls]));
  return { harness, client, all, calls };
}

for (const moving of ['none', 'some', 'all'] as const) {
  t.test(`each statement counts once if ${moving} move to SQL threads`, async (t) => {
    const { all, calls, client } = await start({ moving });
    const scan = 'SELECT id FROM t WHERE a = ? ORDER BY -id';
    const join = 'SELECT count(*) FROM t x CROSS JOIN t y ON y.a = x.a WHERE x.id < ?';
    client.send(request.prepare(scan));
    await client.expect('statement');
    for (const control of ['BEGIN', 'BEGIN CONCURRENT', undefined]) {
      if (control !== undefined) await client.exec(control);
      await client.query(scan, 1);
      client.send(request.query(0, [2]));
      await client.rows();
      await client.query(join, 500);
      await client.exec(
        'UPDATE t SET a = a WHERE a = 3; DELETE FROM t WHERE id = 0; UPDATE t SET a = a WHERE a = 4',
      );
      await client.query('UPDATE t SET a = a WHERE id < 6 RETURNING id');
      t.match(await client.exec('INSERT INTO t VALUES (1, 1)'), /UNIQUE/);
      t.match(await client.exec('DELETE FROM t WHERE id = 0; DELETE FROM absent'), /no such table/);
      await client.query(`${internalHint}SELECT count(*) FROM t`);
      if (control !== undefined) await client.exec('COMMIT');
    }
    const expected = {
      BEGIN: { calls: 1 },
      'BEGIN CONCURRENT': { calls: 1 },
      COMMIT: { calls: 2, rowsChanged: 0 },
      [scan]: { calls: 6, errors: 0, rowsReturned: 600, fullScanSteps: 6 * 999, sorts: 6 },
      [join]: { calls: 3, rowsReturned: 3, autoIndexRows: 3 * 999 },
      'UPDATE t SET a = a WHERE a = ?': { calls: 6, rowsChanged: 600, fullScanSteps: 6 * 999 },
      'DELETE FROM t WHERE id = ?': { calls: 6, errors: 0, rowsChanged: 0, fullScanSteps: 0 },
      'UPDATE t SET a = a WHERE id < ? RETURNING id': {
        calls: 3,
        rowsChanged: 15,
        rowsReturned: 15,
      },
      'INSERT INTO t VALUES (?, ?)': { calls: 3, errors: 3, rowsChanged: 0 },
      '/* statements that were rejected before they ran */': { calls: 3, errors: 3 },
    };
    t.hasStrict(all(), expected);
    t.strictSame(Object.keys(calls()).sort(), Object.keys(expected).sort());
  });
}

t.test('a concurrent transaction that is replayed at COMMIT counts once', async (t) => {
  const { calls, client, harness } = await start({ moving: 'none' });
  const other = await harness.open();
  await client.exec('BEGIN CONCURRENT; UPDATE t SET a = 5 WHERE id = 1');
  await other.exec('DELETE FROM t WHERE id = 2');
  t.match(await client.exec('COMMIT'), /^result/);
  t.strictSame(calls(), {
    'BEGIN CONCURRENT': 1,
    'UPDATE t SET a = ? WHERE id = ?': 1,
    'DELETE FROM t WHERE id = ?': 1,
    COMMIT: 1,
  });
});

t.test('the wait for the lock is measured, even if the client gives up', async (t) => {
  const { all, client, harness } = await start({ moving: 'none' });
  const [patient, impatient] = [await harness.open(), await harness.open()];
  await client.exec('BEGIN IMMEDIATE');
  patient.send(request.execSql('DELETE FROM t WHERE id = 1'));
  impatient.send(request.execSql('DELETE FROM t'));
  harness.clock.after(100, () => impatient.session.close());
  harness.clock.after(300, () => client.send(request.execSql('COMMIT')));
  await harness.advance(300);
  t.hasStrict(all(), {
    'DELETE FROM t WHERE id = ?': { calls: 1, errors: 0, lockWaitMs: 300, totalMs: 300 },
    'DELETE FROM t': { calls: 1, errors: 1, lockWaitMs: 100, totalMs: 100 },
    COMMIT: { lockWaitMs: 0 },
  });
});

t.test('PREPARE counts only if it fails, and a refusal as not the leader never', async (t) => {
  const { all, calls, client, harness } = await start({ moving: 'none' });
  client.send(request.prepare('SELECT 1'), request.prepare('SELEKT'));
  await client.next();
  await client.next();
  await client.exec('BEGIN IMMEDIATE');
  const waiter = await harness.open();
  waiter.send(request.execSql('DELETE FROM t'));
  harness.consensus.loseLeadership();
  t.match(await waiter.next(), { kind: 'failure', message: /not leader/ });
  t.strictSame(Object.values(calls()), [1, 1]);
  t.equal(all()['/* statements that were rejected before they ran */']?.errors, 1);
});

t.test('a database that is deleted takes its statistics with it', async (t) => {
  const { calls, client } = await start({ moving: 'none' });
  await client.query('SELECT a FROM t');
  await client.exec('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
  t.strictSame(calls(), {});
  await client.exec('CREATE TABLE u (b)');
  t.strictSame(Object.values(calls()), [1], 'the same session counts for the next database');
});

t.test('a limit of 0 turns the statistics off', async (t) => {
  const { calls, client } = await start({ moving: 'all', statisticsBytes: 0 });
  await client.query('SELECT a FROM t');
  await client.query('SELEKT');
  t.strictSame(calls(), {});
});

t.test('a flood of distinct statements fits the limit, and evicts nothing that matters', (t) => {
  setFlagsFromString('--expose-gc');
  const heapBytes = (): number => {
    runInNewContext('gc')();
    return process.memoryUsage().heapUsed;
  };
  const count = numberSetting('DISTINCT_STATEMENTS', {
    short: 50_000,
    full: 50_000,
    nightly: 1_000_000,
  });
  const maxBytes = 8 * 1024 ** 2;
  const [ours, flooded]: [StatementTable, StatementTable] = [new Map(), new Map()];
  const statistics = new StatementStatistics(maxBytes, () => [ours, flooded]);
  let endedAt = 0.5;
  const run = (table: StatementTable, sql: string, durationMs: number): void => {
    const call = { ...noTotals, failed: false, durationMs, endedAt: endedAt++ };
    statistics.record(table, statementFingerprint(Buffer.from(sql), true), call);
  };
  for (let i = 0; i < 100; i++) run(ours, `SELECT slow${i}`, 20);
  const before = heapBytes();
  let largestCount = 0;
  let peakBytes = 0;
  for (let i = 0; i < count; i++) {
    run(flooded, `SELECT c${1e7 + i}`, 0.05);
    // This statement starts out cheaper than the flood.
    if (i >= count / 2 && i % 100 === 0) run(ours, 'SELECT frequent', 0.01);
    if (i < count - 10_000) largestCount = Math.max(largestCount, flooded.size);
    else if (peakBytes === 0 && flooded.size >= largestCount - 5) peakBytes = heapBytes() - before;
  }
  t.ok(peakBytes > maxBytes / 2 && peakBytes <= maxBytes, `${peakBytes} bytes when full`);
  t.strictSame(
    Array.from(ours.values(), ({ calls }) => calls),
    [...new Array(100).fill(1), count / 200],
  );
  t.end();
});

t.test("p99 is taken from all members' calls, and is at most a quarter too high", (t) => {
  const statement = { ...noTotals, id: '1', database: 'a', sql: '', canExplain: false, lastAt: 0 };
  for (const ms of [0.004, 0.1, 3, 20, 1024, 600_000]) {
    const sums = new StatementSums();
    const member = (calls: number, maxMs: number) =>
      sums.add({ ...statement, calls, maxMs, durations: [[durationBucket(maxMs), calls]] });
    member(989, ms / 4);
    member(1, ms);
    member(10, ms * 3);
    const { p99Ms = 0 } = sums.report({ sort: 'total', limit: 1 }).statements[0] ?? {};
    t.ok(p99Ms >= ms && p99Ms <= ms * 1.25, `${p99Ms} for ${ms}`);
  }
  t.end();
});
