// Plan: long, downloads

// Programs that start as root, and then become another user.
import { once } from 'node:events';
import { chmodSync, chownSync, mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import t from 'tap';
import { launcherFor, printed42 } from './launcher.ts';

const asRoot = { skip: process.getuid?.() !== 0 && 'changing the user needs root' };
const [user, group] = [65534, 4321];
const { cwd, run, runDirectly, start } = await launcherFor(t);
const placeholder = join(cwd, 'app.db');
chmodSync(cwd, 0o755);

const prelude = `
import os, socket, sqlite3, struct, sys
def drop():
    os.setgroups([${group}]); os.setgid(${user}); os.setuid(${user})
def rights(path):
    found = []
    try:
        db = sqlite3.connect(path, isolation_level=None)
        db.execute('SELECT * FROM t').fetchall(); found.append('read')
        db.execute('UPDATE t SET v = v'); found.append('write')
    except sqlite3.Error as error:
        found.append(error.sqlite_errorname)
    return ' '.join(found)
`;
const python = (code: string) => ['/usr/bin/python3', '-c', prelude + code];

t.test('a process has the same rights as on a local file', asRoot, async (t) => {
  mkdirSync(join(cwd, 'local'));
  chmodSync(join(cwd, 'local'), 0o777);
  const { err, out } = await run(
    python(`
sqlite3.connect('local/app.db').executescript('CREATE TABLE t (v); INSERT INTO t VALUES (1)')
for owner, group, mode in [
    (${user}, 0, 0o600), (${user}, 0, 0o400), (0, ${group}, 0o660), (0, ${group}, 0o640),
    (0, 0, 0o666), (0, 0, 0o644), (0, 0, 0o660), (0, 0, 0o622),
]:
    for path in ['local/app.db', 'app.db']:
        os.chown(path, owner, group); os.chmod(path, mode)
    if os.fork() == 0:
        # The link of this connection is kept for reuse, with the rights of root.
        sqlite3.connect('app.db').close()
        drop(); os.environ.clear()
        print(rights('local/app.db'), rights('app.db'), sep=',', flush=True)
        os._exit(0)
    os.wait()`),
  );
  const rows = out
    .trim()
    .split('\n')
    .map((line) => line.split(','));
  t.equal(rows.length, 8);
  for (const [local, mapped] of rows) t.equal(mapped, local, local);
  t.equal(new Set(rows.flat()).size, 3, 'all three outcomes occur');
  t.match(err, /user 65534 may read the database, but not write it/);
  t.match(err, /user 65534 may not open the database/);
});

t.test('a new placeholder belongs to the owner of its directory', asRoot, async (t) => {
  mkdirSync(join(cwd, 'data'));
  chownSync(join(cwd, 'data'), user, group);
  const code = `
drop(); os.chmod('data/app.db', 0o600); print(rights('data/app.db'))
os.remove('data/app.db'); print(rights('data/app.db'))`;
  const { out } = await run(python(code), { flags: ['--map=data/app.db=app'] });
  t.equal(out, 'read write\nread write\n');
  t.has(statSync(join(cwd, 'data/app.db')), { uid: user, gid: group, mode: 0o100600 });
});

t.test(
  'a program that is executed as another user gets the extension and the hooks',
  asRoot,
  async (t) => {
    chmodSync(placeholder, 0o666);
    const other = ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups'];
    t.strictSame(
      await run([...other, 'sqlite3', '-init', '/dev/null', 'app.db', 'SELECT v FROM t']),
      printed42,
    );
    const ruby =
      "require 'sqlite3'; puts SQLite3::Database.new('app.db').execute('SELECT v FROM t')";
    t.strictSame(await run([...other, 'ruby', '-e', ruby], { flags: ['--no-preload'] }), printed42);
  },
);

t.test('the launcher enforces the rights, whatever the extension does', asRoot, async (t) => {
  chmodSync(placeholder, 0o644);
  const { out } = await run(
    python(`
drop()
directory = os.path.dirname(os.environ['DQLITED_RUN'].split()[0])
def codes(path, flags):
    gate = socket.socket(socket.AF_UNIX); gate.connect(directory + '/gate')
    socket.send_fds(gate, [b'.'], [os.open(path, flags)])
    link = socket.socket(fileno=socket.recv_fds(gate, 1, 1)[1][0])
    def call(operation, b):
        link.send(struct.pack('<4I', operation, 0, b, 0))
        return struct.unpack('<4I', link.recv(16))[0]
    return [call(1, 1) or [call(operation, 0) for operation in (4, 5, 7)]]
print(codes('app.db', os.O_RDONLY), codes('app.db', os.O_PATH), codes('/dev/null', os.O_RDWR))
print([socket.socket(socket.AF_UNIX).connect_ex(f'{directory}/{name}') for name in ('socket', 'guests')])`),
  );
  t.equal(out, '[[8, 8, 8]] [14] [14]\n[13, 13]\n');
});

t.test(
  'an unrelated user gets nothing, even with full rights on the placeholder',
  asRoot,
  async (t) => {
    chmodSync(placeholder, 0o666);
    const code = `
import json
print(json.dumps([f'{name}={os.environ[name]}' for name in ('LD_PRELOAD', 'DQLITED_RUN')]), flush=True)
sqlite3.connect('app.db'); input()`;
    const server = start(python(code));
    t.teardown(() => void server.kill());
    const [line] = await once(createInterface({ input: server.stdout }), 'line');
    const stranger = await runDirectly([
      ...JSON.parse(line),
      ...python("drop(); print(rights('app.db'))"),
    ]);
    t.equal(stranger.out, 'SQLITE_CANTOPEN\n');
    server.stdin.end('\n');
    t.strictSame(await server.stderr.toArray(), [], 'nor can it make the launcher print');
  },
);
