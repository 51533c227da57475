// Plan: long

import t from 'tap';
import { readSchema } from '../../src/schema/schema.ts';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { explain } from '../../src/statistics/explain/explain.ts';
import { Harness, type HarnessOptions } from '../gateway/harness.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { needyStatements, servedStatements, shopSchema } from './explain/shop.ts';

const schema = `
  CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, "odd ""name", "offset", "with");
  CREATE UNIQUE INDEX live ON t(a) WHERE b = 424242;
  CREATE TABLE u(id INTEGER PRIMARY KEY, a);`;

/** Every value in these statements contains `secret`, `5ec4e7` or `424242`. */
const queries: readonly (readonly [sent: string, normalized: string])[] = [
  [
    "/* secret */ SELECT a -- secret\n FROM   t WHERE a='secret' AND b=x'5ec4e7' LIMIT 424242; -- secret",
    'SELECT a FROM t WHERE a=? AND b=? LIMIT ?',
  ],
  [
    'SELECT -424242, +.424242e1, 0x424242, a - 424242, a-424242 FROM t',
    'SELECT ?, ?, ?, a - ?, a-? FROM t',
  ],
  ['SELECT offset -424242, with, "secret" FROM t', 'SELECT offset -?, with, ? FROM t'],
  ['SELECT :secret, @b, ?7, $c(secret)', 'SELECT ?, ?, ?, ?'],
  ["SELECT 'it''s a secret', 'a' 'secret', 1 AS 'one'", "SELECT ?, ? '?', ? AS 'one'"],
  ['SELECT a FROM t WHERE a IN ()', 'SELECT a FROM t WHERE a IN (?, ?)'],
  ['SELECT a FROM t WHERE a IN (424242)', 'SELECT a FROM t WHERE a IN (?, ?)'],
  [
    'SELECT a FROM t WHERE a IN ( 424242,"secret" , -424242, NULL, ?)',
    'SELECT a FROM t WHERE a IN (?, ?)',
  ],
  [
    "SELECT a FROM t WHERE (a, b) IN (('secret', 1), ('secret', 2))",
    'SELECT a FROM t WHERE (a, b) IN ((?, ?))',
  ],
  [
    "SELECT a FROM t WHERE a IN (SELECT 'secret' FROM u GROUP BY a, a)",
    'SELECT a FROM t WHERE a IN (SELECT ? FROM u GROUP BY a, a)',
  ],
  [
    `INSERT INTO "t" ("a", 'b') VALUES ('secret', 1), ("secret", NULL),(TRUE, -2) RETURNING "id", "secret"`,
    `INSERT INTO "t" ("a", 'b') VALUES (?, ?) RETURNING "id", ?`,
  ],
  [
    `INSERT INTO t(a) VALUES ('secret'), ('secret') ON CONFLICT ("id") DO UPDATE SET b = "secret", "a" = excluded."a"`,
    'INSERT INTO t(a) VALUES (?) ON CONFLICT ("id") DO UPDATE SET b = ?, "a" = excluded."a"',
  ],
  [
    'INSERT INTO t(a) VALUES (1) ON CONFLICT (a) WHERE b = 424242 DO NOTHING',
    'INSERT INTO t(a) VALUES (?) ON CONFLICT DO NOTHING',
  ],
  // Each of these pairs looks alike without its literals.
  ['SELECT a, b FROM t ORDER BY 1', 'SELECT a, b FROM t ORDER BY 1'],
  ['SELECT a, b FROM t ORDER BY 2', 'SELECT a, b FROM t ORDER BY 2'],
  ["SELECT a FROM 't'", "SELECT a FROM 't'"],
  ["SELECT a FROM 'u'", "SELECT a FROM 'u'"],
  ['SELECT 1e+5', 'SELECT ?'],
  ['SELECT 1+5', 'SELECT ?+?'],
  ['SELECT 1 AS "a 1", 2 AS a1', 'SELECT ? AS "a 1", ? AS a1'],
  ['SELECT 1 AS "a 2", 2 AS a1', 'SELECT ? AS "a 2", ? AS a1'],
  ['SELECT 1 AS "a 2", 2 AS a2', 'SELECT ? AS "a 2", ? AS a2'],
  ["SELECT 'it''s', 1.5", 'SELECT ?, ?'],
  ["SELECT 'secret', 424242", 'SELECT ?, ?'],
  ['INSERT INTO t DEFAULT VALUES', 'INSERT INTO t DEFAULT VALUES'],
  [
    `UPDATE OR IGNORE "t" SET a = NULL, 'b' = 'secret' WHERE b IS NOT NULL OR a IS DISTINCT FROM 'secret'`,
    `UPDATE OR IGNORE "t" SET a = ?, 'b' = ? WHERE b IS NOT NULL OR a IS DISTINCT FROM ?`,
  ],
  [
    'select "id", "ODD ""name", "rowid", [a], `b` from "t" where "a" like "secret" escape "s"',
    'select "id", "ODD ""name", "rowid", [a], `b` from "t" where "a" like ? escape ?',
  ],
  [
    'SELECT "x"."a", "n" FROM "t" "x", (SELECT count(*) AS "n" FROM "u") ORDER BY "n"',
    'SELECT "x"."a", "n" FROM "t" "x", (SELECT count(*) AS "n" FROM "u") ORDER BY "n"',
  ],
  [
    'WITH "c"("v") AS (SELECT "secret"), "unused" AS (SELECT "secret") SELECT "v" FROM "c" WHERE 0 AND "secret"',
    'WITH "c"("v") AS (SELECT ?), "unused" AS (SELECT ?) SELECT "v" FROM "c" WHERE ? AND ?',
  ],
  [
    'SELECT a, count(*) FROM t GROUP BY 1 ORDER BY 2 DESC, 1, 1 + a, max(a, 42) LIMIT 1, 2',
    'SELECT a, count(*) FROM t GROUP BY 1 ORDER BY 2 DESC, 1, ? + a, max(a, ?) LIMIT ?, ?',
  ],
  [
    "SELECT sum(a) OVER (ORDER BY 424242 ROWS 424242 PRECEDING), a ->> '$.secret' FROM t",
    'SELECT sum(a) OVER (ORDER BY ? ROWS ? PRECEDING), a ->> ? FROM t',
  ],
  [
    "SELECT CAST('secret' AS DECIMAL(10, 2)), likelihood(a, 0.424242) FROM t",
    'SELECT CAST(? AS DECIMAL), likelihood(a, 0.5) FROM t',
  ],
  [
    `SELECT "value" FROM json_each('["secret"]', "$") JOIN u USING ("id"), 't' WHERE t.a = "secret"`,
    `SELECT "value" FROM json_each(?, ?) JOIN u USING ("id"), 't' WHERE t.a = ?`,
  ],
  [
    'DELETE FROM t WHERE CASE "secret" WHEN "secret" THEN "secret" ELSE "secret" END BETWEEN "secret" AND "secret"',
    'DELETE FROM t WHERE CASE ? WHEN ? THEN ? ELSE ? END BETWEEN ? AND ?',
  ],
];

