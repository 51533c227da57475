// Plan: both-engines

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import t from 'tap';
import { needsFullEngine } from '../../src/base/missing-sql.ts';
import { seededRandom } from '../../src/base/random.ts';
import { addedFunctionNames } from '../../src/sql-extensions/functions/added-functions.ts';
import { testSeed } from '../support/settings.ts';
import { Harness } from './harness.ts';

const long = 'SELECT count(*) FROM generate_series(1, 100000)';

function native(sql) {
  return execFileSync('sqlite3', [':memory:', sql], { encoding: 'utf8' })
    .trim()
    .split('\n')
    .join(' ');
}

function hasNative() {
  try {
    return native('SELECT 1') === '1';
  } catch {
    return false;
  }
}

t.test('the list of added functions is what the engine has', async (t) => {
  const client = await new Harness().open();
  const names = await client.query(
    "SELECT DISTINCT name FROM pragma_function_list WHERE NOT builtin AND name NOT LIKE 'fts5%' AND name NOT LIKE 'rtree%' ORDER BY name",
  );
  const ofFts5 = ['bm25', 'highlight', 'match', 'snippet'];
  t.strictSame(
    names.split(' ').filter((name) => !(ofFts5.includes(name) || needsFullEngine(name))),
    addedFunctionNames,
  );
});

t.test(
  'generate_series, soundex and REGEXP answer as the shell of SQLite',
  { skip: hasNative() ? false : 'needs sqlite3' },
  async (t) => {
    const client = await new Harness().open();
    for (const sql of [
      'SELECT value FROM generate_series(1, 5)',
      'SELECT value FROM generate_series(-3, 20, 7)',
      'SELECT count(*) FROM generate_series(5, 1)',
      'SELECT count(*) FROM generate_series(NULL, 1)',
      "SELECT value FROM generate_series('2', 4.9, 0)",
      'SELECT value FROM generate_series(9007199254740992, 9007199254740994)',
      'SELECT a.value, b.value FROM generate_series(1, 3) AS a, generate_series(a.value, 3) AS b ORDER BY 1, 2',
      'SELECT value FROM generate_series WHERE start = 2 AND stop = 4 ORDER BY value DESC',
      `SELECT soundex(value) FROM json_each('["Robert", "Rupert", "Ashcraft", "Tymczak", "Pfister", "  lee", "a-b b", "12", "", null]')`,
      "SELECT 'abc' REGEXP '^a.c$', 'xabc' REGEXP 'b+', 'abc' REGEXP '^b', 'a1' NOT REGEXP '\\d', 'é' REGEXP '^.$'",
    ]) {
      t.equal(await client.query(sql), native(sql), sql);
    }
  },
);

