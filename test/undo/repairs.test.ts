// Plan: long

import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { blocksOf } from '../suites/docs/page.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon } from '../support/daemon.ts';
import { contentOfFile, sqlite } from '../support/native-sqlite.ts';
import { lastingPort } from '../support/ports.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const site = await siteFor(t);
const { commits, from, servers, sql, undo } = site;

const users = `CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, email TEXT);
  INSERT INTO users VALUES (1, 'ann', 'a@x'), (2, 'bob', 'b@x')`;

/** Splits a command line, without its first word. */
const argumentsOf = (line) =>
  line
    .match(/"[^"]*"|\S+/g)
    .slice(1)
    .map((word) => word.replaceAll('"', ''));

t.test('the manual repairs a dropped column, and a rebuild that lost values', async (t) => {
  const [block] = blocksOf('docs/operations/undo.md', 'Repair a table from a copy');
  const mistakes = {
    dropped: 'ALTER TABLE users DROP COLUMN email',
    rebuilt: `CREATE TABLE new (id INTEGER PRIMARY KEY, name TEXT NOT NULL, email TEXT);
      INSERT INTO new (id, name) SELECT id, name FROM users; DROP TABLE users; ALTER TABLE new RENAME TO users`,
  };
  for (const [name, mistake] of Object.entries(mistakes)) {
    await sql(name, users);
    const made = await commits(name, mistake);
    const [{ id }] = made;
    await sql(
      name,
      "UPDATE users SET name = 'rob' WHERE id = 2; INSERT INTO users (name) VALUES ('cy')",
    );
    t.match(await undo(name, `${id}..${made.at(-1).id}`, '--yes'), {
      code: 1,
      err: `dqlited undo ${name} ${id} --table users --copy-to users_before ${[...from, ...servers].join(' ')} --yes\n`,
    });
    for (const line of block.trim().split('\n')) {
      if (name === 'rebuilt' && line.includes('ALTER TABLE')) continue;
      const typed = line
        .replace(' app ', ` ${name} `)
        .replace('48213', `${id} --yes`)
        .replace('/mnt/backup', from[1]);
      t.match(await dqlited([...argumentsOf(typed), ...servers]), { code: 0 }, line);
    }
    t.equal(await sql(name, 'SELECT * FROM users'), '1|ann|a@x\n2|rob|b@x\n3|cy|');
  }
});

t.test('a copy has the exact values of any kind of table, and changes nothing else', async (t) => {
  const tables = {
    strict:
      "CREATE TABLE strict (k TEXT PRIMARY KEY, v ANY) STRICT, WITHOUT ROWID; INSERT INTO strict VALUES ('1', '01'), ('2', 1.0)",
    keyless:
      "CREATE TABLE keyless (a DECIMAL(5, 2), b AS (a + 1) STORED); INSERT INTO keyless (rowid, a) VALUES (7, 0.1), (-3, x'00'); ALTER TABLE keyless ADD c DEFAULT 5",
    text: "CREATE VIRTUAL TABLE text USING fts5 (title, body); INSERT INTO text (rowid, title) VALUES (4, 'a')",
    boxes:
      "CREATE VIRTUAL TABLE boxes USING rtree (id, x, y, +note); INSERT INTO boxes SELECT value, value / 3.0, value, 'n' || value FROM generate_series(1, 200)",
    virtual: `CREATE TABLE virtual (c TEXT AS ("b" + 1), a COLLATE NOCASE, b AS (a = 'X')); INSERT INTO virtual (rowid, a) VALUES (5, 'x')`,
    empty: 'CREATE TABLE empty (a)',
  };
  await sql('kinds', ...Object.values(tables));
  const before = await site.dump('kinds');
  const names = Object.keys(tables);
  const [{ id }] = await commits(
    'kinds',
    `BEGIN; ${names.map((name) => `DROP TABLE ${name};`).join('')} ${users}; COMMIT`,
  );
  const scripted = await site.dump('kinds');
  const content = contentOfFile(scripted);
  for (const name of names) {
    const flags = ['--table', name, '--copy-to', name];
    spawnSync('sqlite3', [scripted], { input: (await undo('kinds', id, '--sql', ...flags)).out });
    t.match(await undo('kinds', id, '--yes', ...flags), { code: 0, err: /copied \d+ row/ });
  }
  const after = await site.dump('kinds');
  const queries = [
    '.mode quote',
    '.headers on',
    ...names.map(
      (name) => `SELECT ${name === 'strict' ? 0 : 'rowid'} AS r, * FROM ${name} ORDER BY 1, 2`,
    ),
  ];
  for (const file of [after, scripted])
    t.equal(sqlite(file, ...queries), sqlite(before, ...queries));
  sqlite(after, ...names.map((name) => `DROP TABLE ${name}`));
  t.equal(contentOfFile(after), content);

  for (const [flags, err] of [
    ['--copy-to x', /exactly one --table/],
    ['--copy-to x --table users', /no table "users" before commit/],
    ['--copy-to USERS --table text', /"USERS" already exists/],
    ['--copy-to x --table text --kind delete', /cannot be used with/],
    ['--table users --table usres', /no table "usres"/],
  ]) {
    t.match(await undo('kinds', id, '--yes', ...flags.split(' ')), { code: 2, err }, flags);
  }
  t.match(await dqlited(['history', 'kinds', id, ...from, '--table', 'usres']), {
    code: 2,
    err: /no table "usres"/,
  });
});

