// Plan: long, downloads

// LD_PRELOAD must reach every program that uses a shared libsqlite3, and change nothing else.
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { launcherFor, printed42 } from './launcher.ts';

const { cwd, run, runDirectly } = await launcherFor(t);
const cc = (...args: string[]) => execFileSync('cc', args, { cwd, encoding: 'utf8' }).trim();

// A copy of the system's library, which a program finds only through its RUNPATH.
mkdirSync(join(cwd, 'own'));
copyFileSync(cc('-print-file-name=libsqlite3.so.0'), join(cwd, 'own/libsqlite3.so.0'));
const runPath = '-Wl,--enable-new-dtags,-rpath,$ORIGIN/own';
const source = join(import.meta.dirname, 'sqlite-user.c');
cc('-shared', '-fPIC', '-o', 'module.so', source, 'own/libsqlite3.so.0', runPath);
cc('-shared', '-fPIC', '-o', 'system-module.so', source, '-l:libsqlite3.so.0');
cc('-o', 'linked', source, 'own/libsqlite3.so.0', runPath);
cc('-DHOST', '-o', 'host', source, '-ldl');
cc('-DHOST', '-DFOREIGN', '-shared', '-fPIC', '-o', 'foreign.so', source, '-ldl', runPath);

const served = (library: string, config = 0) => `${library} library, config ${config}, 42 42\n`;
const misuse = 21;

for (const [how, words, out] of [
  ['linked with the executable', ['./linked'], served('own')],
  ['of a module', ['./host', 'local', './module.so'], served('own')],
  ['of a module in the global scope', ['./host', 'global', './module.so'], served('own')],
  ['of the system', ['./host', 'local', './system-module.so'], served('system')],
  ['of a module with deep binding', ['./host', 'deep', './module.so'], served('own', misuse)],
  ['loaded by name', ['./host', 'local', './foreign.so'], served('own', misuse)],
] as const) {
  t.test(`the SQLite ${how} is used, and finds the mapped file`, async (t) => {
    t.strictSame(await run(words), { code: 0, out, err: '' });
  });
}

t.test("a SQLite in the user's LD_PRELOAD is used", async (t) => {
  const script = `LD_PRELOAD="$PWD/own/libsqlite3.so.0:$LD_PRELOAD" ./host local ./system-module.so`;
  t.has(await run(['sh', '-c', script]), { out: served('own', misuse) });
});

t.test("dlopen still searches its caller's RUNPATH", async (t) => {
  copyFileSync(join(cwd, 'module.so'), join(cwd, 'own/plugin.so'));
  cc('-DHOST', '-o', 'host-with-path', source, '-ldl', runPath);
  t.has(await run(['./host-with-path', 'local', 'plugin.so']), { code: 0, err: '' });
});

t.test('a program without SQLite does not get one', async (t) => {
  t.has(await run(['grep', '-c', 'libsqlite3', '/proc/self/maps']), { out: '0\n' });
});

t.test('the sqlite3 shell prints what it prints without dqlited', async (t) => {
  writeFileSync(join(cwd, 'script.sql'), 'CREATE TABLE t (v); INSERT INTO t VALUES (42);');
  await runDirectly(['sqlite3', 'local.db', '.read script.sql']);
  const dump = await runDirectly(['sqlite3', 'local.db', '.dump']);
  t.strictSame(await run(['sqlite3', 'app.db', '.dump']), dump);
  t.has(await run(['sqlite3', 'local.db', '.dump']), { out: dump.out });
  t.strictSame(await run(['sqlite3', 'app.db', 'SELECT v FROM t']), printed42);
});