for (const moving of ['none', 'all']) {
  t.test(`functions have their values on every thread: ${moving}`, async (t) => {
    const client = await new Harness({ moving }).open();
    const responses = {
      'SELECT value FROM generate_series(5, 1, -2)': '5 3 1',
      'SELECT * FROM generate_series': 'failure 1 generate_series() needs its argument "start"',
      "SELECT sha256('é'), sha256(NULL)": `${createHash('sha256').update('é').digest('hex')}|null`,
      "SELECT round(stddev(value), 6) FROM json_each('[2, 4, 4, null, 4, 5, 5, 7, 9]')": '2.13809',
      'SELECT stddev(1) WHERE 0': '0',
      "SELECT stddev(value) OVER (ROWS 2 PRECEDING) FROM json_each('[25e30, 9e999, 5, 7, 9, 11]')":
        '0 null null null 2 2',
      "SELECT stddev(value) FROM json_each('[1e308, 0, -1e308]')": '1e+308',
      "SELECT stddev(value) FROM json_each('[5e-324, 0, -5e-324]')": '5e-324',
      "SELECT round(stddev(value) OVER (ROWS 1 PRECEDING), 6) FROM json_each('[1, 3, 9]')":
        '0 1.414214 4.242641',
      [`SELECT '${'a'.repeat(90)}b' REGEXP '^(a+)+$', NULL REGEXP 'a'`]: '0|null',
      "SELECT hex(zeroblob(100000)) REGEXP '^0+$'": '1',
      "SELECT vector_extract(vector32(' [1, 0.1,-2.5e3, 0.12345678] ')), hex(vector('[1]'))":
        '[1,0.1,-2500,0.12345678]|0000803F',
      "SELECT vector_distance_l2('[1,2,3,4,5]', vector32('[1,2,3,7,9]')), vector_distance_cos('[1,0]', '[0,3]')":
        '5|1',
      "SELECT vector_distance_cos('[0]', '[1]'), vector32(NULL)": 'null|null',
      "SELECT vector_distance_cos('[1]', '[1,2]')":
        'failure 1 vector_distance: vectors must have the same length: 1 != 2',
      "SELECT vector32('[1,x]')": "failure 1 vector: invalid float at position 1: 'x'",
      "SELECT vector32(x'0000')":
        'failure 1 vector: the length of a blob must be divisible by 4, and is 2',
    };
    for (const [sql, response] of Object.entries(responses))
      t.equal(await client.query(sql), response, sql);
    t.match(await client.query("SELECT 'a' REGEXP '('"), /^failure 1 REGEXP: .*missing closing/);
    const uuid = (version) =>
      new RegExp(`^[\\da-f]{8}-[\\da-f]{4}-${version}[\\da-f]{3}-[89ab][\\da-f]{3}-[\\da-f]{12}$`);
    t.match(await client.query('SELECT uuid4()'), uuid(4));
    const beforeMs = Date.now();
    const seventh = await client.query('SELECT uuid7()');
    t.match(seventh, uuid(7));
    const timeMs = Number.parseInt(seventh.replace('-', '').slice(0, 12), 16);
    t.ok(beforeMs <= timeMs && timeMs <= Date.now(), 'uuid7 begins with the time');
    t.equal(
      await client.query('SELECT count(DISTINCT uuid4()) FROM generate_series(1, 500)'),
      '500',
    );
  });

  t.test(`vector_top_k finds the nearest rows exactly: ${moving}`, async (t) => {
    const client = await new Harness({ moving }).open();
    const random = seededRandom(testSeed);
    const vector = () => Array.from({ length: 7 }, () => random.int(-1000, 1000));
    const vectors = Array.from({ length: 200 }, vector);
    await client.exec(`CREATE TABLE t (v F32_BLOB(7), odd); CREATE INDEX cosine ON t (libsql_vector_idx(v));
      CREATE INDEX "l2 of odd" ON t (libsql_vector_idx("v", 'metric=l2', 'max_neighbors=9')) WHERE odd -- only these`);
    await client.exec(
      'INSERT INTO t SELECT vector32(value), key % 2 FROM json_each(?); INSERT INTO t VALUES (NULL, 1)',
      JSON.stringify(vectors),
    );
    const wanted = vector();
    const dot = (a, b) => a.reduce((sum, x, i) => sum + x * b[i], 0);
    const nearest = (distance, isIndexed) =>
      vectors
        .map((v, i) => [distance(v), i + 1])
        .filter((_, i) => isIndexed(i))
        .sort(([a], [b]) => a - b)
        .slice(0, 10)
        .map(([, id]) => id)
        .join(' ');
    const search = (index) =>
      client.query('SELECT id FROM vector_top_k(?, ?, 10.0)', index, JSON.stringify(wanted));
    t.equal(
      await search('cosine'),
      nearest(
        (v) => -dot(v, wanted) / Math.sqrt(dot(v, v)),
        () => true,
      ),
    );
    t.equal(
      await search('l2 of odd'),
      nearest(
        (v) => dot(v, v) - 2 * dot(v, wanted),
        (i) => i % 2 === 1,
      ),
    );
    t.match(await search('none'), /index not found: none/);
    t.match(
      await client.exec("INSERT INTO t VALUES (vector32('[1]'), 0)"),
      /dimensions are different: 1 != 7/,
    );
    t.equal(await client.query('PRAGMA integrity_check'), 'ok');
    await client.exec(`CREATE TABLE named (name TEXT PRIMARY KEY, v) WITHOUT ROWID; CREATE INDEX n ON named (libsql_vector_idx(v));
      INSERT INTO named VALUES ('east', vector('[1,0]')), ('north', vector('[0,1]'))`);
    t.equal(await client.query("SELECT id FROM vector_top_k('n', '[1,9]', 1)"), 'north');
  });
}

t.test('a transaction that moves repeats its UUIDs', async (t) => {
  const harness = new Harness({ moving: 'long' });
  const client = await harness.open();
  await client.exec(
    'CREATE TABLE t (a DEFAULT (uuid4()), b DEFAULT (uuid7()), n); BEGIN; INSERT INTO t (n) VALUES (1), (2)',
  );
  const seen = await client.query('SELECT * FROM t');
  t.equal(harness.pool.size, 0);
  t.equal(await client.query(long), '100000');
  await client.exec('COMMIT');
  t.equal(await client.query('SELECT * FROM t'), seen);
  t.ok(harness.pool.size > 0);
});
