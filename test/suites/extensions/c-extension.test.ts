// Plan: long, downloads
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { build, buildScript, needsCompiler as options } from './c-build.ts';

const source = join(import.meta.dirname, 'sandbox.c');
t.setTimeout(options.timeout);
const directory = await temporaryDirectory(t);
const engine = join(directory, 'own.wasm');

t.test('the build names the missing tools', async (t) => {
  const result = spawnSync('env', ['PATH=/nonexistent', process.execPath, buildScript], {
    encoding: 'utf8',
  });
  t.match(result, { status: 1, stderr: /install cargo, clang-19, lld-19/ });
});

t.test('the build takes an extension', options, async (t) => {
  t.match(build('--with', source, '--out', engine), { status: 0 });
});

t.test('the build gives the same bytes from another directory', options, async (t) => {
  const [copy, again] = [join(directory, 'sandbox.c'), join(directory, 'again.wasm')];
  copyFileSync(source, copy);
  t.match(build('--with', copy, '--out', again), { status: 0 });
  t.ok(readFileSync(engine).equals(readFileSync(again)));
  writeFileSync(copy, 'int unrelated;');
  t.match(build('--with', copy, '--out', again), { status: 1, stderr: /no entry point/ });
});

t.test('the build takes include directories', options, async (t) => {
  const [headers, main] = [join(directory, 'headers'), join(directory, 'main.c')];
  mkdirSync(headers);
  writeFileSync(join(headers, 'part.h'), '#define CODE 0');
  const entry = 'int sqlite3_extension_init(void *db, char **error, void *api) { return CODE; }';
  writeFileSync(main, `#include "part.h"\n${entry}`);
  const args = ['--with', main, '--out', join(directory, 'main.wasm')];
  t.match(build(...args), { status: 1, stderr: /'part\.h' file not found/ });
  t.match(build(...args, '-I', headers), { status: 0 });
});

t.test('the extension has no files, and a trap loses no committed row', options, async (t) => {
  const { address, port } = await daemonFor(t, ['--engine', engine]);
  const sql = (text: string) =>
    dqlited(['sql', 'app', '.mode list', '.headers off', text, '-s', address]);
  await sql('CREATE TABLE t (n); CREATE VIRTUAL TABLE f USING fts4(text)');
  t.match(await sql(`SELECT plus_one(1), can_open('${source}')`), { out: '2|0\n' });
  const counting = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 500000)';
  const crashes = [
    ...[1, 2, 3].map((how) => `INSERT INTO t SELECT crash(column1) FROM (VALUES (0), (${how}))`),
    `${counting} INSERT INTO t SELECT crash(x = 500000) FROM c`,
  ];
  for (const [before, crash] of crashes.entries()) {
    const connection = await SqlConnection.open(port, 'app', 120_000);
    await connection.exec("INSERT INTO t VALUES ('committed')");
    await connection.exec("BEGIN; INSERT INTO t VALUES ('open')");
    await t.rejects(connection.exec(crash), crash);
    connection.close();
    t.match(await sql('SELECT count(*), max(n) FROM t'), { out: `${before + 1}|committed\n` });
  }
  t.match(await sql('PRAGMA integrity_check'), { out: 'ok\n' });

  await t.test('a client cannot install a tokenizer', async (t) => {
    const connection = await SqlConnection.open(port, 'app');
    t.teardown(() => connection.close());
    await t.rejects(connection.query("SELECT FTS3_tokenizer('own', ?)", [null]), /not authorized/);
  });
});
