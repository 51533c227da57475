// Plan: long

import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { connectCluster } from '../../src/client/index.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { numberSetting } from '../support/settings.ts';
import { until } from '../support/until.ts';

t.setTimeout(300_000);

const base = await temporaryDirectory(t);
const archive = join(base, 'archive');
const daemon = await daemonFor(t, ['--backup-to', archive, '--busy-timeout', '200']);
const cluster = await connectCluster({ servers: [daemon.address] });
t.teardown(() => cluster.close());

/** What drizzle-kit 0.31.11 generates for users, posts and tags, and for a rebuild of the first two. */
const drizzle = join(import.meta.dirname, '../fixtures/drizzle-kit');
const family = `CREATE TABLE users (id INTEGER PRIMARY KEY, name);
  CREATE TABLE posts (user REFERENCES users ON DELETE CASCADE);
  INSERT INTO users VALUES (1, 'a'), (2, 'b'); INSERT INTO posts VALUES (1), (2);`;
const legacy = 'PRAGMA legacy_alter_table=ON;';
const renameFirst = `ALTER TABLE main.users RENAME TO old; CREATE TABLE users (id INTEGER PRIMARY KEY, name NOT NULL);
  INSERT INTO users SELECT * FROM old; DROP TABLE old`;
const rebuild = `CREATE TABLE copy (id INTEGER PRIMARY KEY, name NOT NULL);
  INSERT INTO copy SELECT * FROM users; DROP TABLE users; ALTER TABLE copy RENAME TO users;`;

const command = (...args: string[]) => dqlited([...args, '-s', daemon.address]);
const values = async (name: string, sql: string) =>
  (await cluster.database(name).query(sql)).flatMap(Object.values);
const recordOf = (name: string) => values(name, 'SELECT name FROM dqlited_migrations ORDER BY 1');

/** Adds files to the folder `name`, and returns its path. */
function folder(name: string, files: Record<string, string | Buffer>): string {
  for (const [file, content] of Object.entries(files)) {
    mkdirSync(dirname(join(base, name, file)), { recursive: true });
    writeFileSync(join(base, name, file), content);
  }
  return join(base, name);
}

/** Migrates the database `name` from a folder of the same name. */
const migrate = (name: string, files: Record<string, string | Buffer>, ...flags: string[]) =>
  command('migrate', name, folder(name, files), ...flags);

t.test('the command says when it creates a database', async (t) => {
  const files = { '1.sql': 'CREATE TABLE t (x)', '2.sql': '' };
  const steps = (name: string) =>
    `${name} is now at 1.sql\n${name} is now at 2.sql\n${name} is up to date\n`;
  for (const flag of ['--dry-run', '--rehearse']) {
    const { err } = await migrate('new', files, flag);
    t.match(err, /^new does not exist, and would be created\n/, flag);
  }
  t.equal((await migrate('new', files)).err, `created the database new\n${steps('new')}`);
  await command('database', 'create', 'prepared');
  t.equal((await migrate('prepared', files)).err, steps('prepared'));
  t.match((await migrate('stillborn', { '1.sql': 'SELEKT' })).err, /^stillborn: 1.sql, line 1/);
});

