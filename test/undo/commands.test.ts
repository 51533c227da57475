// Plan: long

import { execFile, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { promisify } from 'node:util';
import t from 'tap';
import { run } from '../../src/cli/main.ts';
import { connect } from '../../src/client/database.ts';
import { MockBucket, mockEnvironment } from '../archive/mock-bucket.ts';
import { bufferedText } from '../support/buffered-text.ts';
import { TestAuthority } from '../support/certificates.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { contentOfFile, sqlite } from '../support/native-sqlite.ts';
import { until } from '../support/until.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const site = await siteFor(t);
const { from, sql, undo } = site;

const shop = `CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, score);
  CREATE TABLE posts (id INTEGER PRIMARY KEY, author REFERENCES users ON DELETE CASCADE, text);
  CREATE TABLE log (what);
  CREATE TRIGGER posted AFTER INSERT ON posts BEGIN INSERT INTO log VALUES (new.text); END;
  INSERT INTO users VALUES (1, 'ann', 0.1), (2, 'bob', 2), (3, 'cy', 3), (9, 'gone', 0);
  DELETE FROM users WHERE id = 9;
  INSERT INTO posts VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 3, 'c')`;
const users = 'SELECT group_concat(id || name) FROM (SELECT * FROM users ORDER BY id)';
const posts = 'SELECT count(*) FROM posts';

/** Runs `setup` and then `mistake`, and returns the id of the last commit. */
async function mistaken(database, setup, mistake) {
  await sql(database, `BEGIN; ${setup}; COMMIT`);
  const period = await site.period(() => sql(database, mistake));
  return (await site.history(database, ...period)).at(-1).id;
}

const contentOf = async (database) => contentOfFile(await site.dump(database));

t.test('a dropped table comes back with its double-quoted strings', async (t) => {
  const setup = `PRAGMA double_quoted_strings = on; CREATE TABLE t (v CHECK (v <> "bad"));
    CREATE INDEX good ON t (v) WHERE v = "good"; INSERT INTO t VALUES ('good');
    PRAGMA double_quoted_strings = default`;
  await sql('quoted', setup);
  const before = await contentOf('quoted');
  const id = await mistaken('quoted', 'SELECT 1', 'DROP TABLE t');
  t.match(await undo('quoted', id, '--yes'), { code: 0 });
  t.strictSame(await contentOf('quoted'), before);
});

t.test('an undo that would exceed max-size is refused, and one that fits is not', async (t) => {
  const setup = 'CREATE TABLE t (v); INSERT INTO t VALUES (zeroblob(200000))';
  const id = await mistaken('limited', setup, 'DELETE FROM t');
  const limit = (size) =>
    dqlited(['database', 'set', 'limited', 'max-size', size, '-s', site.daemon.address]);
  await limit('196kB');
  t.match(await undo('limited', id, '--yes'), {
    code: 1,
    err: /^dqlited: the database is full/m,
  });
  await limit('200kB');
  t.match(await undo('limited', id, '--yes'), { code: 0 });
});

t.test('history follows one row by its key', async (t) => {
  const period = await site.period(() =>
    sql(
      'keyed',
      // Statements that arrive together may share a commit.
      ...`CREATE TABLE users (id INTEGER PRIMARY KEY, name, plan); CREATE TABLE plain (v);
      CREATE TABLE codes (code TEXT PRIMARY KEY, v); CREATE TABLE mails (mail TEXT PRIMARY KEY COLLATE NOCASE, v);
      CREATE TABLE pairs (v, b, a, PRIMARY KEY (a, b)) WITHOUT ROWID; CREATE VIRTUAL TABLE search USING fts5 (body);
      INSERT INTO users VALUES (7, 'ann', 'free'), (9007199254740993, 'big', 0), (9007199254740992, 'bob', 0);
      UPDATE users SET plan = 'gold'; UPDATE users SET name = 'b' WHERE id > 7;
      ALTER TABLE users RENAME plan TO tier; CREATE INDEX by_name ON users (name);
      UPDATE users SET name = 'anne', tier = NULL WHERE id = 7; DROP TABLE users;
      CREATE TABLE users (id PRIMARY KEY, age); INSERT INTO users VALUES (7, 30); UPDATE users SET id = 8;
      INSERT INTO codes VALUES ('007', 1), ('7', 2), ('a,b', 3), ('A,B', 4), ('', 5);
      INSERT INTO mails VALUES ('Ann@x', 1), ('bob@x', 2); INSERT INTO plain VALUES ('p'), ('q');
      INSERT INTO pairs VALUES (1, x'0aff', 1.5), (2, 1.5, x'0aff'); INSERT INTO search VALUES ('tea');
      BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT;
      CREATE TABLE plain (w); INSERT INTO plain VALUES ('other'), ('owner')`
        .split(';')
        .map((one) => `${one.trim()};`),
    ),
  );
  const flags = (table, ...key) => ['--table', table, ...key.flatMap((word) => ['--key', word])];
  const history = (...more) => dqlited(['history', 'keyed', ...from, ...period, ...more]);
  const lines = async (table, ...key) =>
    (await history(...flags(table, ...key))).out.replace(/^\d+ {2}\S+Z {2}/gm, '');
  t.equal(
    await lines('Users', '7'),
    `insert users (id = 7): name = 'ann', plan = 'free'
update users (id = 7): plan = 'free' -> 'gold'
alter table users: ALTER TABLE "users" RENAME COLUMN "plan" TO tier
update users (id = 7): name = 'ann' -> 'anne', tier = 'gold' -> NULL
drop table users: CREATE TABLE users (id INTEGER PRIMARY KEY, name, tier)
delete users (id = 7): name = 'anne', tier = NULL
insert users (id = 7): age = 30
delete users (id = 7): age = 30
drop database
drop table users: CREATE TABLE users (id PRIMARY KEY, age)
create database
`,
  );
  for (const [[table, ...key], line] of [
    [['codes', '007'], "insert codes (code = '007'): v = 1"],
    [['codes', 'a,b'], "insert codes (code = 'a,b'): v = 3"],
    [['codes', ''], "insert codes (code = ''): v = 5"],
    [['mails', 'ann@X'], "insert mails (mail = 'Ann@x'): v = 1"],
    [['pairs', '1.50', "X'0AFF'"], "insert pairs (a = 1.5, b = x'0aff'): v = 1"],
    [['search', '1'], "insert search (rowid = 1): body = 'tea'"],
  ] as const)
    t.equal((await lines(table, ...key)).split('\ndrop database')[0], line);
  t.equal(
    await lines('plain', '2'),
    `insert plain (rowid = 2): v = 'q'
drop database
drop table plain: CREATE TABLE plain (v)
delete plain (rowid = 2): v = 'q'
create database
insert plain (rowid = 2): w = 'owner'\n`,
  );
  const big = flags('users', '9007199254740993');
  const [first, second] = await site.history('keyed', ...period, ...big);
  t.match(first, { time: /Z$/, change: { new: { name: 'big' } } });
  t.match(second.change, { old: { plan: 0 }, new: { plan: 'gold' } });
  t.equal(
    (await history(second.id, ...big)).out,
    "update users (id = 9007199254740993): plan = 0 -> 'gold'\n",
  );
  t.match(await history(...flags('pairs', '1.5')), { code: 2, err: /key of pairs is \(a, b\)/ });
  t.match(await history('--key', '1'), { code: 2, err: /needs exactly one --table/ });
  t.match(await history(...flags('code', '8')), { code: 2, err: /no table "code"/ });
});

t.test('a refusal names the columns that have changed since', async (t) => {
  const setup = `CREATE TABLE t (id INTEGER PRIMARY KEY, a, "it's", c, kept);
    INSERT INTO t (id) VALUES (1), (2), (3)`;
  const id = await mistaken('named', setup, `UPDATE t SET a = 1, "it's" = 1, c = 1`);
  await site.period(() =>
    sql(
      'named',
      `UPDATE t SET "it's" = 2, c = 2, kept = 2 WHERE id = 1; UPDATE t SET a = 2 WHERE id = 2;
      UPDATE t SET c = 2 WHERE id = 3; UPDATE t SET c = 1 WHERE id = 3`,
    ),
  );
  const { code, err } = await undo('named', id, '--yes');
  t.equal(code, 1);
  t.strictSame(err.replace(/commit \d+\)/, 'commit N)').match(/^conflict: .*/gm), [
    "conflict: t (id = 1): the row has changed since, in it's, c",
    'conflict: t (id = 2): the row has changed since, in a',
    'conflict: t (id = 3): the row has changed since, in c (commit N)',
  ]);
});

