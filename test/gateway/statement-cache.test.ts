import t from 'tap';
import type { SessionLimits } from '../../src/gateway/ports/limits.ts';
import type { Connection, Engine } from '../../src/sql/engine.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness, ownWrites, show } from './harness.ts';

/** Wraps an engine so that it appends each SQL text that it compiles to `compiled`. */
function counting(compiled: string[]): (engine: Engine) => Engine {
  const watch = (connection: Connection): Connection => {
    const prepare = connection.prepare.bind(connection);
    connection.prepare = (sql, offset = 0) => {
      if (offset === 0) compiled.push(Buffer.from(sql).toString());
      return prepare(sql, offset);
    };
    return connection;
  };
  return (engine) => {
    const connect = engine.connect.bind(engine);
    engine.connect = (database, use) => watch(connect(database, use));
    return engine;
  };
}

async function prepared(
  limits: Partial<SessionLimits> = {},
): Promise<{ client: Client; harness: Harness; compiled: string[] }> {
  const compiled: string[] = [];
  const harness = new Harness({
    limits: { ...ownWrites, ...limits },
    wrapEngine: counting(compiled),
  });
  const client = await harness.open();
  t.equal(await client.exec('CREATE TABLE t (a, b)'), 'result 0 0');
  compiled.length = 0;
  return { client, harness, compiled };
}

t.test('an SQL text that runs several times is compiled once', async (t) => {
  const { client, compiled } = await prepared();
  const insert = 'INSERT INTO t VALUES (?, ?)';
  const select = 'SELECT a, b FROM t WHERE a = ?';
  for (let i = 1; i <= 3; i++) {
    t.equal(await client.exec(insert, i, `row ${i}`), `result ${i} 1`);
    t.equal(await client.query(select, i), `${i}|row ${i}`);
  }
  t.same(compiled, [insert, select]);
});

t.test('a statement that takes much memory is not cached, even if its text is short', async (t) => {
  const { client, harness, compiled } = await prepared({ statementCacheBytes: 160_000 });
  const columns = Array.from({ length: 100 }, (_, i) => `a + ${i} AS c${i}`).join();
  await client.exec(`CREATE VIEW large AS SELECT ${columns} FROM t`);
  compiled.length = 0;
  const texts = ['SELECT a FROM t', 'SELECT * FROM large', 'DELETE FROM t'];
  for (const text of [...texts, ...texts]) {
    client.send(text.startsWith('SELECT') ? request.querySql(text) : request.execSql(text));
    await client.next();
  }
  const times = texts.map((text) => compiled.filter((one) => one === text).length);
  t.same(times, [1, 2, 1]);
  t.equal(harness.gateway.shared.statementCaches.count, 2);
});

t.test('a cached statement does not keep the parameters of the last request', async (t) => {
  const { client } = await prepared();
  await client.exec('INSERT INTO t VALUES (?, ?)', 1, 'one');
  t.match(await client.exec('INSERT INTO t VALUES (?, ?)', 2), /^failure 25 wrong parameters/);
  t.equal(await client.query('SELECT a, b FROM t'), '1|one');
});

t.test('a cached statement follows all changes of the schema', async (t) => {
  const { client, harness } = await prepared();
  const other = await harness.open();
  const all = 'SELECT * FROM t';
  await client.exec('INSERT INTO t VALUES (1, 2)');
  t.equal(await client.query(all), '1|2');
  t.match(await other.exec('ALTER TABLE t ADD COLUMN c DEFAULT 3'), /^result/);
  t.equal(await client.query(all), '1|2|3', 'after a new column');
  t.match(await other.exec('DROP TABLE t'), /^result/, 'a cached statement holds no lock');
  t.match(await client.query(all), /failure 1 no such table: t/, 'after the table was dropped');
  t.match(await other.exec('CREATE VIEW t AS SELECT 7'), /^result/);
  t.equal(await client.query(all), '7', 'after a view has replaced the table');
  t.match(await client.exec('CREATE TEMP TABLE t (x)'), /^result/);
  t.equal(await client.query(all), '', 'with a temporary table of the same name');
  t.match(await client.exec('DROP TABLE temp.t'), /^result/);
  t.equal(await client.query(all), '7', 'after the temporary table was dropped');
});

t.test('a cached statement obeys a pragma that was set after it was compiled', async (t) => {
  const { client } = await prepared();
  await client.exec('CREATE TABLE parent (id INTEGER PRIMARY KEY)');
  await client.exec('CREATE TABLE child (id REFERENCES parent)');
  const insert = 'INSERT INTO child VALUES (?)';
  await client.exec('PRAGMA foreign_keys = off');
  t.equal(await client.exec(insert, 1), 'result 1 1');
  await client.exec('PRAGMA foreign_keys = on');
  t.match(await client.exec(insert, 2), /failure 787 FOREIGN KEY constraint failed/);
});