t.test('files apply once, in natural order, however they were saved', async (t) => {
  const note = (text: string) => `INSERT INTO log VALUES ('${text}')`;
  const files = {
    '1_init.sql': `\ufeff-- down payments\r\nCREATE TABLE log (\r\n  text -- down\r\n);\r\n${note('a\r\nb')}`,
    '2_trigger.SQL': `BEGIN TRANSACTION; CREATE TABLE t (x);
      CREATE TRIGGER noted AFTER INSERT ON t BEGIN ${note('x;')}; END; COMMIT;
      BEGIN; SAVEPOINT s; INSERT INTO t VALUES (1) RETURNING x; RELEASE s; END; -- the end`,
    '3_empty.sql': '',
    '4_utf16.sql': Buffer.from(`\ufeff${note('ü')};`, 'utf16le'),
    '5_prisma/migration.sql': `PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; PRAGMA user_version=5;
      CREATE TEMP TABLE log (hidden);`,
    '10_breaks.sql': `${note('ten')}\n--> statement-breakpoint\n${note('--> statement-breakpoint')}`,
    '10_breaks.down.sql': 'DROP TABLE log',
    '._1_init.sql': '\0\x05\x16\x07',
    'README.md': 'not SQL',
  };
  const expected = ['a\nb', 'x;', 'ü', 'ten', '--> statement-breakpoint'];
  t.match(await migrate('saved', files), { code: 0, err: /10_breaks.sql\nsaved is up to date\n$/ });
  t.strictSame(await values('saved', 'SELECT * FROM log'), expected);
  t.strictSame(await values('saved', 'PRAGMA user_version'), [5]);

  const checkout = { '1_init.sql': `${files['1_init.sql'].slice(1).replaceAll('\r', '')}\n` };
  t.match(await migrate('saved', checkout), {
    code: 0,
    err: /^ignoring.*\nsaved is up to date\n$/,
  });
  t.strictSame(await values('saved', 'SELECT * FROM log'), expected);
  t.equal((await recordOf('saved')).length, 6);
});

t.test('a file that cannot be applied safely is refused before any change', async (t) => {
  const refusals: [string | Buffer, RegExp][] = [
    ['-- +migrate Down notransaction\n', /line 1: .* down section/],
    ['SELECT 1;\n-- Down\nDROP TABLE t', /line 2: .* down section/],
    ['# --- !Downs\nDROP TABLE t', /line 1: .* down section/],
    ['\nBEGIN; DELETE FROM t;', /line 2: this BEGIN has no COMMIT/],
    ['BEGIN; DELETE FROM t; ROLLBACK', /ROLLBACK would discard/],
    ['vacuum;', /VACUUM cannot run in a transaction/],
    ['.read other.sql', /is a shell command/],
    [Buffer.from("SELECT 'ü'", 'latin1'), /not UTF-8/],
    ['SQLite format 3\0', /is an SQLite file/],
  ];
  for (const [text, cause] of refusals) {
    const { code, err } = await migrate('refused', {
      '1.sql': 'CREATE TABLE t (x)',
      '2.sql': text,
    });
    t.match({ code, err }, { code: 2, err: cause });
    t.match(err, /^dqlited: 2\.sql/);
  }
  t.strictSame(await values('refused', 'SELECT name FROM sqlite_schema'), []);
  t.match(await migrate('pair', { '1_up.sql': '', '1_down.sql': '' }), { err: /seems to reverse/ });
  t.match(await migrate('none', { 'a.txt': '' }), { code: 2, err: /has no \.sql files/ });
  t.match(await command('migrate', 'a', join(base, 'absent')), { code: 2, err: /cannot read/ });
  t.match(await command('migrate', 'a*', drizzle), { code: 2, err: /add --each/ });
  t.match(await command('migrate', '--each', 'z.*', drizzle), {
    code: 1,
    err: /no database matches/,
  });
});

t.test('a folder that contradicts most records changes no database', async (t) => {
  const files = { '1.sql': 'CREATE TABLE t (x)', '3.sql': 'CREATE TABLE u (x)' };
  await command('migrate', 'history-2', folder('history', files));
  await command('database', 'create', 'history-1');
  const contradictions: [Record<string, string>, RegExp][] = [
    [{ ...files, '1.sql': 'CREATE TABLE t (y)' }, /history-2: 1.sql has changed/],
    [{ ...files, '2.sql': '' }, /2.sql is pending, but sorts before 3.sql/],
    [{ '1.sql': files['1.sql'], '4.sql': files['3.sql'] }, /3.sql was applied, but is not in/],
  ];
  for (const [other, err] of contradictions) {
    rmSync(join(base, 'history'), { recursive: true });
    t.match(await command('migrate', '--each', 'history-*', folder('history', other)), {
      code: 1,
      err,
    });
  }
  t.strictSame(await values('history-1', 'SELECT name FROM sqlite_schema'), []);
});