t.test('history lists, filters and shows commits', async (t) => {
  const id = await mistaken('listed', shop, 'DELETE FROM users WHERE id < 3');
  const [, end] = (await site.period(async () => {})).slice(2);
  const list = async (...more) =>
    (await dqlited(['history', 'listed', ...from, '--until', end, ...more])).out;
  t.match(
    await list('--since', '2h'),
    /create table users;.*\n\d+ +\S+Z +users: 2 deleted; posts: 2 deleted\n$/,
  );
  t.match(await list('--table', 'POSTS', '--min-rows', '3'), /^[^\n]*posts: 3 inserted\n$/);
  t.equal(await list('--min-rows', '100'), '');
  t.equal(
    await list(id, '--table', 'users'),
    "delete users (id = 1): name = 'ann', score = 0.1\ndelete users (id = 2): name = 'bob', score = 2\n",
  );
  t.match(await site.history('listed', id), {
    length: 4,
    0: { id, change: { old: { name: 'ann' } } },
  });
});

t.test('bad input gets an error that names the cause', async (t) => {
  const [{ id }] = await site.history('listed');
  const advice = { code: 2, err: /start every server with --backup-to/ };
  t.match(await dqlited(['history', 'listed']), advice);
  t.match(
    await dqlited(['undo', 'listed', id, '--yes', '--from', site.directory, ...site.servers]),
    advice,
  );
  t.match(await dqlited(['history', 'other', ...from]), { code: 2, err: /no database "other"/ });
  t.match(await undo('listed', id), { code: 2, err: /pass --yes/ });
  t.match(await undo('listed', '9..3', '--yes'), { code: 2, err: /FIRST\.\.LAST/ });
  t.match(await undo('listed', `${id}..99999`, '--yes'), { code: 2, err: /no commit 99999/ });
  t.match(await undo('clock', id, '--yes'), {
    code: 2,
    err: /no commit \d+ of the database "clock"/,
  });
  t.match(await undo('listed', `7-${id}`, '--yes'), { code: 2, err: /no timeline 7/ });
  t.match(await undo('listed', id, '--yes', '--table', 'x'), { code: 2, err: /nothing to undo/ });
});

