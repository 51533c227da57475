import t from 'tap';
import { request } from '../support/wire.ts';
import { hurry } from './disturbances.ts';
import { Harness } from './harness.ts';

const limits = { slowStatementMs: 100 };
const counting = 'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 2000)';

t.test('a slow query is reported with the number of its rows', async (t) => {
  const harness = new Harness({ limits });
  const client = await harness.open();
  t.equal(await client.query('SELECT 1'), '1');
  t.strictSame(harness.slowStatements, [], 'this statement is fast');
  hurry(harness, 60);
  const sql = `${counting} SELECT i FROM n`;
  t.equal((await client.query(sql)).split(' ').length, 2000);
  const [slow, ...more] = harness.slowStatements;
  t.strictSame(more, []);
  t.match(slow, { database: 'test.db', request: 'querySql', waitingMs: 0, rows: 2000 });
  t.match(slow?.sql, /^WITH RECURSIVE n.* LIMIT \?\) SELECT i FROM n$/);
  t.ok((slow?.durationMs ?? 0) >= 100);
});

t.test('with --slow-statement 0 no statement is reported', async (t) => {
  const harness = new Harness({ limits: { slowStatementMs: 0 } });
  const client = await harness.open();
  hurry(harness, 60);
  t.match(await client.exec(`CREATE TABLE t AS ${counting} SELECT i FROM n`), /^result/);
  t.strictSame(harness.slowStatements, []);
});

t.test('the time that a write waits for the write lock is reported', async (t) => {
  const harness = new Harness({ limits });
  const [holder, waiter] = [await harness.open(), await harness.open()];
  await holder.exec('CREATE TABLE t(a)');
  await holder.exec('BEGIN IMMEDIATE');
  waiter.send(request.execSql('INSERT INTO t VALUES (?)', ['secret']));
  await harness.advance(300);
  await holder.exec('COMMIT');
  t.match(await waiter.next(), { kind: 'result' });
  t.strictSame(harness.slowStatements, [
    {
      database: 'test.db',
      request: 'execSql',
      durationMs: 300,
      waitingMs: 300,
      committingMs: 0,
      rows: 1,
      sql: 'INSERT INTO t VALUES (?)',
    },
  ]);
});

t.test('the time that a write waits for its commit is reported', async (t) => {
  const harness = new Harness({ limits });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a)');
  await client.prepare('INSERT INTO t VALUES (?), (?)');
  harness.consensus.committing = false;
  client.send(request.exec(0, ['secret', 2]));
  await harness.advance(400);
  harness.consensus.commit();
  t.match(await client.next(), { kind: 'result' });
  t.strictSame(harness.slowStatements, [
    {
      database: 'test.db',
      request: 'exec',
      durationMs: 400,
      waitingMs: 0,
      committingMs: 400,
      rows: 2,
      sql: 'INSERT INTO t VALUES (?)',
    },
  ]);
});

t.test('a slow write that fails is reported without a number of rows', async (t) => {
  const harness = new Harness({ limits });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a)');
  await client.prepare('INSERT INTO t VALUES (1)');
  const other = await harness.open();
  harness.consensus.committing = false;
  client.send(request.exec(0, []));
  other.send(request.execSql('INSERT INTO t VALUES (2)'));
  await harness.advance(500);
  harness.consensus.loseLeadership();
  await harness.settle();
  t.match(harness.slowStatements, [
    { request: 'exec', durationMs: 500, rows: undefined, sql: 'INSERT INTO t VALUES (?)' },
    { request: 'execSql', durationMs: 500, rows: undefined, sql: 'INSERT INTO t VALUES (?)' },
  ]);
});

t.test('a long SQL text is cut between two characters', async (t) => {
  const harness = new Harness({ limits: { ...limits, maxLoggedSqlBytes: 13 } });
  const client = await harness.open();
  hurry(harness, 200);
  t.equal(await client.query('SELECT 1 aéb, 2'), '1|2');
  t.equal(harness.slowStatements.at(-1)?.sql, 'SELECT ? aéb…');
  t.equal(await client.query('SELECT 1 aaaé, 2'), '1|2');
  t.equal(harness.slowStatements.at(-1)?.sql, 'SELECT ? aaa…');
});

t.test('the gateway lists requests that are not answered yet, the oldest first', async (t) => {
  const harness = new Harness({ moving: 'none' });
  const [one, two, three] = [await harness.open(), await harness.open(), await harness.open()];
  await one.exec('CREATE TABLE t(a)');
  t.same(harness.gateway.runningStatements(), []);
  await one.exec('BEGIN IMMEDIATE');
  two.send(request.execSql('INSERT INTO t VALUES (?)', ['secret']));
  await harness.advance(30);
  three.send(request.querySql('DELETE FROM t RETURNING a'));
  await harness.advance(10);
  const common = { client: 'a test', database: 'test.db', waitsFor: 'the write lock' };
  t.strictSame(harness.gateway.runningStatements(), [
    { id: 2, ...common, request: 'execSql', forMs: 40, sql: 'INSERT INTO t VALUES (?)' },
    { id: 3, ...common, request: 'querySql', forMs: 10, sql: 'DELETE FROM t RETURNING a' },
  ]);
  await one.exec('COMMIT');
  await harness.settle();
  t.same(harness.gateway.runningStatements(), []);
});
