// Plan: long

import { spawnSync } from 'node:child_process';
import t from 'tap';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const site = await siteFor(t);
const siteWithoutNotes = await siteFor(t, ['--engine', 'wa-sqlite']);

const parents = `CREATE TABLE p (id INTEGER PRIMARY KEY, name, v);
  INSERT INTO p VALUES (1, 'Ann', 0), (2, 'Bob', 0), (3, 'Cy', 0)`;
const replace = "REPLACE INTO p (id, name, v) VALUES (1, 'Zed', 0)";
const adopt = 'INSERT INTO c VALUES (9, 1, 0)';

t.test('a script refuses children that are newer than itself under a reused id', async (t) => {
  const shapes = [
    ['(id INTEGER PRIMARY KEY, p REFERENCES p, v)', 'off'],
    ['(id, p TEXT REFERENCES p, v)', 'on'],
    ['(id REAL, p REFERENCES p, v, PRIMARY KEY (p, id)) WITHOUT ROWID', 'off', '--skip-conflicts'],
  ];
  const writes = [
    [adopt, 'Zed'],
    ['UPDATE c SET p = 3 - p', 'Zed'],
    ['UPDATE c SET v = 1; INSERT INTO c VALUES (9, 2, 0)', 'Ann'],
    ['DELETE FROM c', 'Ann'],
  ];
  const query = 'SELECT name FROM p WHERE id = 1';
  for (const [at, [shape, mode, ...flags]] of shapes.entries()) {
    const name = `app${at}`;
    await site.sql(
      name,
      parents,
      `CREATE TABLE c ${shape}; INSERT INTO c VALUES (7, 1, 0), (8, 2, 0)`,
    );
    await dqlited(['database', 'set', name, 'foreign-keys', mode, ...site.servers]);
    const [{ id }] = await site.commits(name, replace);
    const { out: input } = await site.undo(name, id, '--sql', ...flags);
    for (const [write, expected] of writes) {
      const copy = await site.dump(name);
      sqlite(copy, write);
      const { status } = spawnSync('sqlite3', [copy], { input });
      t.strictSame(
        [status, sqlite(copy, query).trim()],
        [Number(expected === 'Zed'), expected],
        write,
      );
    }
    await t.rejects(site.sql(name, adopt, `\n${input}`), /nothing was changed/);
    await site.sql(name, 'DELETE FROM c WHERE id = 9', `\n${input}`);
    t.equal(await site.sql(name, query), 'Ann');
  }
});

t.test('a script restores no child to a parent that is newer than itself', async (t) => {
  await site.sql(
    'app',
    parents,
    'ALTER TABLE p ADD r REAL DEFAULT 2; ALTER TABLE p ADD g AS (id + 1); ALTER TABLE p ADD n',
    'CREATE TABLE c (id INTEGER PRIMARY KEY, p REFERENCES p, v)',
    adopt,
  );
  const [{ id }] = await site.commits('app', 'DELETE FROM c');
  t.match(await site.undo('app', id, '--sql', '--no-strict'), {
    code: 0,
    err: /warning: the script cannot notice/,
  });
  const { out: input } = await site.undo('app', id, '--sql');
  for (const [write, error, count] of [
    [replace, /parent row may have been replaced/, 0],
    ["UPDATE p SET v = 1 WHERE id = 3; REPLACE INTO p (id, name, v) VALUES (2, 'Zed', 0)", /^$/, 1],
    ['CREATE TABLE d (c REFERENCES cc)', /^$/, 1],
    ['CREATE TABLE d (a References\n"C")', /schema has changed/, 0],
  ]) {
    const copy = await site.dump('app');
    sqlite(copy, write);
    t.match(String(spawnSync('sqlite3', [copy], { input }).stderr), error, write);
    t.equal(Number(sqlite(copy, 'SELECT count(*) FROM c')), count);
  }
});