t.test('at a terminal, it shows a summary and asks', async (t) => {
  const id = await mistaken('asked', shop, 'DELETE FROM users');
  const answer = async (typed) => {
    const input = Object.assign(Readable.from([`${typed}\n`]), { isTTY: true });
    const terminal = { in: input, out: new PassThrough(), err: new PassThrough(), environment: {} };
    const code = await run(['undo', 'asked', id, ...from, ...site.servers], terminal);
    return { code, err: bufferedText(terminal.err), posts: await sql('asked', posts) };
  };
  const summary = /users: restore 3 deleted rows.*Continue\?/s;
  t.match(await answer('n'), { code: 2, err: summary, posts: '0' });
  t.match(await answer('y'), { code: 0, posts: '3' });
  t.match(await undo('asked', id, '--yes'), { code: 1, err: /conflict with 6 rows/ }, 'not twice');
});

t.test('conflicts are listed, and skipping a row skips its children', async (t) => {
  const id = await mistaken('conflicts', shop, 'DELETE FROM users');
  await sql('conflicts', "INSERT INTO users VALUES (1, 'new', 0), (4, 'bob', 0)");
  const before = await contentOf('conflicts');
  const { code, err } = await undo('conflicts', id, '--yes');
  t.equal(code, 1);
  t.strictSame(err.match(/^conflict: .*/gm), [
    'conflict: users (id = 1): its id has been reused',
    'conflict: users (id = 2): a UNIQUE or CHECK constraint would fail',
    'conflict: posts (id = 1): its parent row in users was not restored',
    'conflict: posts (id = 2): its parent row in users is missing',
  ]);
  const script = (await undo('conflicts', id, '--sql', '--skip-conflicts')).out;
  t.equal(await contentOf('conflicts'), before);
  const copy = await site.dump('conflicts');
  t.equal(spawnSync('sqlite3', [copy], { input: script }).status, 0);
  t.match(await undo('conflicts', id, '--yes', '--skip-conflicts'), {
    code: 0,
    err: /except for 4/,
  });
  t.equal(await sql('conflicts', users, posts), '1new,3cy,4bob\n1');
  t.equal(contentOfFile(copy), await contentOf('conflicts'));
});

