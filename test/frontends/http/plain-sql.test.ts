// Plan: both-nodes, shared-servers

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';
import { LibsqlStream, execute as request } from '../../support/libsql.ts';
import { ciOnly } from '../../support/settings.ts';
import { sharedDaemon } from '../../support/shared-servers.ts';

const execute = promisify(execFile);
const daemon = await sharedDaemon();

/** Sends SQL with curl, as a script would. */
async function curl(path: string, sql: string, ...flags: string[]): Promise<string> {
  const url = `http://${daemon.address}${path}`;
  return (await execute('curl', ['--silent', '--show-error', '-d', sql, ...flags, url])).stdout;
}

const json = ['-H', 'content-type: application/json'];

t.test('a statement is answered with its rows, or with what it has changed', async (t) => {
  await curl('/app', 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)');
  t.equal(
    await curl('/app', "INSERT INTO notes (text) VALUES ('one'), ('two, three')"),
    '{"rowsAffected": 2, "lastInsertId": 2}\n',
  );
  t.strictSame(JSON.parse(await curl('/app', 'SELECT * FROM notes')), [
    { id: 1, text: 'one' },
    { id: 2, text: 'two, three' },
  ]);
  t.equal(await curl('/app?format=csv', 'SELECT * FROM notes'), 'id,text\n1,one\n2,"two, three"\n');
  const table = 'id  text\n--  ----------\n 1  one\n 2  two, three\n';
  t.equal(await curl('/db/app?format=table', 'SELECT * FROM notes;'), table);
  t.equal(await curl('/app', 'SELECT * FROM notes', '-H', 'accept: text/plain'), table);
  t.match(await curl('/app?format=xml', 'SELECT 1'), 'is one of table, json, csv');
});

t.test('a script is atomic wherever SQLite can run it in a transaction', async (t) => {
  const run = async (body) =>
    (await fetch(`http://${daemon.address}/atomic`, { method: 'POST', body })).json();
  const state = 'SELECT count(*) AS n, (SELECT * FROM pragma_user_version) AS version FROM t';
  await run('CREATE TABLE t (v REFERENCES t, id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1, 1)');
  for (const script of [
    'DELETE FROM t; @; PRAGMA user_version = 2',
    'PRAGMA user_version = 2; DELETE FROM t; PRAGMA optimize; PRAGMA table_info(t); @',
    'PRAGMA journal_mode = WAL; PRAGMA synchronous = 1; PRAGMA busy_timeout = 1; DELETE FROM t; @',
    'DELETE FROM t; PRAGMA busy_timeout = 1; PRAGMA foreign_keys = ON; @',
    'PRAGMA foreign_keys = OFF; INSERT INTO t VALUES (9, 2); @; PRAGMA foreign_keys = ON; VACUUM',
    'PRAGMA defer_foreign_keys = ON; INSERT INTO t VALUES (9, 2); @',
    'SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; DELETE FROM t; RELEASE s; @',
    "DELETE FROM t; ATTACH '' AS x; CREATE TABLE x.y (v); @; DETACH x",
  ]) {
    const failure = await run(script.replace('@', 'SELECT * FROM misspelled'));
    t.same(
      [failure.statement?.includes('misspelled'), failure.committed],
      [true, undefined],
      script,
    );
    t.same(await run(state), [{ n: 1, version: 0 }], script);
  }
  t.match(await run('SAVEPOINT s; DELETE FROM t'), { code: 'MISSING_COMMIT' });
  t.match(await run('PRAGMA delete_database; PRAGMA optimize'), { index: 0 });
  const split =
    'PRAGMA user_version = 3; SELECT 1; PRAGMA foreign_keys = OFF; DELETE FROM t; SELECT x';
  t.match(await run(split), { committed: 2, index: 4 });
  t.same(await run(state), [{ n: 1, version: 3 }]);
  t.equal(
    (await run("ATTACH '' AS x; CREATE TABLE x.y (v); DELETE FROM t; DETACH x; VACUUM")).length,
    5,
  );
});

