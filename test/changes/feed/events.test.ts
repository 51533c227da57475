// Plan: long

import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { errorLines, program, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { lastingPort } from '../../support/server-process.ts';
import { Subscriber, sql, switchFeed } from './subscriber.ts';

t.setTimeout(600_000);

const port = await lastingPort();
const address = `127.0.0.1:${port}`;
const directory = join(await temporaryDirectory(t), 'data');
const server = await startDaemon({ directory, port, flags: ['--changes-max-size', '64MiB'] });
t.teardown(() => server.kill());

let databases = 0;

/** Creates a database with its change feed enabled. */
async function prepared(t: Test, setup: string) {
  const name = `db${++databases}`;
  await sql(address, name, `CREATE TABLE marker (a); ${setup}`);
  await switchFeed(address, name);
  const follow = async (query = ''): Promise<Subscriber> => {
    const feed = await Subscriber.open(
      address,
      `${name}/changes?${query.replace('tables=', '$&marker,')}`,
    );
    t.teardown(() => feed.close());
    return feed.until('"cursor"');
  };
  /**
   * Runs each SQL text as its own transaction, and then inserts a marker row. Every feed subscriber
   * receives that row, and so can tell when it has seen everything.
   */
  const commit = async (...texts: string[]): Promise<void> => {
    for (const text of [...texts, "INSERT INTO marker VALUES ('the end')"])
      await sql(address, name, text);
  };
  return { name, follow, commit };
}

async function changesOf(feed: Subscriber) {
  return (await feed.until('the end')).changes.filter(({ table }) => table !== 'marker');
}

async function briefly(feed: Subscriber): Promise<string> {
  return (await changesOf(feed)).map(({ name, op, table }) => `${op} ${name ?? table}`).join(', ');
}

t.test(
  'format=typed tells a blob from a text, and keeps all bytes and the sign of zero',
  async (t) => {
    const { follow, commit } = await prepared(t, 'CREATE TABLE t (base64)');
    const [plain, typed] = [await follow(), await follow('format=typed')];
    const values = [
      "'AP8='",
      "x'00ff'",
      "CAST(x'4dfc' AS TEXT)",
      "CAST(x'4df6' AS TEXT)",
      "'M' || char(65533)",
      '0.0',
      '-0.0',
      '0',
    ];
    await commit(...values.map((value) => `REPLACE INTO t (rowid, base64) VALUES (1, ${value})`));
    const written = async (feed: Subscriber) =>
      (await feed.until('the end')).texts.flatMap(
        (text) => /"new":\{"base64":(.*)\}\}\]\}$/.exec(text)?.[1] ?? [],
      );
    const numbers = ['0.0', '-0.0', '0'];
    t.strictSame(await written(typed), [
      '"AP8="',
      '{"base64":"AP8="}',
      '{"textBase64":"Tfw="}',
      '{"textBase64":"TfY="}',
      '"M\ufffd"',
      ...numbers,
    ]);
    t.strictSame(await written(plain), [
      '"AP8="',
      '"AP8="',
      '"M\ufffd"',
      '"M\ufffd"',
      '"M\ufffd"',
      ...numbers,
    ]);
  },
);

t.test('no line has a character at which a reader would split it', async (t) => {
  const breaks = '\u2028\u2029\u0085\v\f\r\u001c';
  const { name, follow, commit } = await prepared(t, '');
  const feeds = [
    await follow(),
    await follow('format=typed'),
    await follow(`tables=${encodeURIComponent(breaks)}`),
  ];
  await commit(
    `CREATE TABLE "${breaks}" ("${breaks}"); INSERT INTO "${breaks}" VALUES ('${breaks}')`,
  );
  for (const feed of feeds)
    t.match(await changesOf(feed), [{ name: breaks }, { new: { [breaks]: breaks } }]);
  for (const format of ['json', 'arrays', 'typed']) {
    const query = new URLSearchParams({ format, sql: `SELECT * FROM "${breaks}"` });
    const live = await Subscriber.open(address, `${name}/live?${query}`);
    feeds.push(await live.until('"rows"'));
    live.close();
  }
  for (const { texts } of feeds) t.notMatch(texts.join(), new RegExp(`[${breaks}]`));
});

