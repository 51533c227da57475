// Plan: long

import t from 'tap';
import { hurry } from './disturbances.ts';
import { Harness } from './harness.ts';

const ok = /^result/;
const locked = 'failure 517 database is locked';
const numbers = (count) =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${count})`;
const long = `${numbers(100_000)} SELECT count(*) FROM n`;

const harnesses = new Map();
let databases = 0;

/** Opens a new database twice. Calls with equal options share a harness, which is slow to create. */
async function open(options) {
  const key = JSON.stringify(options);
  const limits = { busyTimeoutMs: 0, ...options.limits };
  const harness =
    harnesses.get(key) ??
    new Harness({ ...options, limits, machineLimits: { maxDatabases: 1000 } });
  harnesses.set(key, harness);
  const name = `database-${databases++}`;
  const [a, b] = [await harness.open(name), await harness.open(name)];
  await b.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 0);
    CREATE TABLE u (v); INSERT INTO u VALUES (3000000000)`);
  // Warm up the session, so that it has the schema cached.
  await a.exec('UPDATE t SET v = 0');
  return { a, b, harness };
}

/** Each pair is a query and a change that alters its result. */
const skews = [
  ['PRAGMA index_list(n)', 'CREATE TABLE n (a UNIQUE)'],
  ['PRAGMA index_info(i)', 'CREATE INDEX i ON u (v)'],
  ['PRAGMA index_xinfo(i)', 'CREATE INDEX i ON u (v)'],
  ['PRAGMA foreign_key_list(n)', 'CREATE TABLE n (a REFERENCES t)'],
  ['PRAGMA table_info(n)', 'CREATE TABLE n (a)'],
  ['PRAGMA table_list', 'CREATE TABLE n (a)'],
  ["SELECT name FROM pragma_index_list('n')", 'CREATE TABLE n (a UNIQUE)'],
  ['PRAGMA page_count', 'INSERT INTO u VALUES (zeroblob(9000))'],
  ['EXPLAIN QUERY PLAN SELECT * FROM u WHERE v = 1', 'CREATE INDEX i ON u (v)'],
  ['EXPLAIN QUERY PLAN DELETE FROM u WHERE v = 1', 'CREATE INDEX i ON u (v)'],
  ['SELECT length(zeroblob(v)) FROM u', 'UPDATE u SET v = 1'],
  ['CREATE TABLE u (v)', 'DROP TABLE u'],
];

for (const moving of ['none', 'long']) {
  t.test(`pragmas, plans and errors are validated like rows (moving: ${moving})`, async (t) => {
    for (const [question, change] of skews) {
      const { a, b } = await open({ moving });
      await a.exec('BEGIN CONCURRENT');
      const before = await a.query(question);
      await a.exec('UPDATE t SET v = 1');
      t.match(await b.exec(change), ok);
      t.equal(await a.exec('COMMIT'), locked, question);
      t.not(await a.query(question), before, 'and the session gives the new answer afterwards');
    }
  });

  t.test(`a plain BEGIN validates them at its first write (moving: ${moving})`, async (t) => {
    for (const [question, change] of skews.filter(([sql]) => !sql.startsWith('CREATE'))) {
      const { a, b } = await open({ moving });
      const writeAfter = async (meanwhile: string): Promise<string> => {
        await a.exec('BEGIN');
        await a.query('SELECT id FROM t');
        await a.query(question);
        t.match(await b.exec(meanwhile), ok);
        return a.exec('UPDATE t SET v = v + 1; COMMIT');
      };
      t.match(await writeAfter('UPDATE t SET v = v + 1'), ok, question);
      t.equal(await writeAfter(change), locked, question);
    }
  });

  t.test(`the same questions do not conflict by themselves (moving: ${moving})`, async (t) => {
    for (const [question] of skews) {
      const { a, b } = await open({ moving });
      await a.exec('BEGIN CONCURRENT');
      await a.query(question);
      await a.exec('UPDATE t SET v = v + 1');
      await b.exec('UPDATE t SET v = v + 1');
      t.match(await a.exec('COMMIT'), ok, question);
    }
  });
}

