import { spawnSync } from 'node:child_process';
import t from 'tap';
import {
  firstKeyword,
  hasKeyword,
  leadingTokens,
  mainKeyword,
  onlyReads,
  pragmaOf,
  statementKindOf,
  transactionControlOf,
} from '../../src/base/sql-kinds.ts';
import { isSingle, statementSpans, statementsOf } from '../../src/base/sql-statements.ts';

/**
 * Defines a test of the function `read`. Each row holds an SQL text and the expected result. The
 * text is passed both as a string and as bytes.
 */
function check(name, read, rows) {
  t.test(name, async (t) => {
    for (const [sql, expected] of rows) {
      t.strictSame([read(sql), read(Buffer.from(sql))], [expected, expected], sql.slice(0, 60));
    }
  });
}

check('the first keyword is found behind comments and semicolons', firstKeyword, [
  [`${'-- ------------\n'.repeat(400)}/* ; */ ; update t set a = 1`, 'UPDATE'],
  ['\ufeffSelect 1', 'SELECT'],
  ['"select"', ''],
  ['-- nothing', ''],
]);

check('the main keyword is found behind a WITH clause', mainKeyword, [
  ['WITH replace(a) AS (SELECT (1)), b AS NOT MATERIALIZED (VALUES (2)) SELECT 1', 'SELECT'],
  ["with a as (select ')') delete from t", 'DELETE'],
  ['WITH a AS (SELECT 1', ''],
]);

check('the text tells what a statement does to the database', statementKindOf, [
  ['VALUES (1)', 'query'],
  ['EXPLAIN DELETE FROM t', 'explain'],
  ['WITH a AS (SELECT 1) REPLACE INTO t SELECT * FROM a', 'rows'],
  ['DROP TABLE t', 'schema'],
  ['BEGIN IMMEDIATE', 'session'],
  ['PRAGMA foreign_keys = OFF', 'session'],
  ['PRAGMA user_version', 'session'],
  ['PRAGMA user_version = 2', 'storedValue'],
  ['PRAGMA auto_vacuum = 1', 'unknown'],
  ['PRAGMA incremental_vacuum', 'unknown'],
  ['EXPLAIN PRAGMA user_version = 2', 'unknown'],
  ['RELEASE a', 'unknown'],
]);

check('names and strings do not make a query a write', onlyReads, [
  ["WITH a AS (SELECT updated_at, replace(b, 'delete', '') FROM t) SELECT * FROM a", true],
  ['WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a', false],
  ['EXPLAIN DELETE FROM t', true],
  ['EXPLAIN PRAGMA foreign_keys = OFF', false],
]);

check('a keyword counts outside of quotes only', (sql) => hasKeyword(sql, 'RETURNING'), [
  ['DELETE FROM t returning *', true],
  ["DELETE FROM [returning] WHERE a = 'returning' -- returning", false],
]);

check('leading tokens lose their quotes', (sql) => leadingTokens(sql, 5), [
  ['create table "te""mp".[a b] (c)', ['CREATE', 'TABLE', 'TE"MP', '.', 'A B']],
  ['END; SELECT 1', ['END']],
]);

check('a PRAGMA has a name and an argument', pragmaOf, [
  ['pragma main."Foreign_Keys" = \'off\';', { name: 'foreign_keys', argument: 'OFF' }],
  ['PRAGMA cache_size(-20)', { name: 'cache_size', argument: '-20' }],
  ['PRAGMA user_version; SELECT 1', { name: 'user_version', argument: undefined }],
  ['SELECT 1', undefined],
]);

check('statements that control a transaction are told apart', transactionControlOf, [
  ['ROLLBACK -- to be safe', { action: 'rollback' }],
  ['rollback transaction to savepoint "a";', { action: 'rollback-to', name: 'A' }],
  ['RELEASE a', { action: 'release', name: 'A' }],
  ['end', { action: 'commit' }],
  ['BEGIN CONCURRENT TRANSACTION', { action: 'begin' }],
  ['COMMIT \v\0 ignored', { action: 'commit' }],
  ['COMMIT WORK', undefined],
  ["ROLLBACK TRANSACTION 'unclosed", undefined],
  ['SELECT 1', undefined],
]);

t.test('a statement controls a transaction exactly if SQLite can parse it', async (t) => {
  const words = ['IMMEDIATE', 'TRANSACTION', 'TO', 'SAVEPOINT', 's', "'a b'", '1'];
  let texts = ['BEGIN', 'COMMIT', 'END', 'ROLLBACK', 'SAVEPOINT', 'RELEASE'];
  for (let length = 1, longest = texts; length <= 4; length++) {
    longest = longest.flatMap((text) => words.map((word) => `${text} ${word}`));
    texts = texts.concat(longest);
  }
  const query = "SELECT candidate FROM completion('') WHERE phase = 1";
  const keywords = spawnSync('sqlite3', [':memory:', query], { encoding: 'utf8' }).stdout.trim();
  t.ok(keywords.split('\n').length > 140);
  for (const start of ['BEGIN TRANSACTION', 'SAVEPOINT', 'RELEASE', 'ROLLBACK TO']) {
    texts.push(...keywords.split('\n').map((keyword) => `${start} ${keyword}`));
  }
  const input = texts.map((text) => `${text};\n`).join('');
  const { stderr } = spawnSync('sqlite3', { input, encoding: 'utf8', maxBuffer: 1 << 26 });
  const errors = stderr.matchAll(/near line (\d+): near "[^"]*": syntax error/g);
  const refused = new Set([...errors].map(([, line]) => line - 1));
  t.strictSame(
    texts.filter((text) => transactionControlOf(text) !== undefined),
    texts.filter((_, i) => !refused.has(i)),
  );
});

check('a trigger is one statement', isSingle, [
  ['CREATE TRIGGER a AFTER INSERT ON t BEGIN UPDATE t SET end=1; END; -- done', true],
  ['SELECT 1; SELECT 2', false],
]);

check('statements have lines', (sql) => [...statementSpans(sql)].map(({ line }) => line), [
  ["-- a\nSELECT '\n'; SELECT 2;\r\n\r\nSELECT 3", [2, 3, 5]],
]);

t.strictSame(statementsOf(';; SELECT 1 ; /* a */ END -- b'), ['SELECT 1 ;', 'END']);

check('EXPLAIN only reads, unless it explains a PRAGMA', onlyReads, [
  ['EXPLAIN SELECT pragma FROM pragma', true],
  ['EXPLAIN QUERY PLAN PRAGMA foreign_keys = OFF', false],
]);

check('savepoint names fold only ASCII letters', transactionControlOf, [
  ['SAVEPOINT straße', { action: 'savepoint', name: 'STRAßE' }],
  ['RELEASE é', { action: 'release', name: 'é' }],
]);
