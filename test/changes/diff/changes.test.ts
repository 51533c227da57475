// Plan: long

import { inspect, isDeepStrictEqual } from 'node:util';
import sqlite3InitModule from '@sqlite.org/sqlite-wasm';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { ChangeFinder } from '../../../src/changes/diff/change-finder.ts';
import { DamagedDatabaseError } from '../../../src/changes/diff/pages.ts';
import { numberSetting } from '../../support/settings.ts';
import { changesOf } from './copy.ts';
import { follow, newDatabase, schemaQueries } from './native.ts';
import { asPages, readTable } from './read-at-once.ts';

const series = (count) =>
  `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < ${count})`;

/**
 * Runs each SQL step in native SQLite. For every step but the first, which only sets up the
 * database, returns the changes that `ChangeFinder` reports and the number of page reads that it
 * needed.
 */
async function watch(...steps) {
  const database = newDatabase();
  const finder = new ChangeFinder(schemaQueries);
  const results = [];
  let before: unknown;
  let reads = 0;
  const counted = (image) => ({
    ...image,
    copyPages: (...args) => {
      reads++;
      return image.copyPages(...args);
    },
  });
  for (const { failed } of follow(database, steps)) {
    if (failed > 0) throw new Error(`a statement of step ${results.length + 1} has failed`);
    const after = counted(database.pinCommitted());
    reads = 0;
    if (before !== undefined) {
      const changed = after.changedSince(before.version);
      results.push({ changes: await changesOf(finder.between(before, after, changed)), reads });
    }
    before = after;
  }
  return results;
}

const brief = ({ changes }) =>
  changes.map((change) =>
    'sql' in change
      ? `${change.op} ${change.type} ${change.name}`
      : `${change.op} ${change.table} ${change.keyColumns}=${change.key}`,
  );

t.test('a change has the table, the key, and both rows', async (t) => {
  const [{ changes }] = await watch(
    [
      'CREATE TABLE t (id INTEGER PRIMARY KEY, r REAL, b, v AS (1))',
      'INSERT INTO t VALUES (7, 1, 1)',
    ],
    ["UPDATE t SET b = x'01'"],
  );
  t.strictSame(changes, [
    {
      op: 'update',
      table: 't',
      columns: ['id', 'r', 'b'],
      keyColumns: ['id'],
      key: [7n],
      old: [7n, 1, 1n],
      new: [7n, 1, Buffer.from([1])],
      rowid: undefined,
    },
  ]);
});

t.test('the key is the declared one, and otherwise the rowid', async (t) => {
  const [inserted, moved] = await watch(
    ['CREATE TABLE named (id TEXT PRIMARY KEY)', 'CREATE TABLE plain (rowid)'],
    ["INSERT INTO named VALUES ('a'), (NULL)", 'INSERT INTO plain VALUES (5)'],
    ["UPDATE named SET rowid = -1 WHERE id = 'a'"],
  );
  t.strictSame(brief(inserted), [
    'insert named id=a',
    'insert named rowid=2',
    'insert plain _rowid_=1',
  ]);
  t.strictSame(brief(moved), ['delete named id=a', 'insert named id=a']);
});

t.test('ALTER TABLE, DROP TABLE and VACUUM change no rows', async (t) => {
  const results = await watch(
    [
      'CREATE TABLE t (id INTEGER PRIMARY KEY, a, b)',
      `${series(2000)} INSERT INTO t SELECT i, i, i FROM s`,
    ],
    ["ALTER TABLE t ADD COLUMN c REAL DEFAULT '2'"],
    ['ALTER TABLE t RENAME COLUMN a TO z'],
    ['ALTER TABLE t DROP COLUMN b'],
    ['ALTER TABLE t RENAME TO u'],
    ['VACUUM', 'ANALYZE'],
    ['DROP TABLE u'],
  );
  t.strictSame(
    results.map(({ changes }) =>
      changes.map(({ type, table, sql, scope, statements, ...rest }) => rest),
    ),
    [
      [{ op: 'alter', name: 't', addedColumns: [['c', 2]] }],
      [{ op: 'alter', name: 't', renamedColumns: [['a', 'z']] }],
      [{ op: 'alter', name: 't', droppedColumns: ['b'] }],
      [{ op: 'alter', name: 'u', oldName: 't' }],
      [],
      [{ op: 'drop', name: 'u' }],
    ],
  );
});

