// Plan: long

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connectCluster } from '../../src/client/index.ts';
import { dqlited } from '../support/command-line.ts';
import { program } from '../support/daemon.ts';
import { atGate, gate } from '../support/gate.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { frame, handshake, request, uint64, WireConnection } from '../support/wire.ts';

t.setTimeout(300_000);

const servers = await TestCluster.of(t, 1, [
  '--memory',
  '16MiB',
  '--idle-transaction-timeout',
  '5s',
]);
const [node] = servers.nodes;
const cluster = await connectCluster({ servers: servers.addresses });
t.teardown(() => cluster.close());

const command = (...args: string[]) => dqlited([...args, '-s', node.address]);
const commandNow = (...args: string[]) =>
  execFileSync(program, [...args, '-s', node.address], { stdio: 'pipe' });
const values = async (name: string, sql: string) =>
  (await cluster.database(name).query(sql)).flatMap(Object.values);
const lastIndex = async () => (await servers.status(node)).lastIndex;

/** Writes the files `1.sql`, `2.sql` and so on to the folder `name`, and returns its path. */
function folder(name: string, ...files: string[]): string {
  const path = join(servers.base, 'folders', name);
  mkdirSync(path, { recursive: true });
  for (const [i, sql] of files.entries()) writeFileSync(join(path, `${i + 1}.sql`), sql);
  return path;
}

/** Applies `first` to a new database, and returns the arguments that would apply the other files. */
async function prepare(name: string, first: string, ...pending: string[]): Promise<string[]> {
  await command('migrate', name, folder(name, first));
  return ['migrate', name, folder(name, first, ...pending)];
}

async function rehearse(args: string[]) {
  const { code, out } = await command(...args, '--rehearse', '--json');
  return { code, ...JSON.parse(out)[0] };
}

const shop = `CREATE TABLE users (id INTEGER PRIMARY KEY, name, fax, unused);
  CREATE TABLE posts (user REFERENCES users ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED, title);
  CREATE TABLE notes (text); CREATE INDEX by_text ON notes (text); CREATE TABLE empty (x);
  CREATE VIRTUAL TABLE search USING fts5 (name);
  CREATE TRIGGER Indexed AFTER INSERT ON users BEGIN INSERT INTO search VALUES (new.name); END;
  CREATE INDEX by_name ON users (name);
  INSERT INTO users VALUES (1, 'a', 'f', NULL), (2, 'a', NULL, NULL);
  INSERT INTO posts VALUES (1, 'p'), (2, 'q'), (2, 'r'); INSERT INTO notes VALUES ('n');`;
const rebuild = `CREATE TABLE copy (id INTEGER PRIMARY KEY, name NOT NULL, fax);
  INSERT INTO copy SELECT id, name, fax FROM users; DROP TABLE users; ALTER TABLE copy RENAME TO users;`;

t.test('a rehearsal reports what would be lost, and logs nothing', async (t) => {
  const args = await prepare(
    'loss',
    shop,
    `DELETE FROM users WHERE id = 2; CREATE TEMP TABLE notes (hides)`,
    `${rebuild} DROP TABLE notes; DROP TABLE empty; CREATE TABLE big AS SELECT zeroblob(1000000)`,
    'ALTER TABLE users DROP fax; ALTER TABLE posts DROP title; ALTER TABLE posts ADD title',
  );
  const index = await lastIndex();
  const writes = async () => {
    for await (const { name, writes } of cluster.list()) if (name === 'loss') return writes;
    return 0;
  };
  const writesBefore = await writes();
  const { code, err, out } = await command(...args, '--rehearse');
  t.strictSame([code, err], [0, 'loss would be migrated; nothing was changed\n']);
  t.equal(
    out.replace(/about \S+, during \d/, 'WAIT'),
    `WOULD BE LOST              AMOUNT
table notes                1 row
rows of posts              2 rows
values of posts.title      1 value
rows of users              1 row
column users.fax           1 value
trigger Indexed, in 3.sql
index by_name, in 3.sql

writers wait  WAIT.sql
size          0.05 MB -> 0.99 MB
`,
  );
  const found = await rehearse(args);
  t.has(found, {
    outcome: 'migrates',
    applied: ['2.sql', '3.sql', '4.sql'],
    rows: { before: { posts: 3, search: 2 }, after: { posts: 1, big: 1 } },
  });
  t.equal(await lastIndex(), index);
  t.ok(writesBefore > 0);
  t.equal(await writes(), writesBefore, "a fork's requests are not the database's");
  t.strictSame(await values('loss', 'SELECT title FROM posts'), ['p', 'q', 'r']);

  const real = await command(...args);
  t.match(real, { code: 0, err: /loss: 3.sql dropped the trigger Indexed .*\n.* index by_name / });
  t.strictSame(await values('loss', 'PRAGMA page_count'), [found.sizeBytes.after / 4096]);
  t.match(await rehearse(args), { code: 0, outcome: 'current' });
});

