// Plan: shared-servers

import t from 'tap';
import { effectsOf } from '../../src/client/effects.ts';
import { connect } from '../../src/client/index.ts';
import { sharedDaemon } from '../support/shared-servers.ts';

/**
 * Function names that the client looks for, and keywords that SQLite also accepts as identifiers.
 */
const words =
  `changes total_changes last_insert_rowid temp temporary pragma explain query plan begin
  end rollback release savepoint attach detach replace trigger view virtual with vacuum "table"
  "returning" [select] "as"`.split(/\s+/);

const statements = [
  'INSERT INTO NAME (NAME) VALUES (1)',
  'INSERT INTO main.NAME (x) SELECT NAME.x FROM NAME',
  'INSERT INTO t AS NAME (x) VALUES (1)',
  'UPDATE NAME SET NAME = 1 WHERE NAME IN NAME',
  'WITH NAME (x) AS (SELECT 1) SELECT * FROM NAME',
  'WITH a AS (SELECT 1), NAME (x) AS (SELECT 1) DELETE FROM NAME',
  "SELECT * FROM NAME('a word') JOIN NAME() WHERE 1 IN NAME()",
  'SELECT CAST(1 AS NAME(10))',
  'EXPLAIN SELECT NAME FROM NAME',
  'CREATE TABLE NAME (a NAME(5) REFERENCES NAME (id))',
  'CREATE TABLE IF NOT EXISTS main.NAME (a)',
  'CREATE TABLE t AS SELECT NAME.x FROM t AS NAME',
  'CREATE VIEW v AS SELECT NAME.x FROM t AS NAME',
  'CREATE VIEW NAME (a) AS SELECT changes()',
  'CREATE INDEX NAME ON NAME (x)',
  'ALTER TABLE NAME ADD NAME REFERENCES NAME (id)',
  'PRAGMA table_info(NAME)',
];

t.test('the effects of a statement do not depend on the names in it', async (t) => {
  for (const statement of statements) {
    const expected = effectsOf(statement);
    const misread = words.filter(
      (word) =>
        JSON.stringify(effectsOf(statement.replaceAll('NAME', word))) !== JSON.stringify(expected),
    );
    t.strictSame([misread, expected.counters, expected.temporary], [[], [], undefined], statement);
  }
});

t.test('a counter is found in every spelling, but only where it is evaluated', async (t) => {
  for (const [sql, counters] of Object.entries({
    'SELECT Changes /* none */ ( )': ['CHANGES'],
    'SELECT "changes"(), [total_changes](*)': ['CHANGES', 'TOTAL_CHANGES'],
    'SELECT 1 IS DISTINCT FROM changes()': ['CHANGES'],
    'INSERT INTO changes (x) VALUES (last_insert_rowid())': ['LAST_INSERT_ROWID'],
    'CREATE TABLE IF NOT EXISTS main.t AS SELECT changes()': ['CHANGES'],
    'CREATE TABLE t (a DEFAULT (changes()))': [],
    'EXPLAIN SELECT changes()': [],
    "SELECT 'changes()'": [],
  })) {
    t.strictSame(effectsOf(sql).counters, counters, sql);
  }
});

t.test('temporary objects are found by keyword and by schema', async (t) => {
  for (const sql of [
    'CREATE TEMPORARY VIEW v AS SELECT 1',
    'CREATE TABLE "Temp" . t (a)',
    'CREATE UNIQUE INDEX IF NOT EXISTS temp.i ON t (a)',
    'CREATE VIRTUAL TABLE IF NOT EXISTS temp.t USING fts5(a)',
  ]) {
    t.equal(effectsOf(sql).temporary, 'CREATE TEMP', sql);
  }
});

t.test('a table named changes takes inserts after writes have run side by side', async (t) => {
  const database = await connect(`dqlite://${(await sharedDaemon()).address}/app`);
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE changes (id INTEGER PRIMARY KEY, x)');
  const insert = (x) => database.exec('INSERT INTO changes (x) VALUES (?)', [x]);
  await Promise.all([1, 2, 3, 4, 5, 6].map(insert));
  for (const x of [7, 8, 9]) await insert(x);
  t.equal(await database.query('SELECT count(*) FROM changes').value(), 9);
});