t.test('a table that a migration renames into the filter comes with its rows', async (t) => {
  const { follow, commit } = await prepared(
    t,
    "CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO users VALUES (1, 'a'), (2, 'b')",
  );
  const [all, entered, left] = [
    await follow(),
    await follow('tables=users'),
    await follow('tables=fresh'),
  ];
  await commit(
    'CREATE TABLE fresh (id INTEGER PRIMARY KEY, name TEXT NOT NULL)',
    'INSERT INTO fresh SELECT * FROM users',
    'DROP TABLE users',
    'ALTER TABLE fresh RENAME TO users',
  );
  t.equal(await briefly(all), 'create fresh, insert fresh, insert fresh, drop users, alter users');
  t.equal(await briefly(entered), 'drop users, create users, insert users, insert users');
  t.equal(await briefly(left), 'create fresh, insert fresh, insert fresh, drop fresh');
});

t.test(
  'if the renamed table is too large to store again, only the readers that need its rows start over',
  async (t) => {
    const { follow, commit } = await prepared(
      t,
      'CREATE TABLE big (v); INSERT INTO big SELECT zeroblob(100000) FROM generate_series(1, 90)',
    );
    const [all, entered] = [await follow(), await follow('tables=huge')];
    const { cursor } = entered;
    await commit('ALTER TABLE big RENAME TO huge');
    t.equal(await briefly(all), 'alter huge');
    await entered.until('CURSOR_GONE');
    t.equal(entered.cursor?.split('-')[2], cursor.split('-')[2], 'no cursor leads past the commit');
  },
);

t.test('a renamed parent alters its children, unless the reader lacks the parent', async (t) => {
  const { follow, commit } = await prepared(
    t,
    'CREATE TABLE a (id PRIMARY KEY); CREATE TABLE child (p REFERENCES a); INSERT INTO child VALUES (NULL)',
  );
  const [all, child] = [await follow(), await follow('tables=child')];
  await commit('ALTER TABLE a RENAME TO b');
  t.strictSame(
    (await changesOf(all)).map(({ statements }) => statements),
    [['ALTER TABLE "a" RENAME TO "b"'], []],
  );
  t.equal(await briefly(child), 'drop child, create child, insert child');
});

t.test('what only looks like an alteration is a drop and a create', async (t) => {
  const replacements = {
    dogs: 'DROP TABLE cats; CREATE TABLE "dogs" (id INTEGER PRIMARY KEY, name); INSERT INTO dogs VALUES (1, \'Max\')',
    'a constraint':
      "DROP TABLE cats; CREATE TABLE cats (id INTEGER PRIMARY KEY, name NOT NULL); INSERT INTO cats VALUES (1, 'Max')",
    'a column': 'ALTER TABLE cats DROP COLUMN name; ALTER TABLE cats ADD COLUMN age',
  };
  for (const [what, text] of Object.entries(replacements)) {
    const { follow, commit } = await prepared(
      t,
      "CREATE TABLE cats (id INTEGER PRIMARY KEY, name); INSERT INTO cats VALUES (1, 'Max')",
    );
    const feed = await follow();
    await commit(`BEGIN; ${text}; COMMIT`);
    t.strictSame(
      (await changesOf(feed)).map(({ op }) => op),
      ['drop', 'create', 'insert'],
      what,
    );
  }
});

t.test(
  'a virtual table comes before its shadow tables, whose statements do not fail',
  async (t) => {
    const { name, follow } = await prepared(
      t,
      "CREATE VIRTUAL TABLE notes USING fts5(body); INSERT INTO notes VALUES ('hello')",
    );
    await sql(address, name, 'VACUUM');
    const { changes } = await follow('initial=all&tables=notes');
    const [first, ...shadows] = changes.filter(
      ({ op, table }) => op === 'create' && table !== 'marker',
    );
    t.equal(first.name, 'notes');
    t.equal(shadows.length, 5);
    for (const shadow of shadows)
      t.match(shadow, { shadowOf: 'notes', sql: /^CREATE TABLE IF NOT EXISTS / });
    t.ok(changes.some((change) => change.new?.c0 === 'hello'));
  },
);