t.test('without reuse notes, an undo refuses if a child may go to another parent', async (t) => {
  const site = siteWithoutNotes;
  const setup = `${parents};
    CREATE TABLE c (id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, v);
    INSERT INTO c VALUES (7, 1, 0), (8, 2, 0)`;
  const query = `SELECT (SELECT group_concat(name || v) FROM p) || ' ' ||
    ifnull(group_concat(c.id || name ORDER BY c.id), '') FROM c JOIN p ON p.id = c.p`;
  // Each case has the mistake, the later write, the result under --no-strict, and any flags.
  const cases = [
    [replace, adopt, 'Ann0,Bob0,Cy0 7Ann,8Bob,9Ann'],
    [replace, 'SELECT 1', 'Zed0,Bob0,Cy0 7Zed,8Bob', '--table', 'c'],
    ['DELETE FROM c', replace, 'Zed0,Bob0,Cy0 7Zed,8Bob'],
    ["UPDATE p SET name = 'oops' WHERE id = 1", adopt, 'Ann0,Bob0,Cy0 7Ann,8Bob,9Ann'],
    ['DELETE FROM c', 'UPDATE p SET v = id', 'Ann1,Bob2,Cy3 7Ann,8Bob'],
  ];
  for (const [at, [mistake, later, expected, ...flags]] of cases.entries()) {
    const name = `app${at}`;
    await site.sql(name, setup);
    const [{ id }] = await site.commits(name, `BEGIN; ${mistake}; COMMIT`, later);
    const live = await site.sql(name, query);
    for (const how of [['--yes'], ['--sql'], ['--yes', '--strict', '--skip-conflicts']]) {
      const { code, err, out } = await site.undo(name, id, ...how, ...flags);
      t.strictSame([code, out, await site.sql(name, query)], [1, '', live], `${mistake} ${how}`);
      t.match(err, /because the archive cannot tell.*--no-strict.*--table \w --copy-to/s);
    }
    t.match(await site.undo(name, id, '--yes', '--no-strict', ...flags), {
      code: 0,
      err: /warning: .*cannot tell.*the children of p \(id = 1\)/,
    });
    t.equal(await site.sql(name, query), expected);
  }

  await site.sql('alone', setup);
  const [{ id }] = await site.commits('alone', replace);
  t.match(await site.undo('alone', id, '--yes'), { code: 0 }, 'no later write, no doubt');
  t.equal(await site.sql('alone', query), 'Ann0,Bob0,Cy0 7Ann,8Bob');
});

t.test('a write that cannot be told from a replacement counts up to the last moment', async (t) => {
  const site = siteWithoutNotes;
  const proxy = await FaultyProxy.before(t, [site.daemon.address]);
  await site.sql(
    'app',
    parents,
    'CREATE TABLE c (id INTEGER PRIMARY KEY, p REFERENCES p, v)',
    adopt,
  );
  const [{ id }] = await site.commits('app', 'DELETE FROM c');
  proxy.arm({ atText: 'BEGIN EXCLUSIVE', action: () => site.sql('app', replace) });
  const flags = [...site.from, '--servers', proxy.addresses[0], '--yes'];
  t.match(await dqlited(['undo', 'app', id, ...flags]), { code: 1, err: /cannot tell/ });
  t.equal(await site.sql('app', 'DELETE FROM p WHERE id = 3', 'SELECT count(*) FROM c'), '0');
});

t.test('no child goes to a parent that a program under `dqlited run` has added', async (t) => {
  await site.sql('own', parents, 'CREATE TABLE c (p REFERENCES p); INSERT INTO c VALUES (3)');
  const [{ id }] = await site.commits('own', 'DELETE FROM c');
  const reuse = "BEGIN; DELETE FROM p WHERE id = 3; INSERT INTO p (name) VALUES ('Di'); COMMIT";
  const run = ['run', ...site.servers, '--map', 'app.db=own', '--', 'sqlite3', 'app.db', reuse];
  t.match(await builtDqlited(run, { cwd: site.directory }), { code: 0 });
  t.match(await site.undo('own', id, '--yes'), { code: 1, err: /--no-strict.*--copy-to/s });
  t.equal(
    await site.sql('own', 'SELECT name FROM p WHERE id = 3', 'SELECT count(*) FROM c'),
    'Di\n0',
  );
});
