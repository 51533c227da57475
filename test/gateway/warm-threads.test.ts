// Plan: long

/** SQL threads keep connections and compiled statements, and never use one that is out of date. */
import t, { type Test } from 'tap';
import { MainThreadBudget } from '../../src/gateway/statements/main-thread-budget.ts';
import { SqliteConnection } from '../../src/sql/connection.ts';
import { WasmEngine } from '../../src/sql/engines/wasm-engine.ts';
import { warmBytes } from '../../src/sql/thread/warm-connections.ts';
import { DatabaseView, maxSmallPages } from '../../src/vfs/versions/database-view.ts';
import { GivenIdentity } from '../support/identities.ts';
import { request } from '../support/wire.ts';
import { Harness, type HarnessOptions, show } from './harness.ts';

/** Returns a server with one SQL thread, and counts what that thread does. */
async function open(t: Test, options: HarnessOptions = {}) {
  const harness = new Harness({ moving: 'all', maxThreads: 1, ...options });
  const [a, b] = [await harness.open(), await harness.open()];
  await a.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  const seen = { opened: [] as SqliteConnection[], compiled: [] as string[] };
  const { connect } = WasmEngine.prototype;
  const { prepare } = SqliteConnection.prototype;
  WasmEngine.prototype.connect = function (database, use) {
    const connection = connect.call(this, database, use) as SqliteConnection;
    if (database instanceof DatabaseView) seen.opened.push(connection);
    return connection;
  };
  SqliteConnection.prototype.prepare = function (sql, offset, isRest) {
    const prepared = prepare.call(this, sql, offset, isRest);
    if (this.database instanceof DatabaseView)
      seen.compiled.push(Buffer.from(sql.subarray(offset, prepared.tail)).toString());
    return prepared;
  };
  t.teardown(() => {
    WasmEngine.prototype.connect = connect;
    SqliteConnection.prototype.prepare = prepare;
  });
  const timesCompiled = (sql: string) => seen.compiled.filter((one) => one === sql).length;
  return { a, b, harness, seen, timesCompiled };
}

const insert = 'INSERT INTO t (v) VALUES (?)';
const count = 'SELECT count(*) FROM t';

t.test('sessions share one connection and its statements, in transactions too', async (t) => {
  const { a, b, seen, timesCompiled } = await open(t);
  for (const [i, client] of [a, b, a, b].entries()) {
    await client.exec(insert, i);
    await client.exec('BEGIN');
    await client.query(`${insert} RETURNING id`, i);
    await client.exec(`${insert};${insert};${insert};`, 1, 2, 3);
    await client.exec(i % 2 === 0 ? 'ROLLBACK' : 'COMMIT');
    t.equal(await client.query(count), ['1', '6', '7', '12'][i]);
  }
  t.equal(seen.opened.length, 1);
  for (const sql of [insert, count, 'BEGIN', 'SAVEPOINT dqlited'])
    t.equal(timesCompiled(sql), 1, sql);
  t.equal(timesCompiled(`${insert};`), 4, 'only the start of a script is compiled every time');
});

t.test('long SQL is compiled once, however large it is', async (t) => {
  const { a, timesCompiled } = await open(t, { moving: 'long' });
  for (const rows of [4000, 60_000]) {
    const sql = `INSERT INTO t (v) VALUES ${Array(rows).fill("('a value')")}`;
    for (let run = 0; run < 3; run++)
      t.match(await a.exec(sql), new RegExp(`^result \\d+ ${rows}$`));
    t.equal(timesCompiled(sql), 1);
  }
});

t.test('a large statement runs again with new parameters, between short ones', async (t) => {
  const { a, timesCompiled } = await open(t);
  const sql = `INSERT INTO t (v) VALUES ${Array(20_000).fill('(?1)')}`;
  for (let run = 1; run <= 6; run++) {
    await a.exec('BEGIN');
    await a.exec(sql, run);
    await a.exec('COMMIT');
    t.equal(await a.query('SELECT sum(v) FROM t'), String(10_000 * run * (run + 1)));
  }
  t.ok(timesCompiled(sql) <= 2, `${timesCompiled(sql)} compilations`);
});