t.test('a cached statement can run again after it has failed', async (t) => {
  const { client, compiled } = await prepared();
  await client.exec('CREATE UNIQUE INDEX u ON t (a)');
  const insert = 'INSERT INTO t VALUES (?, 0)';
  t.equal(await client.exec(insert, 1), 'result 1 1');
  t.match(await client.exec(insert, 1), /failure 2067/);
  t.equal(await client.exec(insert, 2), 'result 2 1');
  t.equal(compiled.filter((sql) => sql === insert).length, 1);
});

t.test('pragmas and texts with several statements are not cached', async (t) => {
  const { client, harness, compiled } = await prepared();
  const texts = ['INSERT INTO t VALUES (1, 1); INSERT INTO t VALUES (2, 2)', 'PRAGMA user_version'];
  for (const text of [...texts, ...texts]) await client.query(text);
  for (const text of [...texts, ...texts]) await client.exec(text);
  t.equal(compiled.filter((sql) => texts.includes(sql)).length, 4 * texts.length);
  t.equal(harness.gateway.shared.statementCaches.count, 0);
});

t.test(
  'long and numerous statements are cached, with or without a comment before them',
  async (t) => {
    const { client, compiled } = await prepared();
    const texts = Array.from(
      { length: 300 },
      (_, i) => `/* ${'x'.repeat(i * 50)} */ SELECT ${i} FROM t`,
    );
    for (const opener of ['DELETE FROM t', 'BEGIN']) {
      await client.exec(opener);
      for (const text of [...texts, ...texts]) await client.query(text);
      compiled.length = 0;
      for (const text of texts) await client.query(text);
      t.equal(compiled.length, 0, `after ${opener}`);
    }
  },
);

t.test('statements that never repeat take little memory', async (t) => {
  const { client, harness } = await prepared();
  for (let i = 0; i < 500; i++) await client.query(`SELECT a FROM t WHERE b = ${i}`);
  t.ok(harness.gateway.shared.statementCaches.count < 64);
});

t.test('all sessions share one limit, and idle ones give way', async (t) => {
  const limits = {
    statementCacheBytes: 40_000,
    maxReadConnectionsPerDatabase: 0,
    connectionCacheBytes: 0,
  };
  const { client: busy, harness, compiled } = await prepared(limits);
  const { statementCaches } = harness.gateway.shared;
  const clients: Client[] = [];
  for (let i = 0; i < 40; i++) {
    const client = await harness.open();
    clients.push(client);
    for (const _ of [1, 2]) await client.query('SELECT 1');
    await busy.query('SELECT 2');
  }
  t.ok(statementCaches.count > 8 && statementCaches.count < 30, `${statementCaches.count} cached`);
  t.equal(compiled.filter((sql) => sql === 'SELECT 2').length, 1);
  compiled.length = 0;
  await clients.at(-1)?.query('SELECT 1');
  t.same(compiled, []);
  await clients[0]?.query('SELECT 1');
  t.same(compiled, ['SELECT 1']);
  for (const client of [busy, ...clients]) client.session.close();
  t.equal(statementCaches.count, 0);
});

t.test('a query continues after its statement has been evicted', async (t) => {
  const compiled: string[] = [];
  const limits = { statementCacheBytes: 64_000, maxReadConnectionsPerDatabase: 0 };
  const harness = new Harness({ limits, wrapEngine: counting(compiled) });
  const [reader, other] = [await harness.open(), await harness.open()];
  const many =
    'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x+1 FROM c LIMIT 50000) SELECT x FROM c';
  t.equal((await reader.query(many)).split(' ').length, 50_000);
  reader.stalled = true;
  reader.send(request.querySql(many));
  for (let i = 0; i < 100; i++) await other.query(`SELECT ${i >> 1}`);
  reader.drain();
  const rows = (await reader.rows()).split(' ');
  t.equal(rows.length, 50_000);
  t.equal((await reader.query(many)).split(' ').length, 50_000);
  t.equal(compiled.filter((sql) => sql === many).length, 2, 'it had been evicted');
});

t.test('with a limit of 0 no statement is cached', async (t) => {
  const harness = new Harness({ limits: { statementCacheBytes: 0 } });
  const client = await harness.open();
  client.send(request.querySql('SELECT 1'), request.querySql('SELECT 1'));
  t.equal(show(await client.next()), 'rows 1 done');
  t.equal(harness.gateway.shared.statementCaches.count, 0);
});

t.test('a cached read in a transaction is reusable after a failure or a long result', async (t) => {
  const { client, compiled } = await prepared();
  const select = 'SELECT abs(value) FROM json_each(?)';
  const many = Array.from({ length: 5000 }, (_, i) => i);
  await client.exec('BEGIN');
  await client.exec('INSERT INTO t VALUES (1, 2)');
  compiled.length = 0;
  const expected = await client.query(select, JSON.stringify(many));
  t.match(expected, /4999$/);
  t.match(await client.query(select, '[-9223372036854775808]'), /integer overflow/);
  t.equal(await client.query(select, JSON.stringify(many)), expected);
  t.equal(await client.query(select, '[-7]'), '7');
  t.same(compiled, [select]);
  await client.exec('COMMIT');
  t.equal(await client.query('SELECT a, b FROM t'), '1|2');
});