const rejected = '/* statements that were rejected before they ran */';
const others: readonly (readonly [sent: string, normalized: string])[] = [
  ['pragma user_version = 424242', 'PRAGMA user_version /* ... */'],
  ['PRAGMA main.key = secret', 'PRAGMA main.key /* ... */'],
  ["PRAGMA busy_timeout('424242')", 'PRAGMA busy_timeout /* ... */'],
  ['CREATE TABLE IF NOT EXISTS d(a DEFAULT secret)', 'CREATE TABLE IF NOT EXISTS d /* ... */'],
  ['CREATE VIEW temp.v AS SELECT "secret"', 'CREATE VIEW temp.v /* ... */'],
  ['ALTER TABLE d ADD b DEFAULT "secret"', 'ALTER TABLE d /* ... */'],
  ["ATTACH '' AS other KEY 'secret'", 'ATTACH /* ... */'],
  ['SAVEPOINT s424242', 'SAVEPOINT /* ... */'],
  ['rollback', 'ROLLBACK'],
  ["EXPLAIN QUERY PLAN SELECT 'secret'", 'EXPLAIN QUERY PLAN SELECT ?'],
  ["SELECT 'it's a secret'", rejected],
  ['SELECT * FROM t WHERE a = secret', rejected],
  ['secret', rejected],
];