t.test(
  'the script is exact, and commits nothing if a shell carries on after an error',
  async (t) => {
    const values = `(1, -0.0), (2, 1/3.0), (3, CAST(x'ff001b0d' AS TEXT)), (4, randomblob(2500000))`;
    const setup = `${shop}; CREATE TABLE odd (id INTEGER PRIMARY KEY, v); INSERT INTO odd VALUES ${values}`;
    const id = await mistaken(
      'script',
      setup,
      'BEGIN; DELETE FROM users WHERE id = 1; UPDATE users SET score = 5; INSERT INTO log DEFAULT VALUES; DROP TABLE odd; COMMIT',
    );
    const { out: script } = await undo('script', id, '--sql');
    const shell = async (later, input = script) => {
      const copy = await site.dump('script');
      sqlite(copy, later);
      const before = contentOfFile(copy);
      const { status } = spawnSync('sqlite3', [copy], { input });
      return { status, isUnchanged: contentOfFile(copy) === before, copy };
    };
    const refused = { status: 1, isUnchanged: true };
    t.match(await shell('UPDATE users SET score = 5.0 WHERE id = 2'), refused);
    t.match(await shell('ALTER TABLE users DROP COLUMN score'), refused);
    t.match(
      await shell('CREATE TRIGGER later AFTER DELETE ON users BEGIN DELETE FROM log; END'),
      refused,
    );
    const starts = [
      'DELETE FROM main',
      'UPDATE OR IGNORE',
      'INSERT OR IGNORE',
      'DROP TRIGGER',
      'CREATE TRIGGER posted',
      'CREATE TABLE odd',
      'INSERT INTO temp.dqlited_dump',
      'INSERT INTO temp.dqlited_undo_changes',
    ];
    for (const start of starts) {
      t.match(
        await shell('SELECT 1', script.replace(`\n${start}`, `\nBROKEN ${start}`)),
        refused,
        start,
      );
    }
    const { copy, status } = await shell('SELECT 1');
    t.equal(status, 0);
    writeFileSync(join(site.directory, 'undo.sql'), script);
    await sql('script', `.read ${join(site.directory, 'undo.sql')}`);
    t.equal(await contentOf('script'), contentOfFile(copy));
    const odd =
      'SELECT atan2(v, -1) < 0 FROM odd WHERE id = 1 UNION ALL SELECT v = 1/3.0 FROM odd WHERE id = 2';
    t.equal(
      sqlite(copy, odd, users, 'SELECT hex(v) FROM odd WHERE id = 3'),
      '1\n1\n1ann,2bob,3cy\nFF001B0D\n',
    );
  },
);

