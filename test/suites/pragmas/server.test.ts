// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { ask, LibsqlStream } from '../../support/libsql.ts';
import { lastingPort } from '../../support/ports.ts';

t.setTimeout(300_000);

const options = {
  directory: await temporaryDirectory(t),
  port: await lastingPort(),
  flags: ['--max-temporary-size', '32MiB'],
};
let daemon = await startDaemon(options);
t.teardown(() => daemon.kill());
const url = `http://${daemon.address}/app`;
/** A true condition that makes its statement move to an SQL thread. */
const moves = 'length(randomblob(3000000))';

async function open(t, connections = 1) {
  const database = await connect(
    `dqlite://${daemon.address}/app?connections=${connections}&timeoutMs=60000`,
  );
  t.teardown(() => database.close());
  return database;
}

const first = async (on, sql) => Object.values(await on.query(sql).first())[0];

t.test('a long PRAGMA optimize analyzes new indexes', async (t) => {
  const database = await open(t);
  await database.exec('CREATE TABLE wide AS SELECT value % 7 AS a FROM generate_series(1, 4000)');
  for (let i = 0; i < 20; i++) await database.exec(`CREATE INDEX wide${i} ON wide (a, a + ${i})`);
  t.same(await database.query('PRAGMA optimize').all(), []);
  t.equal(await first(database, 'SELECT count(*) FROM sqlite_stat1'), 20);
});

t.test('PRAGMA optimize notices that a searched table has grown', async (t) => {
  const database = await open(t);
  const search = 'SELECT b FROM grown WHERE a = 7';
  await database.exec(`CREATE TABLE grown (a, b); CREATE INDEX by_a ON grown (a);
    INSERT INTO grown VALUES (1, 0), (1, 0), (1, 0); ANALYZE grown;
    INSERT INTO grown SELECT value, 0 FROM generate_series(2, 20000)`);
  await database.query(search).all();
  await database.exec('PRAGMA optimize');
  t.match(await database.query(`EXPLAIN QUERY PLAN ${search}`).first(), { detail: /by_a/ });
});

t.test('a pool accepts tuning, and the functions of pragmas have their types', async (t) => {
  const pool = await open(t, 2);
  await pool.exec(
    'PRAGMA temp.cache_size=9; PRAGMA temp.journal_mode=OFF; PRAGMA busy_timeout=2500',
  );
  const row = await pool
    .query(`SELECT * FROM pragma_busy_timeout, pragma_encoding WHERE ${moves}`)
    .first();
  t.strictSame(row, { timeout: 2500, encoding: 'UTF-8' });
});

t.test('a database in memory belongs to one session of each front end', async (t) => {
  const steps = [
    "ATTACH ':memory:' AS m",
    'PRAGMA m.journal_mode=OFF',
    `CREATE TABLE m.t AS SELECT 'kept' AS v WHERE ${moves}`,
  ];
  const read = "SELECT v || ' ' || journal_mode FROM m.t, pragma_journal_mode('m')";
  const pool = await open(t, 2);
  await t.rejects(pool.exec(steps[0]), /use session\(\)/);
  // The second round fails if the first has left its database on a reused connection.
  for (let round = 0; round < 2; round++) {
    for (const method of ['session', 'transaction']) {
      await pool[method](async (own) => {
        for (const sql of steps) await own.exec(sql);
        t.equal(await first(own, read), 'kept off', method);
      });
    }
    t.match(await ask(url, [...steps, read].join(';')), { status: 200, body: /kept off/ });
    const stream = new LibsqlStream(url);
    for (const sql of steps) t.notOk((await stream.execute(sql)).message, sql);
    t.match(await stream.execute(read), { rows: [[{ value: 'kept off' }]] });
    await stream.send({ type: 'close' });
  }
});

t.test('a database in memory counts as temporary data, however it is tuned', async (t) => {
  const database = await open(t);
  await database.exec('ATTACH ? AS m', [':memory:']);
  await database.exec(
    'PRAGMA m.cache_size=-1000000; PRAGMA m.cache_spill=OFF; CREATE TABLE m.t (v)',
  );
  const fill = (rows) =>
    database.exec(`INSERT INTO m.t SELECT zeroblob(100000) FROM generate_series(1, ${rows})`);
  await fill(50);
  await t.rejects(fill(1000), /max-temporary-size/);
  t.equal(await first(database, 'SELECT count(*) FROM m.t'), 50);
});

t.test('a session that loses an attached database keeps its other settings', async (t) => {
  const database = await open(t);
  await database.exec(`ATTACH ':memory:' AS m; PRAGMA cache_size=1; PRAGMA temp.cache_size=2;
    PRAGMA m.cache_size=3; PRAGMA m.busy_timeout=4`);
  await daemon.kill();
  daemon = await startDaemon(options);
  await t.rejects(first(database, 'SELECT 1'), /attached databases/);
  for (const [name, value] of Object.entries({
    cache_size: 1,
    'temp.cache_size': 2,
    busy_timeout: 4,
  })) {
    t.equal(await first(database, `PRAGMA ${name}`), value, name);
  }
});