t.test('a large statement that was kept follows the schema', async (t) => {
  const { a, b } = await open(t, { moving: 'long' });
  const sql = `INSERT INTO t (v) VALUES ${Array(20_000).fill('(?1)')}`;
  await a.exec(sql, 1);
  await b.exec('DELETE FROM t; CREATE UNIQUE INDEX once ON t (v)');
  t.match(await a.exec(sql, 2), 'UNIQUE constraint failed');
  await a.exec('BEGIN; DROP INDEX once');
  t.equal(await a.exec(sql, 3), 'result 20000 20000');
  await a.exec('ROLLBACK');
  t.match(await a.exec(sql, 4), 'UNIQUE constraint failed');
  await b.exec('DROP TABLE t');
  t.match(await a.exec(sql, 5), 'no such table');
});

t.test('each database and each set of settings has its own connection', async (t) => {
  const { a, b, harness, seen } = await open(t);
  const other = await harness.open('other.db');
  await other.exec('CREATE TABLE t (v, w)');
  await a.exec("INSERT INTO t VALUES (1, 'A')");
  await b.exec('PRAGMA case_sensitive_like = ON');
  const like = "SELECT count(*) FROM t WHERE v LIKE 'a'";
  const round = async () => [await a.query(like), await b.query(like), await other.query(like)];
  t.same(await round(), ['1', '0', '0']);
  seen.opened.length = 0;
  t.same(await round(), ['1', '0', '0']);
  t.equal(seen.opened.length, 0);
});

t.test('idle connections are bounded by memory', async (t) => {
  const { a, seen } = await open(t);
  for (let i = 1; i <= 80; i++) {
    await a.exec(`PRAGMA analysis_limit = ${i}`);
    await a.query(count);
  }
  const kept = seen.opened.filter((one) => one.statements.size > 0).length;
  t.ok(kept > 1 && kept <= 1 + warmBytes.connections / (128 * 1024), `${kept} are open`);
});