t.test('a row with a declared key gets a new hidden rowid if its own is in use', async (t) => {
  const table = 'CREATE TABLE t (id TEXT PRIMARY KEY, v)';
  const rows = "INSERT INTO t VALUES ('a', 1), ('b', 2), ('c', 3)";
  const all = 'SELECT rowid, * FROM t';
  const update = await mistaken('keyed', `${table}; ${rows}`, "UPDATE t SET v = 0 WHERE id = 'a'");
  const id = await mistaken('keyed', 'SELECT 1', 'DELETE FROM t');
  await sql('keyed', "INSERT INTO t VALUES ('new', 0)");
  t.match(await undo('keyed', id, '--yes'), { code: 0 });
  t.equal(await sql('keyed', all), '1|new|0\n2|b|2\n3|c|3\n4|a|0');
  t.match(await undo('keyed', id, '--yes'), { err: /t \(id = 'a'\): its id has been reused/ });
  t.match(await undo('keyed', update, '--yes'), { code: 0 }, 'an earlier commit finds its row');
  t.equal(await sql('keyed', all), '1|new|0\n2|b|2\n3|c|3\n4|a|1');

  const indexed = `CREATE VIRTUAL TABLE s USING fts5 (v, content = 't')`;
  const logged =
    'CREATE TABLE log (r); CREATE TRIGGER l AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.OID); END';
  const setups = {
    indexed: `${table}; ${rows}; ${indexed}`,
    logged: `${table}; ${rows}; ${logged}`,
    nullKey: `${table}; INSERT INTO t VALUES (NULL, 1)`,
    keyless: `CREATE TABLE t (id, v); ${rows}`,
  };
  for (const [name, setup] of Object.entries(setups)) {
    const deletion = await mistaken(name, setup, 'DELETE FROM t');
    await sql(name, "INSERT INTO t VALUES ('new', 0)");
    const refusal = { code: 1, err: /rowid = 1\): its id has been reused/ };
    t.match(await undo(name, deletion, '--yes', '--no-strict'), refusal, name);
  }
});

t.test('history shows a full-text table with its own column names', async (t) => {
  const setup = "CREATE VIRTUAL TABLE s USING fts5 (title); INSERT INTO s VALUES ('a')";
  for (const [at, mistake] of ['DELETE FROM s', 'DROP TABLE s'].entries()) {
    const id = await mistaken(`text${at}`, setup, mistake);
    const { out } = await dqlited(['history', `text${at}`, id, ...from]);
    t.match(out, "delete s (rowid = 1): title = 'a'\n");
  }
});

t.test('the suggested restore names the commits that share its millisecond', async (t) => {
  await sql('burst', 'CREATE TABLE t (a)');
  const script = Array.from({ length: 50 }, (_, at) => `ALTER TABLE t ADD c${at}`).join(';');
  const burst = () => site.steps('burst', [script]);
  const commits = (await site.history('burst', ...(await site.period(burst)))).slice(-50);
  const shared = commits.findIndex(({ time }, at) => time === commits[at - 1]?.time);
  for (const at of [0, shared].filter((one) => one >= 0)) {
    const caveat =
      at === 0 ? '' : `, which also lacks ${commits[at - 1].id} of the same millisecond`;
    t.match(
      (await undo('burst', commits[at].id, '--yes')).err,
      `the earlier state${caveat}:\n`,
      `commit ${at}`,
    );
  }
});

t.test('the warning about a cascading drop names the commands', async (t) => {
  await sql('warned', shop, 'PRAGMA foreign_keys = ON', 'DROP TABLE users');
  const log = await (await fetch(`http://${site.daemon.address}/api/log`)).text();
  t.match(log, /`dqlited history warned`.*`dqlited undo warned ID`/);
});

t.test('a value that differs only in case, type or sign is a later write', async (t) => {
  const setup =
    'CREATE TABLE t (id INTEGER PRIMARY KEY, a COLLATE NOCASE); INSERT INTO t VALUES (1, 7), (2, 7), (3, 7)';
  const id = await mistaken('values', setup, "REPLACE INTO t VALUES (1, 'a'), (2, 1), (3, 0.0)");
  await sql('values', "DELETE FROM t; INSERT INTO t VALUES (1, 'A'), (2, 1.0), (3, -0.0)");
  t.match(await undo('values', id, '--yes'), { code: 1, err: /conflict with 3 rows/ });
});

t.test(
  'a dropped table comes back with its counter, and goes again unless it was used',
  async (t) => {
    const id = await mistaken(
      'dropped',
      shop,
      'PRAGMA foreign_keys = ON; BEGIN; DROP TABLE users; COMMIT',
    );
    const period = await site.period(() => undo('dropped', id, '--yes'));
    t.equal(
      await sql('dropped', "INSERT INTO users (name) VALUES ('di')", users, posts),
      '1ann,2bob,3cy,10di\n3',
    );
    const [again] = await site.history('dropped', ...period);
    const refusal = { code: 1, err: /holds later writes.*dqlited restore/s };
    t.match(await undo('dropped', again.id, '--yes', '--skip-conflicts'), refusal);
  },
);