t.test('a new index follows the rows, and a table with a new key is made again', async (t) => {
  const [unique, rekeyed] = await watch(
    ['CREATE TABLE t (a, b)', 'INSERT INTO t VALUES (1, 1), (1, 2)'],
    ['DELETE FROM t WHERE b = 2', 'CREATE UNIQUE INDEX i ON t (a)'],
    ['DROP TABLE t', 'CREATE TABLE t (a PRIMARY KEY, b)', 'CREATE UNIQUE INDEX i ON t (a)'],
  );
  t.strictSame(brief(unique), ['delete t rowid=2', 'create index i']);
  t.strictSame(brief(rekeyed), [
    'drop index i',
    'drop table t',
    'create table t',
    'create index i',
  ]);
});

t.test('rows WITHOUT ROWID are matched in the order of their collations', async (t) => {
  const [result] = await watch(
    [
      'CREATE TABLE t (a COLLATE NOCASE, b, n, PRIMARY KEY (a DESC, b COLLATE RTRIM)) WITHOUT ROWID',
      "INSERT INTO t VALUES ('a', 1, 0), ('B', 'x ', 0), ('B', 'x\t', 0), ('B', 2.5, 0), ('B', 2, 0), ('c', x'00', 0), (9, 1, 0)",
    ],
    ["DELETE FROM t WHERE a = 'c' OR b IN (2, 'x ')", 'UPDATE t SET n = 1'],
  );
  t.strictSame(
    result.changes.map(({ op }) => op),
    ['delete', 'delete', 'delete', 'update', 'update', 'update', 'update'],
  );
});

t.test('a small commit reads few pages of a large database, also as the first one', async (t) => {
  const [first, resized, freed, inPlace, again] = await watch(
    [
      'CREATE TABLE t (id INTEGER PRIMARY KEY, body, n)',
      'CREATE INDEX i ON t (n)',
      `${series(1500)} INSERT INTO t SELECT i, zeroblob(7000), 2 FROM s`,
    ],
    ['INSERT INTO t VALUES (5000, 1, 1)'],
    ['UPDATE t SET body = zeroblob(12000) WHERE id = 700'],
    ['DELETE FROM t WHERE id BETWEEN 10 AND 12'],
    ['UPDATE t SET n = 3 WHERE id = 100'],
    ['UPDATE t SET n = 3 WHERE id = 1400'],
  );
  for (const { reads } of [first, resized, freed, again])
    t.ok(reads < 60, `${reads} of 3000 pages`);
  t.strictSame(brief(inPlace), ['update t id=100'], 'only an overflow page has changed');
  t.strictSame(brief(again), ['update t id=1400']);
});

const sqlite3 = await sqlite3InitModule();

/**
 * Creates an in-memory database by running `sql` in the SQLite version that servers use. Returns
 * the connection, the database's bytes and a page-by-page view of them.
 */
function made(sql) {
  const db = new sqlite3.oo1.DB();
  db.exec(`PRAGMA page_size=4096; ${sql}`);
  const bytes = sqlite3.capi.sqlite3_js_db_export(db);
  const page = (number) => bytes.subarray((number - 1) * 4096, number * 4096);
  return { db, bytes, pages: { pageCount: bytes.length / 4096, page } };
}

t.test('an added column is an alter only if it can be added to the old rows', async (t) => {
  const columns = `DEFAULT 'x'|DEFAULT 1.5|DEFAULT x'00'|DEFAULT 1|NOT NULL|NOT NULL DEFAULT NULL
    |NOT NULL DEFAULT 1|DEFAULT (random())|DEFAULT CURRENT_TIME|CHECK (a > 1)|DEFAULT 0 CHECK (b)
    |AS (NULL) NOT NULL|AS ('x')|AS (json(char(123, a)))|AS (a) STORED|DEFAULT 1 REFERENCES other`;
  const tables = ['(a INT)', '(a INT) STRICT', '(a INT PRIMARY KEY) WITHOUT ROWID, strict'];
  const cases = tables.flatMap((table) => columns.split('|').map((column) => ({ table, column })));
  const setup = cases.flatMap(({ table }, at) => [
    `CREATE TABLE t${at} ${table}`,
    `INSERT INTO t${at} VALUES (1)`,
  ]);
  const [{ changes }] = await watch(
    setup,
    cases.flatMap(({ column }, at) => [
      `DELETE FROM t${at}`,
      `ALTER TABLE t${at} ADD COLUMN b INT ${column.trim()}`,
    ]),
  );
  const { db } = made(setup.join(';'));
  const statements = changes.flatMap((change) => change.statements ?? []);
  t.ok(statements.length > 0);
  for (const statement of statements) t.doesNotThrow(() => db.exec(statement), statement);
});