t.test('a record that differs stops only its own database', async (t) => {
  const path = folder('odd', { '1.sql': 'CREATE TABLE t (x)' });
  const names = ['odd-1', 'odd-2', 'odd-3', 'odd-4'];
  for (const name of names) await command('migrate', name, path);
  const change = (name: string) =>
    cluster.database(name).exec("UPDATE dqlited_migrations SET hash = ''");
  await Promise.all(['odd-1', 'odd-2'].map(change));
  t.match(await command('migrate', '--each', 'odd-*', folder('odd', { '2.sql': '' })), {
    code: 1,
    err: /^odd-1, odd-2: 1.sql has changed.*\ndqlited: 2 migrated, 0 already up to date, 2 failed/,
  });
  await change('odd-3');
  t.match(await command('migrate', '--each', 'odd-*', folder('odd', { '3.sql': '' })), {
    code: 1,
    err: /in 3 of 4 databases, so nothing was changed/,
  });
  const lengths = (await Promise.all(names.map(recordOf))).map(({ length }) => length);
  t.strictSame(lengths, [1, 1, 2, 2]);
});

t.test('a failure names its database, file and line, and the next run continues', async (t) => {
  const each = (...flags: string[]) =>
    command('migrate', '--each', 'shop-*', join(base, 'shops'), ...flags);
  folder('shops', { '1.sql': 'CREATE TABLE t (x)' });
  for (const name of ['shop-1', 'shop-2']) await command('migrate', name, join(base, 'shops'));
  await cluster.database('shop-2').exec('INSERT INTO t VALUES (1), (1)');
  await cluster.database('shop-10').exec('CREATE TABLE t (x)');
  folder('shops', {
    '2.sql': 'ALTER TABLE t ADD y',
    '3.sql': 'CREATE TABLE u (x);\n\nCREATE UNIQUE INDEX i ON t (x);\nCREATE TABLE v (x)',
  });

  const first = await each();
  t.equal(first.code, 1);
  t.match(first.err.split('\n'), [
    /^shop-10: it has tables but no record .* --baseline FILE$/,
    /^shop-2: 3.sql, line 3: UNIQUE constraint failed: t.x$/,
    /^dqlited: 1 migrated, 0 already up to date, 2 failed/,
  ]);
  t.strictSame(await values('shop-2', "SELECT name FROM sqlite_schema WHERE name = 'u'"), []);
  t.strictSame(await each('--dry-run', '--baseline', join(base, 'shops/1.sql')), {
    code: 0,
    out: `DATABASE  LAST APPLIED      PENDING  NEXT
shop-1    3.sql             0
shop-2    2.sql             1        3.sql
shop-10   1.sql (baseline)  2        2.sql
`,
    err: '1 at 1.sql (baseline), 1 at 2.sql, 1 at 3.sql\n',
  });

  await cluster.database('shop-2').exec('DELETE FROM t');
  t.match(await each('--baseline', '0.sql'), { code: 2, err: /not among the migrations/ });
  t.match(await each('--baseline', '1.sql'), { code: 0, err: /^2 migrated, 1 already up/ });
  for (const name of ['shop-1', 'shop-2', 'shop-10'])
    t.strictSame(await recordOf(name), ['1.sql', '2.sql', '3.sql']);
});