t.test('the child rows that a migration lost come back without the migration', async (t) => {
  const migration = `BEGIN; CREATE TEMP TABLE kept AS SELECT id, name FROM users; DELETE FROM users; DROP TABLE users;
    CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT NOT NULL); INSERT INTO users SELECT * FROM kept; COMMIT`;
  const id = await mistaken('migrated', shop, migration);
  const { code, err } = await undo('migrated', id, '--yes');
  t.match({ code, err }, { code: 1, err: /it altered the table users/ });
  const { time } = (await site.history('migrated')).at(-1);
  t.match(
    err,
    `restore ${from.join(' ')} --at ${time} --database migrated --as migrated_before ${site.servers.join(' ')}\n`,
  );
  t.equal((await undo('migrated', id, '--yes', '--table', 'posts')).code, 0);
  t.equal(
    await sql('migrated', posts, 'SELECT * FROM users LIMIT 1', 'SELECT count(*) FROM log'),
    '3\n1|ann\n3',
  );
});

t.test('after ADD COLUMN, the result is that of the history without the mistake', async (t) => {
  const tables = {
    aliased: '(id INTEGER PRIMARY KEY, v)',
    keyed: '(id TEXT PRIMARY KEY, v)',
    clustered: '(v, id PRIMARY KEY) WITHOUT ROWID',
    typed: '(id INT PRIMARY KEY, v ANY) STRICT',
  };
  const columns = ['a TEXT DEFAULT 1', 'b REAL NOT NULL DEFAULT 2', 'g INT AS (v + 1)', 'c INT'];
  const forAll = (statements) => Object.keys(tables).map(statements).join(';');
  const setup = forAll(
    (name) => `CREATE TABLE ${name} ${tables[name]};
      INSERT INTO ${name} (id, v) VALUES (1, 1), (2, 2), (3, 3)`,
  );
  const mistake = forAll(
    (name) => `INSERT INTO ${name} (id, v) VALUES (4, 4); DELETE FROM ${name} WHERE v = 1;
      UPDATE ${name} SET v = 0 WHERE v = 2`,
  );
  const later = forAll(
    (name) => `${columns.map((column) => `ALTER TABLE ${name} ADD ${column}`).join(';')};
      UPDATE ${name} SET a = 'later' WHERE id = 2`,
  );
  const id = await mistaken('widened', setup, `BEGIN; ${mistake}; COMMIT`);
  await sql('widened', later, 'UPDATE aliased SET b = 5 WHERE id = 4');
  t.match(await undo('widened', id, '--yes'), {
    code: 1,
    err: /aliased \(id = 4\): the row has changed since, in b\n.*conflict with 1 row:/,
  });
  await sql('widened', 'UPDATE aliased SET b = 2 WHERE id = 4');
  t.match(await undo('widened', id, '--yes'), { code: 0, err: /the default for a, b, c\)/ });
  const native = join(site.directory, 'widened.db');
  sqlite(native, setup, later);
  const rows = forAll((name) => `SELECT *, typeof(a), typeof(b) FROM ${name} ORDER BY id`);
  t.equal(sqlite(await site.dump('widened'), rows), sqlite(native, rows));
});

t.test('--kind narrows a commit, with reserved ids and the change feed on', async (t) => {
  const id = await mistaken(
    'narrowed',
    shop,
    "BEGIN; DELETE FROM users WHERE id = 1; INSERT INTO users VALUES (4, 'di', 0); COMMIT",
  );
  for (const setting of [
    ['changes', 'on'],
    ['transactions', 'concurrent'],
    ['ids', 'reserved'],
  ]) {
    t.equal((await dqlited(['database', 'set', 'narrowed', ...setting, ...site.servers])).code, 0);
  }
  const database = await connect({ servers: [site.daemon.address], database: 'narrowed' });
  t.teardown(() => database.close());
  const feed = database.changes({ initial: 'rows' });
  await feed.next();
  t.equal((await undo('narrowed', id, '--yes', '--kind', 'delete')).code, 0);
  t.equal(await sql('narrowed', users), '1ann,2bob,3cy,4di');
  const { changes } = (await feed.next()).value;
  t.strictSame(
    changes.map(({ op, table }) => `${op} ${table}`),
    ['insert users', 'insert posts'],
  );
  await feed.return();
});

