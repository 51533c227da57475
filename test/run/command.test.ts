// Plan: long, both-nodes, downloads

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import t from 'tap';
import { root } from '../suites/docs/page.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';

const daemon = await daemonFor(t);
const cwd = await temporaryDirectory(t);
const servers = ['--servers', daemon.address];
await dqlited(['sql', ...servers, 'app', 'CREATE TABLE existing (v)']);
const mapped = ['run', ...servers, '--map', 'app.db=app'];
const run = (...words: string[]) => builtDqlited([...mapped, ...words], { cwd, input: 'typed' });
const python = (code: string) => ['--', 'python3', '-c', `import os, signal, sqlite3\n${code}`];

t.test('the streams, the arguments and the exit code are passed on', async (t) => {
  const result = await run('--', 'sh', '-c', 'cat; echo " $0"; exit 7', '--help');
  t.has(result, { code: 7, out: 'typed --help\n' });
  t.has(await run('--', 'sh', '-c', 'kill -9 $$'), { code: 137 });
  t.match(await run('--', 'no-such-program'), { code: 127, err: /command not found/ });
});

t.test('--print-extension names a file', async (t) => {
  t.ok(existsSync((await builtDqlited(['run', '--print-extension'])).out.trim()));
});

t.test('native code that is left over from another release is refused', async (t) => {
  const copy = await temporaryDirectory(t);
  for (const name of ['bin', 'dist/js', 'package.json'])
    cpSync(join(root, name), join(copy, name), { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'));
  const filter = (path: string) => /(native-aio|\.node|\.so|\.bin)$/.test(path);
  cpSync(join(root, 'native-aio'), join(copy, 'native-aio'), { recursive: true, filter });
  writeFileSync(join(copy, 'native-aio/package.json'), '{ "version": "99.0.0" }');
  const options = { cwd: copy, encoding: 'utf8' } as const;
  const result = spawnSync(join(copy, 'bin/dqlited'), [...mapped, '--', 'true'], options);
  t.equal(result.status, 1);
  t.match(result.stderr, /the addon is version [\d.]+, not 99.0.0: run "node .*build.mjs"/);
});

t.test('mistakes in the command line are explained', async (t) => {
  const file = join(cwd, 'x.db');
  for (const [args, err] of [
    [['--', 'true'], /--map is missing/],
    [['--map', `${file}=a`], /name the program after --/],
    [['--map', file, '--', 'true'], /a file and a database/],
    [['--map', `${file}=a`, '--map', `${file}=b`, '--', 'true'], /mapped twice/],
    [['--map', `${file}/x=a`, '--', 'true'], /its directory does not exist/],
    [['--map', `${cwd}=a`, '--', 'true'], /not a regular file/],
  ] as const) {
    t.match(await dqlited(['run', ...servers, ...args]), { code: 2, err });
  }
  t.notOk(existsSync(file));
});

t.test('a file with data is never overwritten', async (t) => {
  const file = join(cwd, 'local.db');
  sqlite(file, 'CREATE TABLE t (v)');
  const before = readFileSync(file);
  const result = await run('--map', 'local.db=old', '--', 'true');
  t.match(result, { code: 2, err: /dqlited import old local\.db/ });
  t.strictSame(readFileSync(file), before);
});

t.test('a program without the extension gets an error and advice', async (t) => {
  const result = await run('--no-preload', '--', 'sqlite3', 'app.db', 'CREATE TABLE t (v)');
  t.match(result.err, /file is not a database[\s\S]*--print-extension/);
  t.throws(() => sqlite(join(cwd, 'app.db'), 'CREATE TABLE t (v)'), /file is not a database/);
});

t.test('the sqlite3 shell can load the extension itself', async (t) => {
  const script =
    'sqlite3 -cmd ".load $DQLITED_EXTENSION" -cmd ".open app.db" "" "PRAGMA quick_check"';
  t.strictSame(await run('--no-preload', '--', 'sh', '-c', script), {
    code: 0,
    out: 'ok\n',
    err: '',
  });
});

t.test('forked workers share the database, and other files stay local', async (t) => {
  const result = await run(
    ...python(`
db = sqlite3.connect('app.db', isolation_level=None, timeout=120)
db.execute('CREATE TABLE forks (v)')
for worker in range(4):
    if os.fork() == 0:
        if worker % 2:
            db = sqlite3.connect('./app.db', isolation_level=None, timeout=120)
        for n in range(10):
            db.execute('INSERT INTO forks SELECT count(*) FROM forks')
        db.execute('BEGIN IMMEDIATE')
        db.execute('DELETE FROM forks')
        os._exit(0)
print([os.wait()[1] for _ in range(4)])
db.execute("VACUUM INTO 'copy.db'")`),
  );
  t.strictSame(result, { code: 0, out: '[0, 0, 0, 0]\n', err: '' });
  t.equal(sqlite(join(cwd, 'copy.db'), 'SELECT count(DISTINCT v) FROM forks'), '40\n');
});

t.test('a backup in another format is refused, however small it is', async (t) => {
  const result = await run(
    ...python(`
db = sqlite3.connect('app.db')
for format in ['page_size=512', 'page_size=2048', 'page_size=8192', 'encoding=utf16', 'page_size=4096']:
    source = sqlite3.connect(':memory:')
    source.executescript(f'PRAGMA {format}; CREATE TABLE restored (v)')
    try:
        source.backup(db)
    except sqlite3.Error as error:
        print(error.sqlite_errorcode, end=' ')
    print(*db.execute("SELECT count(*) FROM sqlite_schema WHERE name = 'restored'").fetchone())`),
  );
  t.equal(result.out, '26 0\n26 0\n26 0\n26 0\n1\n');
});

t.test('a changed symbolic link does not lead to a local database', async (t) => {
  for (const name of ['one', 'two']) mkdirSync(join(cwd, name));
  symlinkSync('one', join(cwd, 'current'));
  const use = "sqlite3 current/linked.db 'CREATE TABLE t (v); SELECT 1'";
  const script = `${use}; ln -sfn two current; ${use}`;
  const result = await run('--map', 'current/linked.db=linked', '--', 'sh', '-c', script);
  t.match(result, { code: 1, out: /^1$/m, err: /has changed: restart dqlited run/ });
  t.notOk(existsSync(join(cwd, 'two/linked.db')));
});

t.test('the program may reuse the descriptors of closed connections', async (t) => {
  const result = await run(
    ...python(`
sqlite3.connect('app.db').close()
os.closerange(3, 100)
own = [os.open('/dev/null', os.O_RDONLY) for _ in range(5)]
sqlite3.connect('app.db').execute('SELECT * FROM sqlite_schema')
print(all(os.path.samefile(one, '/dev/null') for one in own))`),
  );
  t.strictSame(result, { code: 0, out: 'True\n', err: '' });
});

t.test('a signal arrives once, whether it is sent to the command or to its group', async (t) => {
  const code = `
wanted = {signal.SIGHUP, signal.SIGINT, signal.SIGUSR1, signal.SIGTERM}
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
print('ready', flush=True)
while (received := signal.sigwait(wanted)) != signal.SIGTERM:
    print(received.name, flush=True)`;
  const child = spawn(program, [...mapped, ...python(code)], { cwd, detached: true });
  t.teardown(() => void child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  await lines.next();
  for (const [target, signal] of [
    [child.pid, 'SIGHUP'],
    [-child.pid, 'SIGINT'],
    [child.pid, 'SIGUSR1'],
  ] as const) {
    process.kill(target, signal);
    t.equal((await lines.next()).value, signal);
  }
  child.kill('SIGTERM');
  t.strictSame(await once(child, 'exit'), [0, null]);
  t.ok((await lines.next()).done);
});