for (const setting of ['auto', 'on', 'off']) {
  t.test(`rebuilds keep their child rows with foreign-keys ${setting}`, async (t) => {
    const create = async (name: string): Promise<void> => {
      await command('database', 'create', name);
      await command('database', 'set', name, 'foreign-keys', setting);
    };
    const name = `drizzle-${setting}`;
    await create(name);
    await migrate(name, { '0000_init.sql': readFileSync(join(drizzle, '0000_init.sql')) });
    await cluster
      .database(name)
      .exec(`INSERT INTO users VALUES (1, 'a'); INSERT INTO posts VALUES (2, 'b', 1);
        INSERT INTO tags VALUES ('c', 2)`);
    cpSync(drizzle, join(base, name), { recursive: true });
    t.match(await migrate(name, {}), { code: 0, err: /0001_rebuild/ });
    t.strictSame(await values(name, 'SELECT title FROM posts UNION SELECT name FROM tags'), [
      'b',
      'c',
    ]);

    const variants = [
      `${rebuild} INSERT INTO posts VALUES (NULL)`,
      `PRAGMA foreign_keys=ON; ${rebuild}`,
      `PRAGMA foreign_keys=off; BEGIN; ${rebuild} PRAGMA foreign_key_check; COMMIT; PRAGMA foreign_keys=on`,
      `PRAGMA foreign_keys=OFF; ${legacy} ${renameFirst}`,
    ];
    for (const [i, text] of variants.entries()) {
      const name = `rebuild-${setting}-${i}`;
      await create(name);
      t.match(await migrate(name, { '1.sql': family, '2.sql': text }), { code: 0 });
      t.strictSame(await values(name, 'SELECT count(user) FROM posts'), [2], text);
      const parents = `SELECT "table" FROM pragma_foreign_key_list('posts')`;
      t.strictSame(await values(name, parents), ['users']);
    }

    const split = `split-${setting}`;
    await create(split);
    const [copy, rename] = rebuild.split(/(?=DROP)/);
    t.match(await migrate(split, { '1.sql': family, '2.sql': copy, '3.sql': rename }), { code: 0 });
    t.strictSame(await values(split, 'SELECT * FROM posts'), [1, 2], 'a rebuild in two files');
    const { code } = await migrate(split, { '4.sql': 'DROP TABLE users' });
    t.equal(code, setting === 'off' ? 0 : 1);
    t.strictSame(await values(split, 'SELECT * FROM posts'), [1, 2], 'no drop cascades');
  });
}

t.test('references follow a rename, and a file that may expect otherwise is refused', async (t) => {
  const files = [
    `${legacy} ${renameFirst}`,
    `${legacy} ${renameFirst.replace('INSERT', 'REPLACE')}`,
    `DELETE FROM posts; ${legacy} ${renameFirst}`,
    `${legacy} ${renameFirst.replace('DROP TABLE', 'DELETE FROM')}; PRAGMA foreign_keys=OFF`,
  ];
  await migrate('renames', { '1.sql': `${family} CREATE TABLE junk (x)` });
  for (const sql of files) {
    const err = /2\.sql.*line 1 renames the parent table users under legacy_alter_table/s;
    t.match(await migrate('renames', { '2.sql': sql }), { code: 1, err }, sql);
  }
  const err = /posts refer to the table old, which is gone\. .*To rebuild a table/;
  t.match(await migrate('renames', { '2.sql': renameFirst }), { code: 1, err });
  const explicit = `${legacy} ${rebuild} ALTER TABLE junk RENAME TO trash; DROP TABLE trash;
    PRAGMA foreign_keys=ON; ALTER TABLE users RENAME TO people`;
  t.match(await migrate('renames', { '2.sql': explicit }), { code: 0 });
  const parents = `SELECT "table", (SELECT count(*) FROM posts) FROM pragma_foreign_key_list('posts')`;
  t.strictSame(await values('renames', parents), ['people', 2]);

  const repaired = await migrate('repaired', {
    '1.sql': `${family} DELETE FROM posts`,
    '2.sql': renameFirst,
    '3.sql': 'DROP TABLE posts; CREATE TABLE posts (user REFERENCES users)',
  });
  t.match(repaired, { code: 0 }, 'a later file may repair an empty child table');
});