t.test('what is renamed, dropped by name or created again is not lost', async (t) => {
  const cases: [files: string[], lost: string[]][] = [
    [['ALTER TABLE main.Notes RENAME TO "to"; ALTER TABLE [to] RENAME text TO body'], []],
    [['ALTER TABLE notes RENAME TO archive; CREATE TABLE notes (other)'], []],
    [
      [`DROP TRIGGER IF EXISTS main."indexed"; ${rebuild}`, 'CREATE INDEX by_name ON users (id)'],
      [],
    ],
    [[`CREATE INDEX IF NOT EXISTS by_name ON users (name); ${rebuild}`], ['Indexed', 'by_name']],
    [['CREATE INDEX fresh ON empty (x)', 'DROP TABLE empty; CREATE TABLE empty (x)'], ['fresh']],
    [
      [
        'ALTER TABLE notes RENAME TO old; CREATE TABLE notes (text)',
        'INSERT INTO notes SELECT * FROM old; DROP TABLE old',
      ],
      ['by_text'],
    ],
  ];
  for (const [i, [files, expected]] of cases.entries()) {
    const { lost } = await rehearse(await prepare(`kept-${i}`, shop, ...files));
    t.strictSame(
      lost.map(({ name }) => name),
      expected,
      files[0],
    );
  }
});

t.test('what a failed file would create again is missing only until then', async (t) => {
  const later = 'SELECT nope; CREATE UNIQUE INDEX IF NOT EXISTS main."By_Name" ON users (id)';
  const args = await prepare('later', shop, rebuild, later);
  t.match(await command(...args, '--rehearse'), {
    out: /trigger Indexed, in 2.sql\nindex by_name, in 2.sql, until 3.sql\n/,
  });
  t.match(await command(...args), {
    err: /Indexed .* in a new file\n.* by_name .*: 3.sql will create it again\n/,
  });
});

t.test('a virtual table that becomes unreadable has not lost its rows', async (t) => {
  const args = await prepare(
    'unreadable',
    `CREATE TABLE a (id INTEGER PRIMARY KEY, v); INSERT INTO a VALUES (1, 'x');
    CREATE VIRTUAL TABLE s USING fts5 (v, content = a, content_rowid = id)`,
    'ALTER TABLE a DROP v',
  );
  t.match(await command(...args, '--rehearse'), {
    out: /\naccess to s, which becomes unreadable +1 row\n/,
  });
});

t.test("a database's wait includes no other rehearsal", async (t) => {
  const names = ['timed-1', 'timed-2', 'timed-3'];
  for (const name of names) await cluster.create(name);
  let rehearsed: string[] = [];
  atGate(() => {
    const sessions = JSON.parse(String(commandNow('sessions', '--all', '--json')));
    rehearsed = names.filter((name) => sessions.some(({ database }) => database === name));
  });
  const path = folder('timed', `CREATE TABLE t (x); ${gate}`);
  t.match(await command('migrate', '--each', 'timed-*', path, '--rehearse'), { code: 0 });
  t.strictSame(rehearsed, ['timed-1']);
});

t.test('a rehearsal fails exactly where the real run does', async (t) => {
  const cases: [sql: string, error: RegExp, setting?: [string, string]][] = [
    ['\nCREATE UNIQUE INDEX one ON users (name)', /^3.sql, line 2: UNIQUE/],
    ["INSERT INTO posts VALUES (9, 'only COMMIT notices')", /^3.sql: FOREIGN KEY/],
    ['DROP TABLE users', /^3.sql: FOREIGN KEY .* afterwards/],
    [
      'SELECT 1;\nINSERT INTO second VALUES (zeroblob(300000));\nSELECT 3',
      /^3.sql, line 2: .* max-size/,
      ['max-size', '256KiB'],
    ],
    ['SELECT "word"', /^3.sql, line 1: no such column/, ['double-quoted-strings', 'off']],
  ];
  for (const [i, [sql, error, setting]] of cases.entries()) {
    const name = `fails-${i}`;
    const args = await prepare(name, shop, 'CREATE TABLE second (x)', sql);
    if (setting !== undefined) await command('database', 'set', name, ...setting);
    const found = await rehearse(args);
    t.match(found, { code: 1, outcome: 'fails', error, file: '3.sql', applied: ['2.sql'] });
    const real = found.error.replace(/, line \d+(?=.*max-size)/, '');
    t.match(await command(...args), { code: 1, err: `\n${name}: ${real}\n` });
  }
});