t.test('a column added to a STRICT table is an alter if the rows are unchanged', async (t) => {
  const [result] = await watch(
    ['CREATE TABLE t (a INT) STRICT', 'INSERT INTO t VALUES (1)'],
    ['ALTER TABLE t ADD COLUMN b INT DEFAULT 2'],
  );
  t.strictSame(brief(result), ['alter table t']);
});

t.test('one delete is one change, however native SQLite sorts the key', async (t) => {
  const keys = ['a', 'a DESC', 'a COLLATE nocase DESC', 'b DESC, a', 'a DESC, a COLLATE rtrim, b'];
  const bodies = ['a', 'a UNIQUE', 'a INTEGER UNIQUE COLLATE nocase'].flatMap((column) =>
    keys.flatMap((key) => [
      `g AS (1), ${column}, b, UNIQUE (b, a), PRIMARY KEY (${key})`,
      `b, ${column}, PRIMARY KEY (${key}), UNIQUE (a DESC)`,
    ]),
  );
  const [{ changes }] = await watch(
    bodies.flatMap((body, at) => [
      `CREATE TABLE t${at} (${body}) WITHOUT ROWID`,
      `INSERT INTO t${at} (a, b) VALUES ('a', 1), ('B', 2), ('c', 3), ('D', 4)`,
    ]),
    bodies.map((_, at) => `DELETE FROM t${at} WHERE b = 2`),
  );
  t.strictSame(
    changes.map(({ columns, old, op }) => [
      op,
      old[columns.indexOf('a')],
      old[columns.indexOf('b')],
    ]),
    bodies.map(() => ['delete', 'B', 2n]),
  );
});

t.test('SQLite reports a key whose collation or functions it lacks', (t) => {
  const sql =
    'CREATE TABLE "a b" (v CHECK (own(v)), k COLLATE Own UNIQUE, PRIMARY KEY (k DESC)) WITHOUT ROWID';
  t.strictSame(schemaQueries.storedKeyOf('a b', sql), [
    { column: 1, collation: 'own', isDescending: false },
  ]);
  t.equal(
    schemaQueries.storedKeyOf('t', 'CREATE TABLE t (k) WITHOUT ROWID'),
    undefined,
    'a damaged definition',
  );
  t.end();
});

t.test('SQLite is asked once for a definition, however often the schema changes', async (t) => {
  const asked = [];
  const finder = new ChangeFinder({
    defaultsOf: (columns) => schemaQueries.defaultsOf(columns),
    storedKeyOf(table, sql) {
      asked.push(table);
      return schemaQueries.storedKeyOf(table, sql);
    },
  });
  const database = newDatabase();
  const steps = ['a', 'b', 'c'].map((name) => [
    `CREATE TABLE ${name} (k PRIMARY KEY) WITHOUT ROWID`,
  ]);
  let before = database.pinCommitted();
  for (const _ of follow(database, steps)) {
    const after = database.pinCommitted();
    await changesOf(finder.between(before, after, after.changedSince(before.version)));
    before = after;
  }
  t.strictSame(asked, ['a', 'b', 'c']);
});