t.test('foreign keys are off for a drop alone, and follow the pragmas of the file', async (t) => {
  const schema = `${family.replace('ON DELETE CASCADE', 'ON DELETE CASCADE ON UPDATE CASCADE')}
    CREATE TABLE legacy (user REFERENCES users); CREATE TABLE logins (id); INSERT INTO logins VALUES (2);
    CREATE TRIGGER gone AFTER DELETE ON logins BEGIN DELETE FROM users WHERE id = old.id; END`;
  const reseed = "DELETE FROM users; INSERT INTO users (name) VALUES ('x'), ('y');";
  const long = 'CREATE TABLE work AS SELECT sum(value) FROM generate_series(1, 3000000);';
  const rebuilding = rebuild.replace('DROP', 'DROP TRIGGER gone; DROP');
  const owners = {
    'DROP TABLE legacy; UPDATE users SET id = id - 1': ['a', 'b'],
    "DROP TABLE legacy; DELETE FROM logins; INSERT INTO users (name) VALUES ('x')": ['a'],
    'CREATE TEMP TABLE keep AS SELECT 2; DELETE FROM users WHERE id NOT IN keep; DROP TABLE keep': [
      'b',
    ],
    [`${rebuilding} ${reseed}`]: [],
    [`PRAGMA foreign_keys=OFF; ${rebuilding} PRAGMA foreign_keys=ON; ${reseed}`]: [],
    [`DELETE FROM users WHERE id = 1; PRAGMA foreign_keys=OFF; ${reseed}`]: ['y'],
    // The long statement moves the transaction to an SQL thread, which repeats the earlier ones.
    [`DELETE FROM logins; ${rebuilding} PRAGMA foreign_keys=OFF; ${long} ${reseed}`]: ['x'],
    [`PRAGMA foreign_keys=OFF; ${reseed} PRAGMA foreign_keys=ON; ${long} ${rebuilding} DELETE FROM users WHERE id = 1`]:
      ['y'],
  };
  for (const [at, [sql, expected]] of Object.entries(owners).entries()) {
    const name = `switches-${at}`;
    await migrate(name, { '1.sql': schema });
    for (const flags of [['--rehearse'], []])
      t.match(await migrate(name, { '2.sql': sql }, ...flags), { code: 0 }, sql);
    const query = 'SELECT name FROM posts LEFT JOIN users ON id = user ORDER BY posts.rowid';
    t.strictSame(await values(name, query), expected, sql);
  }
});

t.test('a file that would lose or orphan child rows unnoticed fails', async (t) => {
  const mistakes: [string, RegExp][] = [
    [
      'PRAGMA foreign_keys=OFF; DELETE FROM users; PRAGMA foreign_keys=ON',
      /rows of posts refer to missing rows of users. The PRAGMA in line 1 .* foreign-keys to off/,
    ],
    [
      rebuild.replace('FROM users', 'FROM users LIMIT 1'),
      /The DROP TABLE in line 2 runs no ON DELETE action.* rows of posts explicitly/,
    ],
    [
      `CREATE TABLE teams (id INTEGER PRIMARY KEY); INSERT INTO teams VALUES (1);
      ALTER TABLE posts ADD team REFERENCES "Teams"; UPDATE posts SET team = 1; DROP TABLE teams`,
      /rows of posts refer to the table Teams, which is gone/,
    ],
    [
      'DROP TABLE users; INSERT INTO posts VALUES (1); CREATE TABLE users (id INTEGER PRIMARY KEY)',
      /no such table: main.users; .* PRAGMA foreign_keys=OFF/,
    ],
    [
      'DROP TABLE users',
      /users, which is gone.* rename its replacement in one file.* first remove the tables/,
    ],
    [
      `ALTER TABLE users RENAME TO old; CREATE TABLE users (id INTEGER PRIMARY KEY, name);
      INSERT INTO users SELECT * FROM old; DROP TABLE old`,
      /rows of posts refer to the table old, which is gone.* renamed .* foreign-keys to off/,
    ],
  ];
  for (const [text, err] of mistakes) {
    t.match(await migrate('orphans', { '1.sql': family, '2.sql': text }), { code: 1, err });
    t.strictSame(await values('orphans', 'SELECT count(*) FROM posts, users'), [4]);
  }
  await command('sql', 'orphans', 'PRAGMA foreign_keys=OFF; INSERT INTO posts VALUES (9)');
  t.match(await migrate('orphans', { '2.sql': `PRAGMA foreign_keys=OFF; ${rebuild}` }), {
    code: 0,
  });
  t.match(
    await migrate('orphans', {
      '3.sql': 'CREATE TEMP TABLE dead AS SELECT 1; DELETE FROM users WHERE id IN dead',
    }),
    { code: 0 },
  );
  t.strictSame(await values('orphans', 'SELECT * FROM posts'), [2, 9], 'a plain DELETE cascades');
  const rename = 'PRAGMA foreign_keys=OFF; ALTER TABLE posts RENAME TO articles;';
  const another = 'CREATE TABLE likes (user REFERENCES users); INSERT INTO likes VALUES (7), (8)';
  t.match(await migrate('orphans', { '4.sql': rename + another }), { err: /rows of likes refer/ });
  t.match(await migrate('orphans', { '4.sql': rename }), { code: 0 }, 'old orphans may move');
});

