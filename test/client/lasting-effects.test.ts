import t from 'tap';
import { effectsOfText } from '../../src/client/effects.ts';
import { refuseInTransaction, refuseLastingEffects } from '../../src/client/lasting-effects.ts';

/** Returns the message with which `sql` is rejected, or "fine" if it is allowed. */
function reason(sql: string, inTransaction: boolean): string {
  try {
    (inTransaction ? refuseInTransaction : refuseLastingEffects)(effectsOfText(sql));
    return 'fine';
  } catch (error) {
    return (error as Error).message;
  }
}

t.test('SQL without lasting effects on its connection is allowed', (t) => {
  for (const sql of [
    '',
    'INSERT INTO a VALUES (1)',
    'SELECT 1; -- BEGIN',
    'CREATE TABLE "temp" (pragma)',
    'CREATE TABLE IF NOT EXISTS a AS SELECT 1',
    'CREATE TRIGGER a AFTER INSERT ON b BEGIN UPDATE c SET d = CASE 1 WHEN 1 THEN 2 END; DELETE FROM c; END',
    'EXPLAIN BEGIN',
    'PRAGMA foreign_keys',
    'PRAGMA main.user_version = 3',
    'PRAGMA table_info(a)',
    'PRAGMA integrity_check ( 10 )',
    'PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA busy_timeout = 5000',
    'PRAGMA wal_checkpoint(TRUNCATE)',
    'BEGIN; INSERT INTO a VALUES (1); SAVEPOINT b; ROLLBACK TO b; COMMIT',
    'BEGIN; PRAGMA defer_foreign_keys = ON; DELETE FROM a; END;',
    'BEGIN; ROLLBACK; BEGIN IMMEDIATE; COMMIT TRANSACTION',
  ]) {
    t.equal(reason(sql, false), 'fine', sql);
  }
  t.end();
});

t.test('SQL that only begins or only ends a transaction is refused', (t) => {
  const texts = {
    BEGIN: 'BEGIN without COMMIT',
    '/* now */ begin immediate;': 'BEGIN without COMMIT',
    '; BEGIN': 'BEGIN without COMMIT',
    'COMMIT; BEGIN': 'COMMIT',
    'SAVEPOINT a; RELEASE a': 'SAVEPOINT',
    'ROLLBACK TO a': 'ROLLBACK',
    'BEGIN; COMMIT; END': 'COMMIT',
  };
  for (const [sql, what] of Object.entries(texts)) {
    const wanted = `${what} needs a connection of its own: use transaction() or session()`;
    t.equal(reason(sql, false), wanted, sql);
  }
  t.end();
});

t.test('settings, temporary tables and attached databases are refused', (t) => {
  const texts = {
    'PRAGMA foreign_keys = OFF': 'PRAGMA foreign_keys',
    'PRAGMA main . recursive_triggers(1)': 'PRAGMA recursive_triggers',
    'PRAGMA defer_foreign_keys = ON': 'PRAGMA defer_foreign_keys',
    'EXPLAIN PRAGMA query_only = 1': 'PRAGMA query_only',
    "CREATE TABLE 'temp'.a (b)": 'CREATE TEMP',
    'create temp table a (b)': 'CREATE TEMP',
    'CREATE TEMPORARY VIEW a AS SELECT 1': 'CREATE TEMP',
    'CREATE TABLE IF NOT EXISTS temp.a (b)': 'CREATE TEMP',
    'CREATE VIRTUAL TABLE IF NOT EXISTS "temp"."a" USING b': 'CREATE TEMP',
    "ATTACH '' AS a": 'ATTACH',
    'SELECT 1; DETACH a': 'DETACH',
  };
  for (const [sql, what] of Object.entries(texts)) {
    const wanted = `${what} needs a connection of its own: use session()`;
    t.equal(reason(sql, false), wanted, sql);
  }
  t.end();
});

t.test('in transaction() savepoints are allowed, and COMMIT and ROLLBACK are refused', (t) => {
  for (const sql of ['SAVEPOINT a; ROLLBACK TO a; RELEASE a', 'PRAGMA defer_foreign_keys = ON']) {
    t.equal(reason(sql, true), 'fine', sql);
  }
  t.equal(reason('CREATE TEMP TABLE a (b); PRAGMA foreign_keys = on', true), 'fine');
  t.match(reason('PRAGMA foreign_keys = OFF', true), /use session\(\)/);
  for (const sql of ['COMMIT', 'ROLLBACK; BEGIN', 'SELECT 1; END']) {
    t.match(reason(sql, true), /inside transaction\(\): return from its function/, sql);
  }
  t.end();
});