t.test(
  'the writes of an exactly-once client do not conflict through its bookkeeping',
  async (t) => {
    await sql('once', shop);
    const database = await connect(`dqlite://${site.daemon.address}/once?exactlyOnce=true`);
    t.teardown(() => database.close());
    const period = await site.period(() => database.exec('DELETE FROM posts'));
    await database.exec('UPDATE users SET score = 1');
    const [{ id }] = await site.history('once', ...period, '--table', 'posts');
    t.equal((await undo('once', id, '--yes')).code, 0);
    t.equal(await sql('once', posts, 'SELECT number FROM dqlited_outcomes'), '3\n2');
  },
);

t.test('an import that shrank the database is reversed, across a later import', async (t) => {
  await sql('imported', shop);
  const small = await site.dump('imported');
  await sql('imported', 'INSERT INTO log SELECT randomblob(3000) FROM generate_series(1, 300)');
  const before = await contentOf('imported');
  const replace = () =>
    dqlited(['import', 'imported', small, '--skip-check', '--yes', ...site.servers]);
  const [{ id, tables }] = await site.history('imported', ...(await site.period(replace)));
  t.strictSame(tables, { log: { inserted: 0, updated: 0, deleted: 300 } });
  await replace();
  t.equal((await undo('imported', id, '--yes')).code, 0);
  t.equal(await contentOf('imported'), before);
});

t.test('what cannot be reversed exactly is refused by name', async (t) => {
  const docs = `CREATE TABLE docs (id INTEGER PRIMARY KEY, body); INSERT INTO docs VALUES (1, 'a'), (2, 'b'), (3, 'c')`;
  const cases = [
    [docs, 'ALTER TABLE docs DROP COLUMN body', '', /it altered the table docs/],
    [
      docs,
      'DELETE FROM docs',
      'ALTER TABLE docs RENAME body TO c',
      /table docs has been altered or dropped since/,
    ],
    [docs, 'DROP TABLE docs', 'CREATE TABLE DOCS (a)', /the name docs is in use again/],
    [docs, 'CREATE TABLE t (a)', 'CREATE INDEX i ON t (a)', /the later index i refers to t/],
    [docs, 'BEGIN; DELETE FROM docs; PRAGMA user_version = 2; COMMIT', '', /PRAGMA user_version/],
    [
      `${docs}; CREATE UNIQUE INDEX u ON docs (body)`,
      'DROP INDEX u',
      "UPDATE docs SET body = 'a'",
      /UNIQUE constraint failed: docs.body/,
    ],
    [
      "CREATE VIRTUAL TABLE s USING fts5 (a, content = '')",
      "INSERT INTO s VALUES ('a')",
      '',
      /s, a contentless/,
    ],
    [
      'CREATE VIRTUAL TABLE r USING rtree (id, a, b)',
      'INSERT INTO r VALUES (1, 2, 3)',
      '',
      /r, a virtual table other/,
    ],
  ];
  for (const [at, [setup, mistake, later, reason]] of cases.entries()) {
    const name = `refused${at}`;
    const id = await mistaken(name, setup, mistake);
    await sql(name, later || 'SELECT 1');
    const before = await contentOf(name);
    t.match(await undo(name, id, '--yes'), { code: 1, err: reason }, mistake);
    t.equal(await contentOf(name), before);
  }
});

t.test('names and values with control characters stay text', async (t) => {
  const name = '"a\u001b[2J\n.quit ""\'b"';
  const setup = `CREATE TABLE ${name} (${name} PRIMARY KEY, rowid); INSERT INTO ${name} VALUES (char(27), 1), ('b', 2)`;
  const id = await mistaken('names', setup, `DELETE FROM ${name}`);
  await sql('names', `INSERT INTO ${name} (_rowid_, ${name}) VALUES (9, char(27))`);
  const outputs = [
    await dqlited(['history', 'names', ...from]),
    await dqlited(['history', 'names', id, ...from]),
    await undo('names', id, '--yes', '--skip-conflicts'),
  ];
  for (const { code, err, out } of outputs) {
    t.equal(code, 0);
    t.match(out + err, '\\u001b[2J\\n');
    t.notOk((out + err).includes('\u001b'));
  }
  t.equal(await sql('names', `SELECT _rowid_, rowid FROM ${name} ORDER BY 1`), '2|2\n9|');
});