t.test('two copies wait for a writer, and neither revives a dropped database', async (t) => {
  const path = folder('race', {
    '1.sql': 'CREATE TABLE t (x)',
    '2.sql': 'INSERT INTO t VALUES (1)',
  });
  const names = ['race-1', 'race-2', 'race-3'];
  for (const name of names) await command('database', 'create', name);
  const [held, dropped] = await Promise.all(names.map((name) => cluster.database(name).reserve()));
  for (const session of [held, dropped]) await session.exec('BEGIN EXCLUSIVE');
  const copies = [1, 2].map(() => command('migrate', '--each', 'race-*', path));
  await until(
    async () => (await recordOf('race-3').catch(() => [])).length === 2,
    () => 'the free database is migrated',
  );
  // A third writer gives up only once the busy timeout has passed for the copies too.
  await t.rejects(cluster.database('race-1').exec('CREATE TABLE u (x)'), { code: 'busy' });
  await dropped.exec('PRAGMA delete_database; COMMIT');
  for (const session of [held, dropped]) session.release();

  t.match(await Promise.all(copies), [{ code: 0 }, { code: 0 }]);
  const { out } = await command('sql', '--each', 'race-*', 'SELECT x FROM t', '--format', 'csv');
  t.equal(out.replaceAll('\r', ''), 'database,x\nrace-1,1\nrace-3,1\n');
});

t.test('a suspended tenant is migrated too', async (t) => {
  await cluster.create('suspended-1');
  await cluster.configure('suspended-1', { access: 'none' });
  const path = folder('suspended', { '1.sql': 'CREATE TABLE t (x)', '2.sql': 'DROP TABLE t' });
  t.match(await command('migrate', '--each', 'suspended-*', path), { code: 0, err: /^1 migrated/ });
});

t.test('sql --each prints one table in order, and lists its failures', async (t) => {
  const count = numberSetting('EACH_DATABASES', { short: 12, full: 12, nightly: 40 });
  const names = Array.from({ length: count }, (_, i) => `each-${50 - count + i}`);
  await Promise.all(names.map((name) => cluster.database(name).exec('CREATE TABLE t (x UNIQUE)')));
  await cluster.database('each-40').exec('INSERT INTO t VALUES (7)');
  const each = (...args: string[]) => command('sql', '--each', 'each-*', ...args);
  const sql = 'BEGIN; INSERT INTO t VALUES (6);\nINSERT INTO t VALUES (7) RETURNING x; COMMIT';
  const { code, err, out } = await each(sql, '--format', 'json');
  t.strictSame(
    JSON.parse(out),
    names.filter((name) => name !== 'each-40').map((database) => ({ database, x: 7 })),
  );
  t.match(
    { code, err },
    { code: 1, err: new RegExp(`^each-40: line 2: UNIQUE.*\n.*failed on 1 of ${count}`) },
  );
  t.strictSame(await values('each-40', 'SELECT * FROM t'), [7]);

  await cluster.database('each-49').exec('ALTER TABLE t ADD y DEFAULT 1');
  const drifted = await each('SELECT * FROM t WHERE x = 7', '--format', 'csv');
  t.match(drifted.out, /each-48,7\r?\ndatabase,x,y\r?\neach-49,7,1\r?\n$/);
  t.match(await each('BEGIN; DELETE FROM t'), { code: 2, err: /COMMIT is missing/ });
  t.match(await each('.tables'), { code: 2, err: /only SQL/ });
});

