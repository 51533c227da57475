import t from 'tap';
import { request } from '../support/wire.ts';
import type { Client } from './harness.ts';
import { type Observed, observed } from './readers-harness.ts';

/** Returns two clients of a database whose table has `rows` rows of about 100 bytes each. */
async function filled(seen: Observed, rows = 3): Promise<[Client, Client]> {
  const clients: [Client, Client] = [await seen.harness.open(), await seen.harness.open()];
  const [one] = clients;
  t.equal(await one.exec('CREATE TABLE t (a INTEGER PRIMARY KEY, b)'), 'result 0 0');
  const numbers = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i < ${rows})`;
  const filler = 'x'.repeat(90);
  t.match(await one.exec(`INSERT INTO t ${numbers} SELECT i, i || '${filler}' FROM n`), /^result/);
  seen.ran.length = 0;
  return clients;
}

const point = 'SELECT a FROM t WHERE a = ?';
const long = 'SELECT a, b FROM t';

t.test('reads of two sessions share a read connection and its compiled statement', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen);
  t.equal(await one.query(point, 1), '1');
  t.equal(await two.query(point, 2), '2');
  for (const client of [one, two]) {
    await client.prepare(point);
    client.send(request.query(0, [3]));
    t.equal(await client.rows(), '3');
    client.send(request.query(0, [3, 4]));
    t.match(await client.rows(), /^failure/, 'too many parameters');
  }
  t.same(seen.compiled, [point]);
  t.same(seen.ran, Array(4).fill(`reader 1: ${point}`));
  t.match(await one.query(point), /^failure 25/, 'the parameter of the last request is gone');
});

t.test('everything except plain reads runs on the connection of its session', async (t) => {
  const seen = observed();
  const [one] = await filled(seen);
  const texts = [
    'PRAGMA user_version',
    'EXPLAIN QUERY PLAN SELECT 1',
    'WITH x(i) AS (VALUES (8)) INSERT INTO t SELECT i, i FROM x RETURNING a',
    `SELECT 1 -- ${'long '.repeat(7000)}`,
  ];
  for (const text of texts) t.notMatch(await one.query(text), /failure/);
  t.notMatch(seen.ran.join(), /reader/);
  t.equal(
    await one.query('SELECT 1; PRAGMA case_sensitive_like = on'),
    'failure 1 nonempty statement tail',
  );
  t.equal(
    await (await seen.harness.open()).query("SELECT 'a' LIKE 'A'"),
    '1',
    'the pragma applies only to its session',
  );
  t.equal(await one.query('SELECT missing'), 'failure 1 no such column: missing');
});

t.test('only the session of a transaction sees its writes before COMMIT', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen);
  await one.exec('BEGIN');
  await one.exec('DELETE FROM t WHERE a = 1');
  t.equal(await one.query(point, 1), '');
  t.equal(await two.query(point, 1), '1');
  await one.exec('COMMIT');
  t.equal(await two.query(point, 1), '');
  t.equal(await one.query(point, 2), '2');
  t.same(
    seen.ran.filter((run) => run.endsWith(point)),
    [`session 1: ${point}`, ...Array(3).fill(`reader 1: ${point}`)],
  );
});

t.test('reads see only committed writes', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen);
  seen.harness.consensus.committing = false;
  one.send(request.execSql('DELETE FROM t WHERE a = 1'));
  t.equal(await two.query(point, 1), '1');
  // The read must not be compiled against the new, uncommitted schema.
  one.send(request.execSql('DROP TABLE t'));
  t.equal(await two.query(point, 1), '1');
  seen.harness.consensus.commit();
  t.equal(await two.query(point, 1), '');
});

t.test('an error that depends on an uncommitted schema is answered after the commit', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen);
  seen.harness.consensus.committing = false;
  one.send(request.execSql('DROP TABLE t'));
  two.send(request.querySql('SELECT max(a) FROM u'));
  await seen.harness.settle();
  t.equal(two.messages.length, 0);
  seen.harness.consensus.commit();
  t.equal(await two.rows(), 'failure 1 no such table: u');
  t.same(seen.compiled, ['SELECT max(a) FROM u']);
});

t.test('a read connection that still pins a version after a read is closed', async (t) => {
  const seen = observed({}, (engine) => {
    const connect = engine.connect.bind(engine);
    engine.connect = (database, use) =>
      Object.defineProperty(connect(database, use), 'idle', { get: () => false });
    return engine;
  });
  const [one] = await filled(seen);
  for (let i = 0; i < 2; i++) t.equal(await one.query(point, 1), '1');
  t.same(seen.ran, [`reader 1: ${point}`, `reader 2: ${point}`]);
  t.equal(seen.open.size, 0);
});

t.test('virtual tables can be read on a read connection', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen);
  await one.exec('CREATE VIRTUAL TABLE f USING fts5(x)');
  await one.exec("INSERT INTO f VALUES ('some words'), ('other words')");
  await one.exec('CREATE VIRTUAL TABLE r USING rtree(id, low, high)');
  await one.exec('INSERT INTO r VALUES (1, 2, 3), (4, 5, 6)');
  seen.ran.length = 0;
  const texts = [
    "SELECT x FROM f WHERE f MATCH 'some'",
    "SELECT highlight(f, 0, '<', '>') FROM f WHERE f MATCH 'some' ORDER BY rank",
    'SELECT id FROM r WHERE low > 4',
    "SELECT value FROM json_each('[7]')",
    'SELECT count(*) > 1 FROM dbstat',
    'SELECT count(*) > 1 FROM sqlite_dbpage',
  ];
  for (const client of [one, two]) {
    const responses: string[] = [];
    for (const text of texts) responses.push(await client.query(text));
    t.same(responses, ['some words', '<some> words', '4', '7', '1', '1']);
  }
  await one.exec("INSERT INTO f VALUES ('some more')");
  t.equal(await two.query("SELECT x FROM f WHERE f MATCH 'some'"), 'some words some more');
  t.equal(seen.ran.filter((run) => run.startsWith('reader 1')).length, 2 * texts.length + 1);
});

t.test('a long query sees one version, while others write and read', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen, 5000);
  t.equal(await two.query(point, 1), '1');
  seen.ran.length = 0;
  one.stalled = true;
  one.send(request.querySql(long));
  await seen.harness.settle();
  t.equal(await two.exec('UPDATE t SET b = 0'), 'result 0 5000');
  for (let i = 0; i < 3; i++) t.equal(await two.query('SELECT max(b) FROM t'), '0');
  one.drain();
  const rows = (await one.rows()).split(' ');
  t.equal(rows.length, 5000);
  t.ok(rows.every((row) => row.endsWith('x')));
  t.equal(await two.exec('UPDATE t SET b = 1'), 'result 0 5000');
  t.equal(await one.query('SELECT max(b) FROM t'), '1', 'the next read sees the newest version');
  t.equal(seen.harness.machine.replicas.get('test.db')?.database.pinCount, 0);
  t.match(seen.ran, [`reader 1: ${long}`, /session 2/, /reader 2: SELECT max/]);
});

t.test('after two long runs a query runs on the connection of its session 100 times', async (t) => {
  const seen = observed();
  const [one] = await filled(seen, 1000);
  for (let i = 0; i < 102; i++) await one.query(long);
  t.equal(seen.ran.filter((run) => run === `reader 1: ${long}`).length, 2);
  t.equal(seen.ran.filter((run) => run === `session 1: ${long}`).length, 100);
});

t.test('when all read connections are busy, a session reads on its own connection', async (t) => {
  const limits = { maxReadConnectionsPerDatabase: 2, maxReadConnections: 3 };
  const seen = observed({ limits });
  const [one, two] = await filled(seen, 5000);
  const three = await seen.harness.open();
  const elsewhere = await seen.harness.open('other.db');
  const fourth = await seen.harness.open('fourth.db');
  for (const client of [one, two]) {
    client.stalled = true;
    client.send(request.querySql(long));
  }
  await seen.harness.settle();
  seen.ran.length = 0;
  t.equal(await three.query(point, 1), '1');
  t.equal(await elsewhere.query('SELECT 1'), '1');
  t.equal(await fourth.query('SELECT 1'), '1');
  for (const client of [one, two]) client.drain();
  for (const client of [one, two]) t.equal((await client.rows()).split(' ').length, 5000);
  t.equal(await three.query(point, 1), '1');
  t.match(seen.ran, [/session 3/, /reader 3/, /session 5/, /reader [12]/]);
  t.equal(seen.harness.gateway.shared.sharedConnectionBudget.open, 3);
});

t.test('read connections go to the pool with the last session of their database', async (t) => {
  const seen = observed();
  const { sharedConnectionBudget } = seen.harness.gateway.shared;
  const [one, two] = await filled(seen, 5000);
  one.stalled = true;
  one.send(request.querySql(long));
  await two.query(point, 1);
  t.equal(seen.open.size, 2);
  one.session.close();
  t.equal(seen.open.size, 2, 'the read connection can be used again');
  two.session.close();
  t.equal(sharedConnectionBudget.open, 0);
  t.equal(seen.harness.machine.replicas.get('test.db')?.database.pinCount, 0);
  const three = await seen.harness.open();
  t.equal(await three.query(point, 1), '1');
  t.equal(sharedConnectionBudget.open, 1);
  t.equal(seen.open.size, 2, 'no further connection was opened');
});

t.test('a shared statement follows all changes of the schema', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen);
  const all = 'SELECT * FROM t WHERE a = 1';
  t.match(await one.query(all), /^1\|1x+$/);
  await two.exec('ALTER TABLE t ADD COLUMN c DEFAULT 7');
  t.match(await one.query(all), /^1\|1x+\|7$/);
  one.send(request.querySql(all));
  t.same((await one.expect('rows')).batch.columns, ['a', 'b', 'c']);
  await one.exec('DROP TABLE t');
  t.equal(await two.query(all), 'failure 1 no such table: t');
  await one.exec('CREATE VIEW t AS SELECT 1 AS a');
  t.equal(await two.query(all), '1');
  t.same(seen.compiled, [all]);
});

t.test('without a lease a read waits for a proof of leadership', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen);
  seen.harness.consensus.lease = false;
  one.send(request.querySql(point, [1]));
  two.send(request.querySql(point, [2]));
  await seen.harness.settle();
  t.equal(one.messages.length, 0);
  t.equal(
    seen.harness.gateway.shared.sharedConnectionBudget.open,
    0,
    'a waiting read uses no read connection',
  );
  t.same(seen.ran, []);
  seen.harness.consensus.confirm();
  t.equal(await one.rows(), '1');
  seen.harness.consensus.confirm();
  t.equal(await two.rows(), '2');
  t.same(seen.ran, Array(2).fill(`reader 1: ${point}`));
});

t.test('after a committed ANALYZE the next read uses a new read connection', async (t) => {
  const seen = observed();
  const [one, two] = await filled(seen, 5000);
  const three = await seen.harness.open();
  await two.query(point, 1);
  await one.exec('BEGIN');
  await one.exec('ANALYZE');
  t.equal(await two.query(point, 1), '1');
  three.stalled = true;
  three.send(request.querySql(long));
  await one.exec('COMMIT');
  t.equal(await two.query(point, 1), '1');
  three.drain();
  t.equal((await three.rows()).split(' ').length, 5000);
  t.equal(await two.query(point, 1), '1');
  t.same(
    seen.ran.filter((run) => run.startsWith('reader')).map((run) => run.slice(0, 8)),
    ['reader 1', 'reader 1', 'reader 1', 'reader 2', 'reader 2'],
  );
  t.equal(seen.open.size, 1);
});
