// Plan: long, shared-servers

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { ScriptedServer } from '../client/scripted-server.ts';
import { dqlited } from '../support/command-line.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { sharedDaemon } from '../support/shared-servers.ts';
import { sqlCommand } from './sql-command.ts';

t.setTimeout(300_000);

const daemon = await sharedDaemon();
const directory = await temporaryDirectory(t);

async function feed(
  database: string,
  script: string,
  address = daemon.address,
): Promise<{ code: number; err: string }> {
  const { code, err } = await sqlCommand(address, [database], script);
  return { code, err };
}

const ask = async (database: string, sql: string): Promise<string> =>
  (await dqlited(['sql', '-s', daemon.address, '--format', 'csv', database, sql])).out;

t.test('reading ahead neither hides an error nor waits for an open pipe', async (t) => {
  const inserts = (from, count) =>
    Array.from({ length: count }, (_, at) => `INSERT INTO t VALUES (${from + at});\n`).join('');
  await ask('ahead', 'CREATE TABLE t(id INTEGER PRIMARY KEY)');
  const child = spawn(program, ['sql', '-s', daemon.address, 'ahead'], { stdio: 'pipe' });
  child.stdin.write(inserts(0, 100) + inserts(99, 100));
  const [err, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
  t.match({ code, err }, { code: 1, err: 'line 101: UNIQUE constraint failed' });

  const utf16 = Buffer.from(`\ufeff${inserts(100, 100)}`, 'utf16le');
  const damaged = Readable.from([utf16, Buffer.of(0, 0xdc, 0, 0xdc)]);
  t.match(await sqlCommand(daemon.address, ['ahead'], damaged), { err: 'is damaged' });
  t.match(await ask('ahead', 'SELECT count(*) FROM t'), /^200\r?$/m, 'the intact chunk has run');
});

t.test('`.read` of a named pipe ends with the pipe, or at the first error', async (t) => {
  const pipe = join(directory, 'pipe');
  execFileSync('mkfifo', [pipe]);
  for (const [script, staysOpen, expected] of [
    ['SELECT 6 * 7;\n', false, { code: 0, out: '42' }],
    ['SELECT nope;\n', true, { code: 1, err: 'no such column: nope' }],
  ]) {
    const child = spawn(program, ['sql', '-s', daemon.address, 'piped', `.read ${pipe}`]);
    const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
    const writer = await open(pipe, 'w');
    await writer.write(script);
    if (!staysOpen) await writer.close();
    const [out, err, [code]] = await ended;
    await writer.close();
    t.match({ code, out, err }, expected);
  }
});

t.test('the dump of native SQLite becomes the same database', async (t) => {
  const file = join(directory, 'source');
  const sqlite = (path: string, sql: string): string =>
    execFileSync('sqlite3', [path, sql], { encoding: 'utf8', maxBuffer: 1e9 });
  sqlite(
    file,
    `CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT);
     INSERT INTO t(v) WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 10000)
       SELECT CASE i % 3 WHEN 0 THEN 'it''s; -- returning ' ELSE hex(randomblob(20)) END FROM n;
     CREATE INDEX by_v ON t(v);
     CREATE TRIGGER r AFTER DELETE ON t BEGIN INSERT INTO t(v) VALUES (old.v); END`,
  );
  const script = sqlite(file, '.dump');
  t.strictSame(await feed('app', script), { code: 0, err: '' });
  const copy = join(directory, 'copy');
  await dqlited(['dump', '--from', daemon.address, 'app', copy]);
  t.equal(sqlite(copy, 'PRAGMA integrity_check'), 'ok\n');
  t.ok(sqlite(copy, '.dump') === script);
});

t.test('a failure names its line, and nothing of the transaction stays', async (t) => {
  const inserts = Array.from({ length: 9000 }, (_, i) => `INSERT INTO t VALUES(${i + 1});`);
  inserts[7000] = 'INSERT INTO t VALUES(1);';
  const script = ['CREATE TABLE t(x UNIQUE);', 'BEGIN;', ...inserts, 'COMMIT;'].join('\n');
  t.match(await feed('failing', script), { code: 1, err: /line 7003: UNIQUE constraint failed/ });
  t.equal((await ask('failing', 'SELECT count(*) AS n FROM t')).trim(), 'n\n0');
});

t.test('an error that ends the transaction is reported, too', async (t) => {
  const script = `CREATE TABLE t(x UNIQUE ON CONFLICT ROLLBACK);
BEGIN;
INSERT INTO t VALUES(1);
INSERT INTO t VALUES(1);
COMMIT;`;
  t.match(await feed('ending', script), {
    code: 1,
    err: /line 4: UNIQUE constraint failed/,
  });
  t.equal((await ask('ending', 'SELECT count(*) AS n FROM t')).trim(), 'n\n0');
});

t.test('the last statement may lack its semicolon, or end with a comment', async (t) => {
  const script = 'BEGIN; CREATE TABLE t(x); INSERT INTO t VALUES(1); -- one\nCOMMIT -- end';
  t.strictSame(await feed('comments', script), { code: 0, err: '' });
  t.match(await ask('comments', 'SELECT x FROM t'), /1/);
  const open = 'BEGIN; INSERT INTO t VALUES(2); INSERT INTO t VALUES(3) -- no end';
  t.match(await feed('comments', open), { code: 1, err: /COMMIT is missing/ });
});

t.test('without a transaction each statement is one of its own, as in native SQLite', async (t) => {
  const lines = Array.from({ length: 3000 }, (_, i) => `INSERT INTO t VALUES(${i + 1}); -- ${i}`);
  lines[2500] = 'INSERT INTO t VALUES(1);';
  const script = ['CREATE TABLE t(x UNIQUE);', ...lines].join('\n');
  t.match(await feed('alone', script), { code: 1, err: /line 2502: UNIQUE constraint failed/ });
  t.equal((await ask('alone', 'SELECT count(*) AS n FROM t')).trim(), 'n\n2500');
});

t.test('a C server gets one statement at a time', async (t) => {
  const server = await ScriptedServer.for(t);
  const statements = ['BEGIN;', 'DELETE FROM a;', 'DELETE FROM b;', 'COMMIT;'];
  server.fail('DELETE FROM b;', 1);
  const failed = await feed('app', statements.join('\n'), server.address);
  t.match(failed, { code: 1, err: /line 3: failure 1/ });
  t.strictSame(server.asked.slice(0, 3), statements.slice(0, 3));
  t.equal(server.asked.at(-1), 'ROLLBACK');
  t.notOk(server.asked.includes('COMMIT;'));
});

t.test('an argument keeps bytes that are not UTF-8', async (t) => {
  const line = `exec "$0" sql -s "$1" app --format csv "$(printf "SELECT hex('$2') AS h")"`;
  const hexOf = (octal: string): string =>
    execFileSync('sh', ['-c', line, program, daemon.address, octal], { stdio: 'pipe' }).toString();
  t.match(hexOf('caf\\351'), /^h\s+636166E9\s+$/);
  t.match(hexOf('\\357\\277\\275'), /^h\s+EFBFBD\s+$/);
});