t.test('the fingerprint of a schema shows drift, but not spelling', async (t) => {
  const long = `CHECK (a <> '${'x'.repeat(9000)}`;
  const schemas = [
    `CREATE TABLE t (a ${long}'), b); CREATE VIEW v AS SELECT 1`,
    `create view v as select 1; CREATE TABLE old (\n"a" /* first */ ${long}'));
      ALTER TABLE old ADD b; ALTER TABLE old RENAME TO t; ANALYZE`,
    `CREATE TABLE t (a ${long}X'), b); CREATE VIEW v AS SELECT 1`,
    `CREATE TABLE t (a ${long}'), b); CREATE VIEW v AS SELECT 1; CREATE INDEX i ON t (b)`,
  ];
  for (const [i, sql] of schemas.entries()) await cluster.database(`print-${i}`).exec(sql);
  const listed = JSON.parse((await command('database', 'list', '--json')).out);
  const prints = listed.filter(({ name }) => name.startsWith('print-')).map(({ schema }) => schema);
  t.strictSame(
    prints.map((one) => prints.indexOf(one)),
    [0, 0, 2, 3],
  );
  t.match((await command('database', 'list')).out, new RegExp(`print-3 .* ${prints[3]} `));
});

t.test('restore says when a database was dropped, and its advice works', async (t) => {
  const restore = (name: string, ...flags: string[]) =>
    command('restore', '--from', archive, '--database', name, '--as', 'back', '--yes', ...flags);
  await cluster.database('acme').exec('CREATE TABLE t (x); INSERT INTO t VALUES (42)');
  await command('database', 'drop', 'acme', '--yes');
  let err = '';
  await until(
    async () => {
      ({ err } = await restore('acme'));
      return err.includes('was dropped at');
    },
    () => err,
  );
  t.match(await restore('acme', '--at', /--at (\S+)/.exec(err)?.[1] ?? ''), { code: 0 });
  t.strictSame(await values('back', 'SELECT * FROM t'), [42]);
  t.match(await restore('acne'), { code: 2, err: /there was no database "acne"/ });
});

t.test('restore also finds a drop that precedes the newest snapshot', async (t) => {
  const [directory, from] = [join(base, 'older'), join(base, 'older-archive')];
  const first = await startDaemon({ directory });
  await dqlited(['sql', '-s', first.address, 'acme', 'CREATE TABLE t (x)']);
  await first.stop();
  // A new archive begins with digests, which name the database.
  const server = await startDaemon({ directory, port: first.port, flags: ['--backup-to', from] });
  t.teardown(() => server.kill());
  await until(
    () =>
      existsSync(from) &&
      /digests\/\d+-[\dT.]+Z(,|$)/.test(readdirSync(from, { recursive: true }).join()),
    () => 'the archive has digests',
  );
  await dqlited(['database', 'drop', 'acme', '--yes', '-s', server.address]);
  await dqlited(['backup', 'snapshot', '-s', server.address]);
  const restore = ['restore', '--from', from, '--database', 'acme', join(base, 'acme.db')];
  const [, time = ''] = /was dropped after (\S+Z)/.exec((await dqlited(restore)).err) ?? [];
  t.match(await dqlited([...restore, '--at', time]), { code: 0 });
});