t.test('an error that cannot be replayed makes any change of its pages a conflict', async (t) => {
  const counting =
    'WITH RECURSIVE n(i) AS (SELECT v FROM u UNION ALL SELECT i - 1 FROM n WHERE i > 0) SELECT count(*) FROM n';
  const { a, b, harness } = await open({ moving: 'none', limits: { statementTimeoutMs: 50 } });
  hurry(harness, 1);
  await a.exec('BEGIN CONCURRENT');
  t.match(await a.query(counting), /--statement-timeout/);
  await a.exec('UPDATE t SET v = 1');
  await b.exec('UPDATE u SET v = 1');
  t.equal(await a.exec('COMMIT'), locked);
});

/**
 * Each entry starts with the SQL that sets up a session. The remaining strings are the statements
 * of a transaction that writes nothing to the main database.
 */
const readers = {
  'a long text': ['', `SELECT v FROM u WHERE v IN (${[...Array(9000).keys()]}, 3000000000)`],
  'the plan of a write': ['', 'EXPLAIN QUERY PLAN DELETE FROM u WHERE v = 5'],
  'a long query': ['', long],
  'a long query without rows': ['', `exec ${long} WHERE i < 0 GROUP BY i`],
  'a long pragma': ['', `/* ${'='.repeat(40_000)} */ PRAGMA table_info(u)`],
  'a long query after a temporary table was dropped': [
    'CREATE TEMP TABLE x (a); DROP TABLE x',
    long,
  ],
  'a long query of a temporary table': ['CREATE TEMP TABLE x AS SELECT 5 AS a', `${long}, x`],
  'a report in a temporary table': [
    '',
    'exec CREATE TEMP TABLE x AS SELECT v FROM u',
    'exec INSERT INTO x VALUES (1)',
    `${long}, x`,
    'SELECT * FROM x, u',
  ],
};

for (const [name, [earlier, ...statements]] of Object.entries(readers)) {
  t.test(`a concurrent transaction reads its snapshot like a plain one: ${name}`, async (t) => {
    const responsesWith = async (begin, meanwhile) => {
      const { a, b } = await open({ moving: 'long' });
      await a.exec(`${earlier}; ${begin}`);
      const responses = [await a.query('SELECT v FROM u')];
      await b.exec(meanwhile);
      for (const sql of [...statements, 'SELECT v FROM u', 'exec COMMIT']) {
        responses.push(await (sql.startsWith('exec ') ? a.exec(sql.slice(5)) : a.query(sql)));
      }
      return responses;
    };
    const plain = await responsesWith('BEGIN', 'UPDATE t SET v = 1');
    t.notMatch(plain.join(), /failure/);
    for (const meanwhile of ['DROP TABLE u', 'UPDATE u SET v = 1', 'BEGIN EXCLUSIVE', '']) {
      t.same(await responsesWith('BEGIN CONCURRENT', meanwhile), plain, meanwhile);
    }
  });
}

t.test('a connection that is used again checks the present state of FTS5', async (t) => {
  const { a, b } = await open({ moving: 'none' });
  await b.exec('CREATE VIRTUAL TABLE f USING fts5(t)');
  const checks = [
    'PRAGMA integrity_check',
    'PRAGMA quick_check',
    'SELECT * FROM pragma_integrity_check',
  ];
  for (let round = 0; round < 24; round++) {
    await b.exec("INSERT INTO f VALUES ('one two'); INSERT INTO f VALUES ('two three')");
    const inTransaction = round % 2 === 0;
    if (inTransaction) await a.exec('BEGIN; UPDATE t SET v = v + 1');
    t.equal(await a.query(checks[round % 3]), 'ok');
    if (inTransaction) await a.exec('COMMIT');
  }
});