t.test('a lost COMMIT, or its lost response, neither fails the undo nor repeats it', async (t) => {
  const proxy = await FaultyProxy.before(t, [site.daemon.address]);
  for (const kind of ['cuts', 'losesAnswer']) {
    const id = await mistaken(kind, shop, 'DELETE FROM posts WHERE id = 1');
    // The row is deleted again, so only the undo's own witness can tell that it was restored.
    const action = () => kind === 'losesAnswer' && sql(kind, 'DELETE FROM posts WHERE id = 1');
    proxy.arm({
      atText: 'schema_version =',
      action: () => proxy.arm({ atText: 'COMMIT', [kind]: true, action }),
    });
    const result = await dqlited([
      'undo',
      kind,
      id,
      ...from,
      '--servers',
      proxy.addresses[0],
      '--yes',
    ]);
    t.match(result, { code: 0 });
    t.ok(proxy.arm(undefined), 'the fault has happened');
    t.equal(await sql(kind, posts), kind === 'cuts' ? '3' : '2');
  }
});

t.test('another writer does not make a large undo fail', async (t) => {
  const busy = await siteFor(t, ['--busy-timeout', '0']);
  await busy.sql('app', shop, 'UPDATE posts SET text = randomblob(300000)');
  const period = await busy.period(() => busy.sql('app', 'DELETE FROM posts'));
  const { id } = (await busy.history('app', ...period)).at(-1);
  const proxy = await FaultyProxy.before(t, [busy.daemon.address]);
  proxy.arm({
    atText: 'CREATE TABLE temp.dqlited_undo_findings',
    action: () => busy.steps('app', ['UPDATE users SET score = 7']),
  });
  const flags = [...busy.from, '--servers', proxy.addresses[0], '--yes'];
  t.match(await dqlited(['undo', 'app', id, ...flags]), { code: 0, err: /undid/ });
  t.ok(proxy.arm(undefined), 'the other client has tried to write');
});

t.test('the commands, and the restore that they suggest, work with S3 and TLS', async (t) => {
  const { endpoint } = await MockBucket.start(t);
  const authority = await TestAuthority.create(await temporaryDirectory(t));
  // biome-ignore lint/style/noProcessEnv: the server and the restore find the credentials there
  Object.assign(process.env, mockEnvironment);
  const store = ['s3://bucket/path', '--backup-endpoint', endpoint];
  const certificate = await authority.issue('server', true);
  const { address } = await daemonFor(t, ['--backup-to', ...store, ...certificate.flags]);
  const servers = ['--servers', address, ...(await authority.issue('ops', false)).flags];
  const command = (...args) => dqlited(args, mockEnvironment);
  const query = async (database, text) =>
    (await command('sql', ...servers, database, '.mode list', '.headers off', text)).out.trim();
  const idOf = async (change) => {
    let id = '';
    await until(
      async () => {
        const { out } = await command('history', 'app', '--from', ...store);
        id = out.match(new RegExp(`^\\d+(?= .*${change})`, 'm'))?.[0];
        return id !== undefined;
      },
      () => `the archive has "${change}"`,
    );
    return id;
  };
  const undoing = async (change) =>
    command('undo', 'app', await idOf(change), '--yes', '--from', ...store, ...servers);

  await query('app', `${shop}; DELETE FROM users`);
  t.match(await undoing('users: 3 deleted'), { code: 0 });
  await query('app', 'ALTER TABLE users DROP COLUMN score');
  const [, suggested] = (await undoing('alter table users')).err.match(/dqlited (restore .*)/);
  await promisify(execFile)(program, suggested.split(' '));
  t.equal(await query('app_before', 'SELECT sum(score) FROM users'), '5.1');
});