t.test("a copy needs none of the application's functions or collations", async (t) => {
  const file = join(site.directory, 'own.db');
  const load = async () =>
    t.match(await dqlited(['import', 'own', file, '--skip-check', '--yes', ...servers]), {
      code: 0,
    });
  // Only the sqlite3 shell has `uint` and `sha3`.
  sqlite(
    file,
    "CREATE TABLE t (k TEXT COLLATE uint PRIMARY KEY, v CHECK (sha3(v) NOT NULL), h AS (sha3(v)), d AS (2 * v), e AS (k < 'a10')); INSERT INTO t VALUES ('a10', 1), ('a9', 2)",
  );
  await load();
  sqlite(file, 'DELETE FROM t');
  const [{ id }] = await site.history('own', ...(await site.period(load)));
  const [suggested] = (await undo('own', id, '--yes')).err.match(/dqlited undo .*/);
  t.match(await dqlited(argumentsOf(suggested)), { code: 0, err: /the copy lacks h, e\n/ });
  t.equal(await sql('own', 'SELECT * FROM t_before'), 'a10|1|2\na9|2|4');
});

t.test('a copy does without a virtual column that fails for an old row', async (t) => {
  await sql(
    'json',
    "CREATE TABLE t (a); INSERT INTO t VALUES ('{'); ALTER TABLE t ADD b AS (a ->> 'b')",
  );
  const [{ id }] = await commits('json', 'DROP TABLE t');
  t.match(await undo('json', id, '--yes', '--table', 't', '--copy-to', 'u'), {
    code: 0,
    err: /lacks b\n/,
  });
  t.equal(await sql('json', 'SELECT * FROM u'), '{');
});

t.test('an archive serves its own cluster and those restored from it, but no other', async (t) => {
  const mistake = "UPDATE users SET name = ''";
  await sql('app', users);
  const [{ id }] = await commits('app', mistake);
  const undoOn = ({ address }, ...more) =>
    dqlited(['undo', 'app', id, ...from, '--servers', address, '--yes', ...more]);
  const other = await daemonFor(t);
  await dqlited(['sql', '--servers', other.address, 'app', users, mistake]);
  for (const flags of [[], ['--skip-conflicts'], ['--table', 'users', '--copy-to', 'x']]) {
    t.match(await undoOn(other, ...flags), { code: 2, err: /belongs to another cluster/ });
  }

  await t.test('a restored cluster needs --across-drop', async (t) => {
    const [directory, port] = [join(site.directory, 'restored'), await lastingPort()];
    t.match(await dqlited(['restore', ...from, directory, '--address', `127.0.0.1:${port}`]), {
      code: 0,
    });
    const restored = await startDaemon({ directory, port, id: 'generated' });
    t.match(await undoOn(restored, '--no-strict'), {
      code: 2,
      err: /because it belongs to another cluster.*--across-drop/,
    });
    t.match(await undoOn(restored, '--across-drop'), {
      code: 1,
      err: /because the archive lacks.*--no-strict/s,
    });
    t.match(await undoOn(restored, '--across-drop', '--no-strict'), {
      code: 0,
      err: /compared by value only.*\nundid/,
    });
    await dqlited(['sql', '--servers', restored.address, 'app', mistake]);
    await restored.kill();

    // Releases before 0.6.0 gave a restored cluster a random name.
    await writeFile(
      join(directory, 'founding.json'),
      '{"cluster":"5c1f0e97a3b2d841","founders":[]}',
    );
    const older = await startDaemon({ directory, port, id: 'generated' });
    t.match(await undoOn(older, '--across-drop'), {
      code: 1,
      err: /because the archive belongs to another.*--no-strict/s,
    });
    t.match(await undoOn(older, '--across-drop', '--no-strict'), {
      code: 0,
      err: /check that they were restored from it\n.*undid/s,
    });
    await older.kill();
  });
});