t.test('rows from before ADD COLUMN have the default that SELECT gives', (t) => {
  const defaults = `1|-1|+1|007|1.0|1.50|-1.50|1e3|1e999|1e17|-15e-6|.5|0x10|-0x10|0x7fffffffff|1_000|3000000000|9223372036854775807|-9223372036854775808
    |9223372036854775808|'1'|' 1 '|'1.0'|'1e2'|'1x'|'0x10'|''|'it''s'|"quoted"|bare|x'4142'|NULL|TRUE|false|(1)|((-(2.5)))|(- -3)|-'4x'|-NULL
    |(CAST('12.7x' AS INTEGER))|(CAST(1 AS REAL))|(CAST(1.50 AS TEXT))|(CAST('a' AS BLOB))|(CAST('3.0' AS NUMERIC))|5 NOT NULL COLLATE NOCASE`;
  const numbers = `0|0.0|-0|-0.0|'-0'|'-0.0'|'-1e-999'|-1e-999|1.0|-1.0|'1.0'|'x'|x'31'|TRUE|1e15|1e18|1e19|-9223372036854775808|'1e2'|'1e18'|0.1|0.30000000000000004|0.1234567890123456|0.3333333333333333|870010.15517664|1.34056335249978e-11|123456789.12345678|9007199254740993|'99999999999999999999'`;
  const casts = ['INTEGER', 'REAL', 'NUMERIC', 'TEXT', 'BLOB'];
  const nested = numbers
    .split('|')
    .flatMap((n) => [
      n,
      `(-(${n}))`,
      `(-(-(${n})))`,
      ...casts.map((to) => `(CAST(${n} AS ${to}))`),
    ]);
  const types = ['TEXT', 'INT', 'REAL', 'DATE', ''];
  const columns = types.flatMap((type) =>
    [...defaults.split('|'), ...nested].map((value) => `${type} DEFAULT ${value.trim()}`),
  );
  const added = columns.map((column, at) => `ALTER TABLE t ADD c${at} ${column};`);
  const { db, pages } = made(`CREATE TABLE t (a); INSERT INTO t VALUES (1); ${added.join('')}`);
  const [[, ...row]] = readTable(pages, 't');
  const expected = columns.map((column, at) => {
    const [type, value, text] = db.selectArray(
      `SELECT typeof(c${at}), c${at}, CAST(c${at} AS TEXT) FROM t`,
    );
    if (type === 'integer') return [column, BigInt(text)];
    return [column, type === 'blob' ? Buffer.from(value) : value];
  });
  const wrong = expected.flatMap(([column, value], at) =>
    isDeepStrictEqual(row[at], value)
      ? []
      : `${column}: ${inspect(row[at])}, not ${inspect(value)}`,
  );
  t.strictSame(wrong, []);
  t.end();
});

const trees = `CREATE TABLE a (id INTEGER PRIMARY KEY, x); CREATE TABLE b (id INTEGER PRIMARY KEY, x UNIQUE);
  CREATE TABLE c (x COLLATE NOCASE, y, PRIMARY KEY (x DESC)) WITHOUT ROWID;
  ${series(600)} INSERT INTO a SELECT i, printf('%.*c', 600, 'x') || i FROM s;
  INSERT INTO b SELECT * FROM a; INSERT INTO c SELECT x, id FROM a;`;

t.test('damaged pages give changes or the error for damage, and no other', async (t) => {
  const { bytes, pages } = made(`${trees} DELETE FROM a WHERE id > 20; DELETE FROM b WHERE id > 20;
    DELETE FROM c WHERE y > 60; UPDATE a SET x = zeroblob(9000) WHERE id < 4; VACUUM;`);
  const random = seededRandom(1);
  let refused = 0;
  const rounds = numberSetting('DAMAGED_PAGES', { short: 300, full: 300, nightly: 1000 });
  for (let round = 0; round < rounds; round++) {
    const damaged = bytes.slice();
    const number = random.int(1, pages.pageCount);
    for (let i = 0; i < 4; i++) {
      const at = round % 2 === 0 ? random.int(0, 20) : random.int(0, 4095);
      damaged[(number - 1) * 4096 + at] = random.int(0, 255);
    }
    const page = (one) => damaged.subarray((one - 1) * 4096, one * 4096);
    const after = asPages({ pageCount: pages.pageCount, page });
    await changesOf(new ChangeFinder(schemaQueries).between(asPages(pages), after, [number])).catch(
      (error) => {
        if (!(error instanceof DamagedDatabaseError)) throw error;
        refused++;
      },
    );
  }
  t.ok(refused > rounds / 10, `${refused} were refused`);
});
