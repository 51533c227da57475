// Plan: long, downloads

import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { until } from '../support/until.ts';
import { launcherFor } from './launcher.ts';

const { cwd, run, start } = await launcherFor(t);
const python = (code: string) => ['/usr/bin/python3', '-c', `import shutil, sqlite3, sys\n${code}`];

/** Checks that `wanted` appears while the program runs, and that it is the only message. */
async function expectWarning(
  t: Test,
  code: string,
  wanted: RegExp,
  flags: string[] = [],
  prefix: readonly string[] = [],
) {
  // The program repeats its mistake after the warning.
  const child = start([...prefix, ...python(`${code}\nsys.stdin.read()\n${code}`)], { flags });
  t.teardown(() => void child.kill());
  let err = '';
  child.stderr.on('data', (text) => {
    err += text;
  });
  await until(
    () => wanted.test(err),
    () => `${wanted} in ${err}`,
  );
  child.stdin.end();
  t.strictSame(await once(child, 'close'), [0, null]);
  t.equal(err.trim().split('\n').length, 1, err);
}

t.test('opening another database instead of the mapped one is reported', (t) =>
  expectWarning(
    t,
    "sqlite3.connect('other.db').execute('SELECT 1')",
    /has opened \S+\/other\.db, which is not replicated, and not app\.db/,
  ),
);

t.test('copying the placeholder is reported', (t) =>
  expectWarning(
    t,
    "sqlite3.connect('app.db'); shutil.copy('app.db', 'backup.db')",
    /app\.db has been read as an ordinary file.* not a backup/,
  ),
);

const refused = `
db = sqlite3.connect('app.db')
try: db.execute('SELECT * FROM t')
except sqlite3.DatabaseError: pass`;

for (const [cause, prefix, wanted] of [
  ['a cleared environment', ['env', '-i'], /python3 \(process \d+\) .* put `dqlited run` after/],
  [
    'another LD_PRELOAD',
    ['env', 'LD_PRELOAD=', 'PYTHONPATH='],
    /another LD_PRELOAD: write LD_PRELOAD=/,
  ],
] as const) {
  t.test(`${cause} is named as the reason for a missing extension`, (t) =>
    expectWarning(t, refused, wanted, [], prefix),
  );
}

t.test('a new database is reported, with a way to initialize it', (t) =>
  expectWarning(t, "sqlite3.connect('app.db')", /"fresh" is new and empty.*dqlited import fresh/, [
    '--map=fresh.db=fresh',
  ]),
);

t.test('a copy is reported even if it comes first, and the program exits at once', async (t) => {
  const copies = ['cp app.db backup.db', 'tar -cf backup.tar app.db', 'gzip -kf app.db'];
  for (const copy of copies) {
    const { err } = await run(['sh', '-c', `${copy}; sqlite3 app.db 'SELECT 1'`]);
    t.match(err, /^dqlited: app\.db has been read as an ordinary file.*\n$/, copy);
  }
});

t.test(
  'a local database next to the mapped one is no mistake, nor is a second launcher',
  async (t) => {
    const server = start(
      python("sqlite3.connect('cache.db'); sqlite3.connect('app.db'); print(flush=True); input()"),
    );
    await once(server.stdout, 'data');
    t.has(await run(python("sqlite3.connect('app.db')")), { code: 0, err: '' });
    server.stdin.end('\n');
    t.strictSame(await server.stderr.toArray(), []);
  },
);

t.test(
  "the extension's messages appear once, even if the program discards its stderr",
  async (t) => {
    const open = `sqlite3 'file:app.db?immutable=1' .tables 2>/dev/null`;
    const { err } = await run(['sh', '-c', `${open}; ${open}`]);
    t.match(err, /^dqlited: a mapped file cannot be .*immutable=1\n$/);
  },
);

t.test('a pattern in --map is refused', async (t) => {
  const result = await run(['true'], { flags: ['--map', '*.db=t_*'] });
  t.match(result, { code: 2, err: /patterns are not supported/ });
  t.notOk(existsSync(join(cwd, '*.db')));
});