t.test('a schema that was changed, rolled back or replaced is not used again', async (t) => {
  const { a, b } = await open(t);
  // SQL of this length is described by the thread before it runs.
  const all = `SELECT * FROM t /* ${'-'.repeat(100)} */`;
  const columns = async () => {
    b.send(request.querySql(all));
    const { batch } = await b.expect('rows');
    return batch.columns.length;
  };
  t.equal(await columns(), 2);
  await a.exec('ALTER TABLE t ADD w');
  t.equal(await columns(), 3);
  await a.exec('BEGIN; INSERT INTO t (v) VALUES (1); ALTER TABLE t ADD x');
  t.equal(await a.query(all), '1|1|null|null');
  await a.exec('ROLLBACK');
  t.equal(await columns(), 3);

  // The new database reaches the same schema cookie, while a transaction still reads the old one.
  await a.exec("INSERT INTO t VALUES (1, 'old', 'old')");
  await b.exec('BEGIN CONCURRENT');
  t.equal(await b.query(all), '1|old|old');
  await a.exec('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
  await a.exec('CREATE TABLE first (v); CREATE TABLE t (v)');
  t.equal(await b.query(all), '1|old|old');
  t.equal(await a.exec("INSERT INTO t VALUES ('new')"), 'result 1 1');
  t.equal(await a.query(all), 'new');
  t.equal(await a.query('PRAGMA integrity_check'), 'ok');
});

t.test('a session that is opened after an edit of the schema table sees the edit', async (t) => {
  const { a, b, harness } = await open(t);
  await b.exec(insert, 0);
  await a.exec(`PRAGMA writable_schema = ON`);
  await a.exec(
    `UPDATE sqlite_schema SET sql = 'CREATE TABLE t (id INTEGER PRIMARY KEY, v CHECK (v))'`,
  );
  t.match(await (await harness.open()).exec(insert, 0), 'CHECK constraint failed');
});

t.test('the pages of a write that was rejected are not used again', async (t) => {
  const { a, b, harness } = await open(t, { moving: 'long', threadDelayMs: 10 });
  await harness.advance(100);
  const slow = '(SELECT count(*) FROM generate_series(1, 50000))';
  await b.exec('INSERT INTO t VALUES (1, 0)');
  a.send(request.execSql(`UPDATE t SET v = v + ${slow}`));
  await harness.advance(25);
  await b.exec('UPDATE t SET v = v + 1');
  await harness.advance(200);
  t.equal(show(await a.next()), 'result 0 1');
  t.equal(await b.query('SELECT v FROM t'), '50001');
});

t.test("a session never meets another's state", async (t) => {
  const { a, b, harness } = await open(t);
  await a.exec("INSERT INTO t (v) VALUES ('secret')");
  t.notMatch(await b.query('SELECT sql FROM sqlite_stmt'), 'secret');

  t.equal(await a.query(count), '1');
  await a.exec('BEGIN; DELETE FROM t WHERE id = 0; CREATE TEMP TABLE t (v); COMMIT');
  t.same([await a.query(count), await b.query(count), await a.query(count)], ['0', '1', '0']);

  const c = await harness.open();
  await c.exec(`BEGIN; ${insert}; PRAGMA query_only = ON; COMMIT`, 2);
  t.match(await c.exec(insert, 3), 'readonly');
  t.equal(await b.exec(insert, 3), 'result 3 1');
  t.equal(await b.query('SELECT total_changes()'), '1');
});

t.test('each session keeps its own rule for double-quoted strings', async (t) => {
  const { a, b } = await open(t);
  const sql = `SELECT "text" /* ${'-'.repeat(100)} */`;
  await a.exec('PRAGMA double_quoted_strings = ON');
  await b.exec('PRAGMA double_quoted_strings = OFF');
  t.equal(await a.query(sql), 'text');
  t.match(await b.query(sql), 'no such column');
});

t.test("a read-only client cannot use another's compiled write", async (t) => {
  const { a, harness } = await open(t);
  const sql = `${insert} /* ${'-'.repeat(100)} */`;
  await a.exec(sql, 1);
  const reader = harness.connect(new GivenIdentity('viewer', { databases: { 'test.db': 'read' } }));
  reader.send(request.open('test.db'));
  await reader.expect('database');
  reader.send(request.prepare(sql));
  t.match(show(await reader.next()), 'only read');
});

t.test(
  'a statement comes back once it is short, however slow the way to a thread is',
  async (t) => {
    const { a, harness } = await open(t, { moving: 'long', threadDelayMs: 20 });
    const { pool } = harness;
    const runs = t.capture(pool, 'run', pool.run);
    const movesFor = async (rows: number): Promise<number> => {
      a.send(request.querySql('SELECT count(*) FROM generate_series(1, ?)', [rows]));
      await harness.advance(200);
      t.equal(await a.rows(), String(rows));
      return runs().length;
    };
    for (let i = 0; i < 3; i++) t.equal(await movesFor(50_000), 1);
    t.equal(await movesFor(1), 0);
  },
);

t.test('a small write hands no slab of page memory to the main thread', async (t) => {
  const { a, harness } = await open(t);
  const { frames } = harness.store.memory;
  const adopted = t.capture(frames, 'adopt', frames.adopt);
  for (let i = 0; i < 20; i++) await a.exec(insert, i);
  t.equal(adopted().length, 0);
  await a.exec(insert, 'x'.repeat((maxSmallPages + 1) * 4096));
  t.equal(adopted().length, 1);
  t.equal(await a.query(count), '21');
  t.equal(await a.query('PRAGMA integrity_check'), 'ok');
});

t.test('a statement comes back once the current budget fits it', async (t) => {
  const { a, harness } = await open(t, { moving: 'long' });
  const { pool } = harness;
  const runs = t.capture(pool, 'run', pool.run);
  pool.wasLong = (_, minMs = Number.POSITIVE_INFINITY) => minMs < 2;
  let budgetMs = 0;
  t.capture(MainThreadBudget.prototype, 'at', () => budgetMs);
  const movesFor = async (rows: number): Promise<number> => {
    t.equal(await a.query('SELECT count(*) FROM generate_series(1, ?)', rows), String(rows));
    return runs().length;
  };
  for (let i = 0; i < 2; i++) t.equal(await movesFor(50_000), 1);
  budgetMs = 1;
  t.equal(await movesFor(1), 1, 'a statement of 2 ms is not tried');
  budgetMs = 3;
  t.equal(await movesFor(1), 0);
});