t.test('one delete is one change, also where SQLite ignores the DESC of a key', async (t) => {
  const { follow, commit } = await prepared(
    t,
    'CREATE TABLE t (k TEXT UNIQUE, PRIMARY KEY (k DESC)) WITHOUT ROWID; INSERT INTO t SELECT value FROM generate_series(1, 1000)',
  );
  const feed = await follow();
  await commit("DELETE FROM t WHERE k = '2'");
  t.equal(await briefly(feed), 'delete t');
});

t.test('a key that moves to another rowid is deleted before it is inserted', async (t) => {
  const { follow, commit } = await prepared(
    t,
    "CREATE TABLE t (k TEXT PRIMARY KEY); INSERT INTO t VALUES ('m'), ('n')",
  );
  const feed = await follow();
  await commit(
    "BEGIN; INSERT INTO t VALUES ('z'), ('a'); UPDATE t SET rowid = 0 WHERE k = 'n'; COMMIT",
  );
  t.strictSame(
    (await changesOf(feed)).map(({ key, op }) => `${op} ${key.k}`),
    ['delete n', 'insert n', 'insert z', 'insert a'],
  );
});

t.test("the client's bookkeeping table is hidden unless it is named", async (t) => {
  const { name, follow, commit } = await prepared(t, 'CREATE TABLE t (a)');
  const [all, named] = [await follow(), await follow('tables=dqlited_outcomes')];
  const client = await connect({ servers: [address], database: name, exactlyOnce: true });
  t.teardown(() => client.close());
  await client.exec('INSERT INTO t VALUES (1)');
  await commit();
  t.equal(await briefly(all), 'insert t');
  t.match(await briefly(named), 'insert dqlited_outcomes');
});

t.test('the first line warns about each name that matches nothing', async (t) => {
  const { name, follow } = await prepared(t, 'CREATE TABLE users (a); CREATE TABLE "a,b" (a)');
  const { lines } = await follow('tables=USERS,usres&tables=a,b');
  t.strictSame(lines[0].warnings, ['"tables" names usres, but there is no such table or view']);
  const client = await connect({ servers: [address], database: name });
  t.teardown(() => client.close());
  const warnings: string[] = [];
  await client
    .changes({ tables: ['usres'], heartbeats: true, onWarning: (text) => warnings.push(text) })
    .next();
  t.strictSame(warnings, lines[0].warnings);
});

t.test('dqlited watch prints a commit that is too large for its memory', async (t) => {
  const { name } = await prepared(
    t,
    'CREATE TABLE t (n, b); INSERT INTO t SELECT value, zeroblob(900) FROM generate_series(1, 3000)',
  );
  const args = ['watch', '-s', address, name, '--initial', 'rows', '--format', 'typed'];
  const child = spawn(...outside(program, args));
  t.teardown(() => child.kill());
  const rows = [];
  for await (const line of createInterface({ input: child.stdout })) {
    const { changes, cursor } = JSON.parse(line);
    rows.push(...changes.map((change) => change.new));
    if (cursor !== undefined) break;
  }
  t.equal(rows.length, 3000);
  const base64 = Buffer.alloc(900).toString('base64');
  t.ok(rows.every(({ b, n }, at) => n === at + 1 && b.base64 === base64));
});

t.test('the client hands over a large commit in parts, with typed values', async (t) => {
  const { name } = await prepared(
    t,
    "CREATE TABLE t (b, raw); INSERT INTO t SELECT zeroblob(900), CAST(x'ff' AS TEXT) FROM generate_series(1, 1000)",
  );
  const client = await connect({ servers: [address], database: name });
  t.teardown(() => client.close());
  const parts = [];
  for await (const part of client.changesInParts({ initial: 'rows', format: 'typed' })) {
    parts.push(part);
    if (part.cursor !== undefined) break;
  }
  t.strictSame(
    parts.map(({ isFirst }) => isFirst),
    [true, false, false, false, false],
  );
  t.equal(parts.flatMap(({ changes }) => changes).length, 1000);
  t.strictSame(parts[0].changes[0].new, {
    b: Buffer.alloc(900),
    raw: { textBytes: Buffer.from([0xff]) },
  });
  t.strictSame(errorLines(server), []);
});