t.test('new, adopted and suspended databases are rehearsed without a log entry', async (t) => {
  await cluster.database('adopted').exec(shop);
  await cluster.configure('adopted', { access: 'none' });
  const path = folder('adopted', shop, 'DELETE FROM notes');
  const index = await lastIndex();
  t.match(await rehearse(['migrate', 'unborn', path]), { applied: ['1.sql', '2.sql'] });
  t.match(await rehearse(['migrate', 'adopted', path]), { code: 1, error: /--baseline/ });
  t.match(await rehearse(['migrate', 'adopted', path, '--baseline', '1.sql']), {
    applied: ['2.sql'],
  });
  t.equal(await lastIndex(), index);
  t.notMatch((await command('database', 'list')).out, /unborn/);
  t.match(await command('migrate', 'a', path, '--json'), { code: 2, err: /needs --rehearse/ });
});

t.test('others may write to a database, or drop it, in the middle of a file', async (t) => {
  const args = await prepare('busy', shop, `DELETE FROM notes; ${gate} DELETE FROM posts`);
  atGate(() => commandNow('sql', 'busy', "INSERT INTO posts VALUES (1, 's')"));
  t.match(await rehearse(args), { code: 0, lost: [{ count: 1 }, { name: 'posts', count: 3 }] });
  t.strictSame(await values('busy', 'SELECT count(*) FROM posts'), [4]);

  atGate(() => commandNow('database', 'drop', '--yes', 'busy'));
  t.match(await rehearse(['migrate', '--each', 'bus*', args[2]]), { code: 0, outcome: 'dropped' });
  t.notMatch((await command('database', 'list')).out, /busy/);
});

t.test('a database may be larger than the memory', async (t) => {
  const copy = `CREATE TABLE copy AS SELECT * FROM t; DROP TABLE t; ALTER TABLE copy RENAME TO t;`;
  const args = await prepare(
    'large',
    `CREATE TABLE t AS WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 12000)
      SELECT i, randomblob(3000) AS data FROM n`,
    copy,
    'DELETE FROM t WHERE i > 11000',
    `${copy} CREATE TABLE sound (x CHECK (x = 'ok')); INSERT INTO sound SELECT * FROM pragma_integrity_check`,
  );
  t.match(await rehearse(args), { code: 0, lost: [{ kind: 'rows', count: 1000 }] });
  t.strictSame(
    await values('large', 'SELECT (SELECT count(*) FROM t), * FROM pragma_integrity_check'),
    [12000, 'ok'],
  );
});

t.test('a fork takes no pages, drops only itself, and ends if its client is idle', async (t) => {
  await cluster.database('wire').exec('CREATE TABLE t (x)');
  const wire = await WireConnection.connect(node.process.port);
  t.teardown(() => wire.destroy());
  const ask = async (bytes: Buffer) => {
    wire.send(bytes);
    const received = await wire.receive();
    return received.kind === 'message' ? received.bytes.toString('latin1') : received.kind;
  };
  wire.send(handshake);
  await ask(request.open('wire'));
  await ask(frame(3, uint64(0), 130));
  const load = frame(15, Buffer.concat([0, 1, 9, 0].map(uint64)), 128);
  const lockPages = frame(18, Buffer.concat([0, 1].map(uint64)), 139);
  for (const bytes of [load, lockPages]) t.match(await ask(bytes), /a fork takes only SQL/);
  const index = await lastIndex();
  await ask(request.execSql('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'));
  t.match(await ask(request.querySql('SELECT * FROM t')), /no such table/);
  t.strictSame([await values('wire', 'SELECT * FROM t'), await lastIndex()], [[], index]);
  await until(
    async () => (await forks()) === 0,
    () => 'the fork ends',
  );
  t.match(await ask(request.execSql('DROP TABLE t')), /no database/);

  async function forks(): Promise<number> {
    const sessions = JSON.parse((await command('sessions', '--all', '--json')).out);
    return sessions
      .filter(({ client }) => client.endsWith(`:${wire.socket.localPort}`))
      .filter(({ database }) => database === 'wire').length;
  }
});
