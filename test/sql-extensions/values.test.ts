import { spawnSync } from 'node:child_process';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { Harness } from '../gateway/harness.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { numberSetting, testSeed } from '../support/settings.ts';

const skip = spawnSync('sqlite3', ['-version']).status === 0 ? false : 'needs sqlite3';

t.test('functions agree with native SQLite beyond ASCII', { skip }, async (t) => {
  const client = await new Harness().open();
  const random = seededRandom(testSeed);
  const byte = () => (random.int(0, 1) ? random.int(65, 122) : random.int(0, 255));
  const blobs = Array.from({ length: 500 }, () => Buffer.from(Array.from({ length: 6 }, byte)));
  const rows = blobs.map((blob) => `(CAST(x'${blob.toString('hex')}' AS TEXT))`);
  for (const sql of [
    "SELECT soundex('Müller'), soundex('Émile'), soundex('Иван'), soundex('a' || char(0) || 'b'), soundex(1e100)",
    `SELECT soundex(column1) FROM (VALUES ${rows.join()})`,
    String.raw`SELECT 'é' REGEXP '^\u00e9$', '\u00e9' REGEXP '^\\u00e9$', '😀' REGEXP '^.$', 'é' REGEXP '\w', 'é' REGEXP '[à-ü]'`,
    String.raw`SELECT 'xx' REGEXP '^x{,3}$', 'xxxx' REGEXP '^x{,3}$', '0' REGEXP '[{,3}]', '{,3}' REGEXP '^\{,3}$'`,
    "SELECT value FROM generate_series('9007199254740993', '9007199254740994x')",
    "SELECT value, start, stop, step FROM generate_series('5', 6.9)",
    "SELECT value, stop FROM generate_series(x'37') LIMIT 1",
  ]) {
    const expected = sqlite(':memory:', sql).trim().replaceAll('\n', ' ');
    t.equal(await client.query(sql), expected, sql.slice(0, 80));
  }
});

t.test('a condition on its value bounds generate_series', async (t) => {
  const client = await new Harness().open();
  await client.exec('CREATE TABLE t (n); INSERT INTO t VALUES (2), (1)');
  for (const [source, expected] of [
    ['generate_series(1) WHERE value <= 3', '1 2 3'],
    ['generate_series(1) WHERE value IN (7, 4000000000)', '7 4000000000'],
    ['generate_series(1) WHERE value < NULL', ''],
    ['generate_series(1e18, 0, -5) WHERE value BETWEEN 3 AND 12', '10 5'],
    ['generate_series(1) JOIN t ON value <= n', '1 2 1'],
    ['t JOIN generate_series(1) ON value = n', '2 1'],
  ]) {
    t.equal(await client.query(`SELECT value FROM ${source}`), expected, source);
  }
});

t.test('a bounded series has the rows that SQLite filters from the whole one', async (t) => {
  const client = await new Harness().open();
  const random = seededRandom(testSeed);
  const pick = (list) => list[random.int(0, list.length - 1)];
  const odd = ['NULL', "'3'", "x'33'", 'CAST(3 AS TEXT)', '9e999', '-9e999', '1 << 63'];
  const value = () => (random.int(0, 5) ? random.int(-20, 20) / 2 : pick(odd));
  const condition = () =>
    pick([
      ...['<', '<=', '=', '>=', '>', '!='].map((operator) => `value ${operator} ${value()}`),
      `value IN (${value()}, ${value()}, 3, 3.0, 3.5)`,
      `(value, 1) < (${value()}, 2)`,
    ]);
  const differing = [];
  const count = numberSetting('BOUNDED_SERIES', { short: 150, full: 150, nightly: 400 });
  for (let i = 0; i < count; i++) {
    const series = `generate_series(${pick(['-9, 9', '-8, 9, 3', '9, -9, -1', '8, -9, -4'])})`;
    const where = `${condition()} ${pick(['AND', 'OR'])} ${condition()}`;
    const rows = (source) =>
      client.query(`SELECT rowid, value, stop FROM ${source} WHERE ${where} ORDER BY 1`);
    // LIMIT keeps SQLite from pushing the conditions into the subquery.
    const whole = `(SELECT rowid AS rowid, value, stop FROM ${series} LIMIT 99)`;
    if ((await rows(series)) !== (await rows(whole))) differing.push(`${series} ${where}`);
  }
  t.same(differing, []);
});

t.test('vector_top_k returns rowids when a column has the name _rowid_', async (t) => {
  const client = await new Harness().open();
  await client.exec(`CREATE TABLE t (_rowid_, v); CREATE INDEX i ON t (libsql_vector_idx(v));
    INSERT INTO t VALUES (7, vector('[1]'))`);
  t.equal(await client.query("SELECT id FROM vector_top_k('i', '[1]', 1)"), '1');
});

t.test('the rowid of vector_top_k is that of the row that it has found', async (t) => {
  const client = await new Harness().open();
  await client.exec(`CREATE TABLE t (name, v F32_BLOB(2)); CREATE INDEX i ON t (libsql_vector_idx(v));
    INSERT INTO t VALUES ('west', '[-1,0]'), ('south', '[0,-1]'), ('northeast', '[1,1]'), ('east', '[1,0]')`);
  const search =
    "SELECT name FROM vector_top_k('i', '[1,0]', 2) AS top JOIN t ON t.rowid = top.rowid";
  t.equal(await client.query(search), 'east northeast');
});

t.test('the upgrade steps repair what the soundex of 0.2.0 has stored', async (t) => {
  const client = await new Harness().open();
  // Recreate a database from release 0.2.0, whose `soundex` computed M460 for 'Müller'. First store
  // that value by means of a stand-in expression, and then rewrite the schema to call the real
  // function.
  const old = "iif(name = 'Müller', 'M460', '')";
  await client.exec(`CREATE TABLE t (name, sound AS (${old}) STORED);
    CREATE INDEX computed ON t (${old}); CREATE INDEX stored ON t (sound); INSERT INTO t VALUES ('Müller');
    PRAGMA writable_schema = ON`);
  await client.exec("UPDATE sqlite_master SET sql = replace(sql, ?, 'soundex(name)')", old);
  await client.exec('PRAGMA writable_schema = RESET');
  const found = (expression) => client.query(`SELECT name FROM t WHERE ${expression} = 'M246'`);
  t.equal(await found('soundex(name)'), '');
  t.equal(
    await client.query("SELECT DISTINCT tbl_name FROM sqlite_schema WHERE sql LIKE '%soundex%'"),
    't',
  );
  await client.exec('REINDEX t');
  t.equal(await found('soundex(name)'), 'Müller');
  await client.exec('UPDATE t SET name = name');
  t.equal(await found('sound'), 'Müller');
  t.equal(await client.query('PRAGMA integrity_check'), 'ok');
});