t.test('parameters come with the URL, or as JSON', async (t) => {
  t.equal(
    await curl('/app?format=csv&arg=1&arg=a%26b', 'SELECT ? + 1 AS n, ? AS t'),
    'n,t\n2,a&b\n',
  );
  const body = JSON.stringify({ sql: 'SELECT :a AS a, $b AS b', args: { a: [].length, b: null } });
  t.strictSame(JSON.parse(await curl('/app', body, ...json)), [{ a: 0, b: null }]);
  const blob = JSON.stringify({
    sql: 'SELECT hex(?) AS h, ? AS f',
    args: [{ base64: 'AP8=' }, 1.5],
  });
  t.strictSame(JSON.parse(await curl('/app', blob, ...json)), [{ h: '00FF', f: 1.5 }]);
  t.match(JSON.parse(await curl('/app', 'SELECT ?')), { code: 'ARGS_INVALID' });
});

t.test('several statements are one transaction', async (t) => {
  const results = await curl(
    '/app',
    'CREATE TABLE sums (n); INSERT INTO sums VALUES (1); SELECT * FROM sums',
  );
  t.match(JSON.parse(results), [{ rowsAffected: 0 }, { rowsAffected: 1 }, [{ n: 1 }]]);
  const failed = await curl('/app', 'INSERT INTO sums VALUES (2);\nINSERT INTO sums VALUES (3, 4)');
  t.match(JSON.parse(failed), {
    code: 'SQLITE_ERROR',
    statement: 'INSERT INTO sums VALUES (3, 4)',
  });
  t.equal(await curl('/app?format=csv', 'SELECT count(*) AS n FROM sums'), 'n\n1\n');
  const insert = { sql: 'INSERT INTO sums VALUES (?)', args: [5] };
  const both = JSON.stringify([insert, 'SELECT sum(n) AS s FROM sums']);
  t.match(JSON.parse(await curl('/app', both, ...json)), [{}, [{ s: 6 }]]);
});

t.test('a transaction that cannot begin may be sent again', ciOnly, async (t) => {
  const busy = await daemonFor(t, ['--busy-timeout', '10']);
  const writer = new LibsqlStream(`http://${busy.address}/app`);
  await writer.send(request('CREATE TABLE t (a)'), request('BEGIN IMMEDIATE'));
  const body = 'INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)';
  const url = `http://${busy.address}/app`;
  const refused = await fetch(url, { method: 'POST', body });
  t.match(
    { status: refused.status, body: await refused.json() },
    { status: 503, body: { code: 'SQLITE_BUSY' } },
  );
  await writer.execute('ROLLBACK');
  t.equal((await fetch(url, { method: 'POST', body })).status, 200);
});

t.test('an error says what and where', async (t) => {
  const sql = "SELECT 'é',\n  nowhere FROM notes";
  t.strictSame(JSON.parse(await curl('/app', sql)), {
    code: 'SQLITE_ERROR',
    message: 'no such column: nowhere',
    statement: sql,
    position: sql.indexOf('nowhere'),
    line: 2,
    column: 3,
  });
  const unique = await curl('/app', 'INSERT INTO notes (id) VALUES (1)', '-w', '%{http_code}');
  t.match(unique, /"code":"SQLITE_CONSTRAINT_PRIMARYKEY".*\n400$/);
  t.match(await curl('/app', ' -- nothing\n'), 'has no SQL statement');
});

t.test('a long result is sent while it is made', async (t) => {
  const numbers =
    'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 200000) SELECT i FROM n';
  const flags = ['-w', '%{size_header} %{http_code}', '-o', '/dev/null'];
  t.match(await curl('/app?format=csv', numbers, ...flags), / 200$/);
  const url = `http://${daemon.address}/app?format=csv`;
  const lines = (await (await fetch(url, { method: 'POST', body: numbers })).text()).split('\n');
  t.equal(lines.length, 200_002);
  t.equal(lines[200_000], '200000');
});