const variants: readonly HarnessOptions[] = [
  { moving: 'none' },
  { moving: 'all', otherEngine: true, limits: { maxTextBytesHere: 0 } },
];

for (const options of variants) {
  const place = options.moving === 'none' ? 'the main thread' : 'an SQL thread';
  t.test(`no value survives normalization on ${place}`, async (t) => {
    const harness = new Harness(options);
    const client = await harness.open();
    const { statistics } = harness;
    await client.exec(schema);
    for (const [sent, sql] of [...queries, ...others]) {
      statistics.reset(undefined);
      await client.query(sent);
      const canExplain = queries.some(([query]) => query === sent);
      const found = Array.from(statistics.statementsOf(undefined), (one) => [
        one.sql,
        one.canExplain,
      ]);
      t.strictSame(found, [[sql, canExplain]], sent);
      t.notMatch(sql, /secret|5ec4e7|424242/);
    }
  });
}

t.test('native SQLite compiles every normalized query', (t) => {
  for (const [, sql] of queries) t.match(sqlite(':memory:', schema, `EXPLAIN ${sql}`), /Halt/, sql);
  t.end();
});

t.test(
  "explain gives the same advice for an application's statements once they are normalized",
  async (t) => {
    const harness = new Harness({ moving: 'none' });
    const client = await harness.open();
    const { statistics } = harness;
    t.match(await client.exec(shopSchema), /^result/);
    const copy = await readSchema(async (sql, onRow) => {
      for (const row of JSON.parse(sqlite(':memory:', shopSchema, '.mode json', sql) || '[]')) {
        onRow(Object.values(row).map((value) => ({ type: 'text', value: String(value) })));
      }
    });
    const engine = loadEngine('sqlite-wasm')();
    // A plan can depend on a JSON path, a LIKE pattern, a partial index's condition or a row count.
    const dependsOnValue = /->>|LIKE|done = |VALUES/;
    for (const sent of [...needyStatements, ...servedStatements]) {
      statistics.reset(undefined);
      await client.query(sent);
      const [{ sql = '' } = {}] = statistics.statementsOf(undefined);
      const [original, normalized] = [sent, sql].map((text) => {
        const { indexes, plan } = explain(engine, copy, text);
        return { indexes, plan };
      });
      if (!dependsOnValue.test(sql)) t.strictSame(normalized, original, sql);
    }
  },
);

t.test('case and spacing do not make a new statement, but names do', async (t) => {
  const harness = new Harness({ moving: 'none' });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a, b, ab)');
  harness.statistics.reset(undefined);
  await client.query('SELECT a b FROM t WHERE a = 1');
  await client.query('select A  B\nfrom T where a=?;', 2);
  await client.query('SELECT ab FROM t WHERE a = 1');
  t.strictSame(
    Array.from(harness.statistics.statementsOf(undefined), ({ calls, sql }) => [calls, sql]),
    [
      [2, 'SELECT a b FROM t WHERE a = ?'],
      [1, 'SELECT ab FROM t WHERE a = ?'],
    ],
  );
});

t.test('a name in one database is not mistaken for one in another', async (t) => {
  const harness = new Harness({ moving: 'none' });
  for (const column of ['secret', 'other']) {
    const client = await harness.open(column);
    await client.exec(`CREATE TABLE t(${column})`);
    await client.query('SELECT "secret" FROM t');
  }
  const [, query] = harness.statistics.statementsOf('other');
  t.equal(query?.sql, 'SELECT ? FROM t');
});

t.test('long lists collapse, and other long statements are cut', async (t) => {
  const harness = new Harness({ moving: 'long' });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a, b)');
  harness.statistics.reset(undefined);
  await client.exec(`INSERT INTO t VALUES ${"(1, 'secret'), ".repeat(10_000)}(2, 3)`);
  await client.query(`SELECT 1 AS ${'a'.repeat(20_000)}, 'secret'`);
  const [insert, select] = harness.statistics.statementsOf(undefined);
  t.match(insert, { sql: /^INSERT INTO t VALUES \(\?, \?\)$/, rowsChanged: 10_001 });
  t.match(select, { sql: /^SELECT \? AS a{16372} \/\* \.\.\. \*\/$/, canExplain: false });
});
