import t from 'tap';
import { request } from '../support/wire.ts';
import { Harness, show } from './harness.ts';

const numbers = (count) =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${count})`;
/** A query that exceeds the main thread's time budget, and therefore moves to an SQL thread. */
const long = `${numbers(100_000)} SELECT count(*) FROM n`;
const notRepeated = /failure 516 rolled back on the way to an SQL thread, run it again/;

async function open(schema, options = {}) {
  // A long read then takes its transaction along, if that has written.
  const limits = { maxCopiedPages: 0, ...options.limits };
  const harness = new Harness({ moving: 'long', ...options, limits });
  const client = await harness.open();
  await client.exec(schema);
  return { harness, client };
}

t.test('a write that was refused for its parameters stays refused after a move', async (t) => {
  const { client } = await open("CREATE TABLE t(id, v); INSERT INTO t VALUES (1, 'a'), (2, 'b')");
  await client.exec('BEGIN IMMEDIATE');
  t.match(await client.exec('DELETE FROM t', 1), /wrong parameters/);
  t.match(await client.query('DELETE FROM t', 1), /wrong parameters/);
  t.match(await client.exec('UPDATE t SET v = ? WHERE id = ?', 'changed\0\x02', 1), /^failure/);
  await client.exec("SAVEPOINT s; INSERT INTO t VALUES (3, 'c')");
  t.match(await client.query('ROLLBACK TO s', 1), /wrong parameters/);
  t.equal(await client.query(long), '100000');
  await client.exec('COMMIT');
  t.equal(await client.query('SELECT * FROM t'), '1|a 2|b 3|c');
});

t.test('each statement runs again with the settings that it had', async (t) => {
  const { client } = await open(
    `CREATE TABLE t(v); CREATE TRIGGER r AFTER INSERT ON t WHEN NEW.v % 10 < 3 BEGIN INSERT INTO t VALUES (NEW.v + 1); END`,
  );
  await client.exec('BEGIN; INSERT INTO t VALUES (0)');
  await client.exec('PRAGMA recursive_triggers = ON; INSERT INTO t VALUES (10)');
  await client.query(long);
  await client.exec('INSERT INTO t VALUES (20); COMMIT');
  t.equal(await client.query('SELECT v FROM t'), '0 1 10 11 12 13 20 21 22 23');
});

t.test('defer_foreign_keys holds for one transaction, wherever that runs', async (t) => {
  const { client } = await open(
    'CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p)',
  );
  await client.exec('PRAGMA defer_foreign_keys = ON; BEGIN; INSERT INTO c VALUES (1)');
  t.equal(await client.query(long), '100000');
  t.match(
    await client.exec('INSERT INTO c VALUES (2); INSERT INTO p VALUES (1), (2); COMMIT'),
    /^result/,
  );
  await client.exec('BEGIN');
  await client.query(long);
  t.match(await client.exec('INSERT INTO c VALUES (3)'), /FOREIGN KEY constraint failed/);
});

t.test('a setting outlasts the transaction on a thread that an error ends', async (t) => {
  const { client } = await open('CREATE TABLE t(v UNIQUE)');
  await client.exec('BEGIN; INSERT INTO t VALUES (1)');
  await client.query(long);
  await client.exec('PRAGMA reverse_unordered_selects = ON');
  t.match(await client.exec('INSERT OR ROLLBACK INTO t VALUES (1)'), /UNIQUE/);
  await client.exec('INSERT INTO t VALUES (1), (2)');
  t.equal(await client.query('SELECT v FROM t'), '2 1');
});

t.test('what a transaction on a thread attaches and makes stays with its session', async (t) => {
  const { client } = await open('CREATE TABLE t(v)');
  await client.exec('BEGIN');
  await client.query(long);
  await client.exec('CREATE TEMP TABLE mine AS SELECT 5 AS v; COMMIT');
  t.equal(await client.query('SELECT v FROM mine'), '5');
  await client.exec("BEGIN; ATTACH '' AS other; CREATE TABLE other.o AS SELECT 6 AS v");
  t.equal(await client.query(long), '100000');
  await client.exec('COMMIT');
  t.equal(await client.query('SELECT v FROM o'), '6');
});

/**
 * Once the largest rowid is taken, SQLite picks rowids at random. Replaying the transaction on an
 * SQL thread then cannot reproduce them.
 */
const largestRowid = 'INSERT INTO t(rowid) VALUES (9223372036854775807)';

t.test('a transaction fails when the client has seen something else the first time', async (t) => {
  const seen = {
    'another rowid': ['INSERT INTO t VALUES (1)'],
    'other rows': ['INSERT INTO hidden VALUES (1)', 'SELECT rowid FROM t'],
  };
  for (const [what, statements] of Object.entries(seen)) {
    const { client } =
      await open(`CREATE TABLE t(v); ${largestRowid}; CREATE VIEW hidden AS SELECT 1;
      CREATE TRIGGER r INSTEAD OF INSERT ON hidden BEGIN INSERT INTO t VALUES (1); END`);
    const transaction = async () => {
      await client.exec('BEGIN');
      for (const sql of statements) await client.query(sql);
      return client.query(long);
    };
    const response = await transaction();
    t.match(response, notRepeated);
    t.match(response, what);
    await client.exec('ROLLBACK');
    t.equal(await client.query('SELECT count(*) FROM t'), '1', 'nothing of it is there');
    t.equal(await transaction(), '100000', 'the second attempt succeeds');
    await client.exec('COMMIT');
    t.equal(await client.query('SELECT count(*) FROM t'), '2');
  }
});

t.test('a query fails when the rows that it has sent differ on the thread', async (t) => {
  // Give the query enough time on the main thread to send some of its rows.
  const { client } = await open('CREATE TABLE t(v)', { limits: { minBudgetChecks: 30 } });
  // Prepare a statement that exists only on the main thread's connection, so that `sqlite_stmt`
  // returns a different count when the query is replayed on an SQL thread.
  client.send(request.prepare('DELETE FROM t'));
  await client.expect('statement');
  const sql = `${numbers(3000)} SELECT (SELECT count(*) FROM sqlite_stmt), random(), '${'x'.repeat(500)}' FROM n`;
  t.match(await client.query(sql), notRepeated);
});

t.test('an INTERRUPT during a move ends the query, and not its transaction', async (t) => {
  const { client, harness } = await open('CREATE TABLE t(v)', { threadDelayMs: 5 });
  await client.exec('BEGIN; INSERT INTO t VALUES (1)');
  client.send(request.querySql(`${numbers(1e9)} SELECT count(*) FROM n`, []));
  await harness.settle();
  client.send(request.interrupt());
  await harness.advance(40);
  t.equal(show(await client.next()), 'empty');
  client.send(request.execSql('COMMIT', []));
  await harness.advance(100);
  t.match(show(await client.next()), /^result/);
  t.equal(await client.query('SELECT v FROM t'), '1');
});

t.test('the statement after an interrupted query gets its own response', async (t) => {
  const { client, harness } = await open('CREATE TABLE t(v)');
  await client.exec('BEGIN; INSERT INTO t VALUES (1)');
  await client.query(long);
  // Stall the client, so that the SQL thread produces all rows and its final message while the
  // session is still waiting for the client to read.
  client.stalled = true;
  client.send(request.querySql(`${numbers(7000)} SELECT i FROM n`, []));
  client.bufferedBytes = 2 ** 23;
  await harness.settle();
  client.send(request.interrupt());
  client.drain();
  await harness.settle();
  t.equal(client.messages.splice(0).at(-1)[4], 8, 'the INTERRUPT is answered');
  t.equal(await client.exec('INSERT INTO t VALUES (2)'), 'result 2 1');
  await client.exec('COMMIT');
  t.equal(await client.query('SELECT v FROM t'), '1 2');
});

t.test('a transaction keeps its version when a write to a temporary table moves', async (t) => {
  const { client, harness } = await open('CREATE TABLE t(v); CREATE TEMP TABLE mine(v)');
  await client.exec('BEGIN');
  t.equal(await client.query('SELECT count(*) FROM t'), '0');
  await (await harness.open()).exec('INSERT INTO t VALUES (1)');
  t.match(await client.exec(`INSERT INTO mine ${long}`), notRepeated);
});

t.test('ON CONFLICT FAIL keeps its earlier rows on every thread', async (t) => {
  for (const moving of ['none', 'all']) {
    const { client } = await open('CREATE TABLE t(v UNIQUE)', { moving });
    t.match(await client.exec('INSERT OR FAIL INTO t VALUES (1), (2), (1), (3)'), /UNIQUE/);
    t.match(await client.query('INSERT OR FAIL INTO t VALUES (4), (1) RETURNING v'), /UNIQUE/);
    await client.exec('BEGIN');
    t.match(await client.query('INSERT OR FAIL INTO t VALUES (5), (1) RETURNING v'), /UNIQUE/);
    t.match(await client.query('INSERT INTO t VALUES (6), (1) RETURNING v'), /UNIQUE/);
    await client.exec('COMMIT');
    t.equal(await client.query('SELECT v FROM t'), '1 2 4 5', moving);
  }
});

t.test('in a transaction on a thread SQLite says what a statement does', async (t) => {
  const { client, harness } = await open('CREATE TABLE t(updated_at); INSERT INTO t VALUES (1)');
  await client.exec('BEGIN');
  await client.query('SELECT * FROM t');
  await client.query(long);
  await (await harness.open()).exec('INSERT INTO t VALUES (2)');
  t.equal(await client.query('WITH x AS (SELECT updated_at FROM t) SELECT * FROM x'), '1');
  t.equal(await client.query(`${`/* ${'='.repeat(30)} */\n`.repeat(40)}SELECT 7`), '7');
  t.match(await client.exec('WITH x AS (SELECT 1) DELETE FROM t'), /failure 517/);
  t.equal(await client.query('SELECT 1; SELECT 2'), 'failure 1 nonempty statement tail');
  t.match(await client.exec('-- nothing'), /^result/);
});

t.test('a text of which a part is committed never ends with "not leader"', async (t) => {
  const { client, harness } = await open('CREATE TABLE t(v)', { threadDelayMs: 5 });
  client.send(
    request.execSql(
      `INSERT INTO t VALUES (1); BEGIN; INSERT INTO t ${long}; INSERT INTO t ${long}; COMMIT`,
      [],
    ),
  );
  await harness.advance(26);
  t.equal(client.messages.length, 0, 'the text is still running');
  harness.consensus.loseLeadership();
  await harness.advance(20_000);
  t.match(show(await client.next()), /^failure 10 .*leadership lost$/);
});
