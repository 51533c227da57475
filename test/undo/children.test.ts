// Plan: long

import { spawnSync } from 'node:child_process';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const parents = `CREATE TABLE p (id INTEGER PRIMARY KEY, name, v);
  INSERT INTO p VALUES (1, 'Ann', 0), (2, 'Bob', 0), (3, 'Cy', 0)`;
const replace = "REPLACE INTO p (id, name, v) VALUES (1, 'Zed', 0)";
const adopt = 'INSERT INTO c VALUES (9, 1, 0)';

t.test('a script refuses children that are newer than itself under a reused id', async (t) => {
  const site = await siteFor(t);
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

t.test('a strict script restores no child to a parent that is newer than itself', async (t) => {
  const site = await siteFor(t);
  await site.sql(
    'app',
    parents,
    'ALTER TABLE p ADD r REAL DEFAULT 2; ALTER TABLE p ADD g AS (id + 1); ALTER TABLE p ADD n',
    'CREATE TABLE c (id INTEGER PRIMARY KEY, p REFERENCES p, v)',
    adopt,
  );
  const [{ id }] = await site.commits('app', 'DELETE FROM c');
  t.match(await site.undo('app', id, '--sql'), { code: 0, err: /--strict adds that check/ });
  const { out: input } = await site.undo('app', id, '--sql', '--strict');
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

t.test('without reuse notes, a parent counts as replaced only under --strict', async (t) => {
  const site = await siteFor(t, ['--engine', 'wa-sqlite']);
  const setup = `${parents};
    CREATE TABLE c (id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, v);
    INSERT INTO c VALUES (7, 1, 0), (8, 2, 0)`;
  const swap = 'UPDATE p SET id = -id WHERE id < 3; UPDATE p SET id = id + 3 WHERE id < 0';
  const rotate = 'UPDATE p SET id = -id; UPDATE p SET id = -id % 3 + 1';
  const undone = 'Ann0,Bob0,Cy0 7Ann,8Bob,9Ann';
  // Each case has the mistake, the later write, the result, the number of rows left, and any flags.
  const replacements = [
    [replace, adopt, 'Zed0,Bob0,Cy0 8Bob,9Zed', 2],
    [replace, 'SELECT 1', 'Ann0,Bob0,Cy0 7Ann,8Bob', 0],
    [replace, 'SELECT 1', 'Zed0,Bob0,Cy0 8Bob', 1, '--table', 'c'],
    [
      "DELETE FROM p; INSERT INTO p (name, v) VALUES ('X', 1), ('Y', 2), ('Z', 3)",
      adopt,
      'X1,Y2,Z3 9X',
      5,
    ],
    [swap, adopt, 'Bob0,Ann0,Cy0 7Ann,8Bob,9Bob', 4],
    [rotate, adopt, 'Cy0,Ann0,Bob0 7Ann,8Bob,9Cy', 5],
    ['UPDATE p SET id = id - 1', adopt, 'Ann0,Bob0,Cy0 7Ann,8Bob,9Bob', 6],
    ['DELETE FROM c', replace, 'Zed0,Bob0,Cy0 8Bob', 1],
  ];
  const updates = [
    ["UPDATE p SET name = 'oops' WHERE id = 1", adopt, undone, 0],
    [
      'DELETE FROM c',
      'UPDATE p SET v = id; UPDATE p SET v = 5 WHERE id = 1',
      'Ann5,Bob2,Cy3 7Ann,8Bob',
      0,
    ],
    ['UPDATE p SET v = 9', adopt, undone, 0],
    ["UPDATE p SET name = 'Bob'", adopt, undone, 0],
    ['UPDATE p SET name = upper(name), v = id', adopt, undone, 0],
  ];
  const cases = [...replacements.map((one) => [...one, '--strict']), ...updates];
  const query = `SELECT (SELECT group_concat(name || v) FROM p) || ' ' ||
    group_concat(c.id || name ORDER BY c.id) FROM c JOIN p ON p.id = c.p`;
  for (const [at, [mistake, later, expected, left, ...flags]] of cases.entries()) {
    const name = `app${at}`;
    await site.sql(name, setup);
    const [{ id }] = await site.commits(name, `BEGIN; ${mistake}; COMMIT`, later);
    const { code, err } = await site.undo(name, id, '--yes', '--skip-conflicts', ...flags);
    t.equal(/children of p \(id = 1\).*--strict/.test(err), !flags.includes('--strict'));
    t.strictSame(
      [code, await site.sql(name, query), Number(err.match(/(?:for|left) (\d+) row/)?.[1] ?? 0)],
      [0, expected, left],
      `${mistake}, then ${later}`,
    );
  }
});
