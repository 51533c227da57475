// Plan: long

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { contentOfFile, sqlite } from '../support/native-sqlite.ts';
import { sampleOf } from '../support/settings.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const site = await siteFor(t);
const { commits, sql, undo } = site;

/** Runs `setup` and then `mistake`, and returns the id of the last commit. */
async function mistaken(database, setup, mistake) {
  await sql(database, 'PRAGMA foreign_keys = OFF', `BEGIN; ${setup}; COMMIT`);
  return (await commits(database, mistake)).at(-1).id;
}

const posts = 'CREATE TABLE posts (id INTEGER PRIMARY KEY, body, published DEFAULT 1, views)';
const rows = "INSERT INTO posts (id, body) VALUES (1, 'tea'), (2, 'milk')";
const indexWith = (options) => `CREATE VIRTUAL TABLE search USING fts5 (body${options})`;
const [external, ownText] = [indexWith(', content = posts, content_rowid = id'), indexWith('')];
const add = 'INSERT INTO search (rowid, body) VALUES (new.id, new.body)';
const unindex = "INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body)";
const remove = 'DELETE FROM search WHERE rowid = old.id';
const triggers = (adding, removing, condition = '') => `
  CREATE TRIGGER added AFTER INSERT ON posts ${condition} BEGIN ${adding}; END;
  CREATE TRIGGER removed AFTER DELETE ON posts BEGIN ${removing}; END;
  CREATE TRIGGER edited AFTER UPDATE OF body ON posts BEGIN ${removing}; ${adding}; END`;
const mirrored = [posts, external, triggers(add, unindex), rows].join(';');
const rebuild = "INSERT INTO search (search) VALUES ('rebuild')";
const deletion = 'DELETE FROM posts WHERE id = 1';
const found = "SELECT 'found ' || ifnull(group_concat(rowid), 'none') FROM search('tea OR milk')";
const contentOf = async (database) => contentOfFile(await site.dump(database));

t.test('an index that equals its table is restored, by the command or its script', async (t) => {
  const quoted = `
    CREATE TRIGGER a AFTER INSERT ON [Posts] BEGIN INSERT INTO [search] (rowid, [body]) VALUES (NEW.rowid, NEW.[body]); END;
    CREATE TRIGGER d AFTER DELETE ON posts BEGIN ${remove}; UPDATE posts SET views = views WHERE 0; END;
    CREATE TRIGGER u AFTER UPDATE ON posts WHEN old.body IS NOT new.body OR old.id <> new.id BEGIN
      UPDATE "search" SET body = new.body WHERE rowid = new.id; END`;
  const later =
    "INSERT INTO posts (id, body) VALUES (3, 'rum'); UPDATE posts SET body = 'tea' WHERE id = 3";
  const setups = { external: mirrored, own: [posts, ownText, quoted, rows].join(';') };
  const mistakes = [
    [deletion, later, 'found 1,2,3'],
    ["UPDATE posts SET body = 'oops'", later, 'found 1,2,3'],
    ['DROP TABLE posts', 'SELECT 1', 'found 1,2'],
    ['DROP TABLE search', 'SELECT 1', 'found 1,2'],
  ];
  const queries = [found, "SELECT count(*) FROM search('oops OR rum')"];
  for (const [kind, setup] of Object.entries(setups)) {
    for (const [at, [mistake, since, wanted]] of sampleOf(
      'INDEX_MISTAKES',
      [...mistakes.entries()],
      1,
    )) {
      const name = `${kind}${at}`;
      const id = await mistaken(name, setup, mistake);
      await sql(name, since);
      const copy = await site.dump(name);
      const input = (await undo(name, id, '--sql')).out;
      t.equal(spawnSync('sqlite3', [copy], { input }).status, 0, name);
      t.equal(sqlite(copy, ...queries).trim(), `${wanted}\n0`, name);
      t.match(await undo(name, id, '--yes'), { code: 0, err: /index search.*\nundid/ }, name);
      t.equal(await sql(name, ...queries), `${wanted}\n0`, name);
    }
  }
});

t.test('any other index is refused, and --no-strict restores the rows and names it', async (t) => {
  const filtered = triggers(add, unindex, 'WHEN new.published');
  const lowered = triggers(add.replace('new.body', 'lower(new.body)'), remove);
  const skipping = triggers(`SELECT RAISE(IGNORE) WHERE NOT new.published; ${add}`, remove);
  const [notPlain, isNew] = [
    'is not an FTS5 index to which plain',
    'or its triggers have been defined',
  ];
  const stray = "INSERT INTO search (rowid, body) VALUES (9, 'only here')";
  const cases = [
    [[external, filtered, rows], 'SELECT 1', notPlain],
    [[ownText, lowered, rows], 'SELECT 1', notPlain],
    [[ownText, skipping, rows], 'SELECT 1', notPlain],
    [[indexWith(", content = ''"), triggers(add, unindex), rows], 'SELECT 1', notPlain],
    [[external, rows, rebuild], 'SELECT 1', notPlain],
    [[rows], [external, rebuild].join(';'), isNew],
    [[external, rows, rebuild], triggers(add, unindex), isNew],
    [[ownText, rows, triggers(add, remove)], 'SELECT 1', 'did not equal the table posts before'],
    [[external, triggers(add, unindex), rows], stray, 'does not equal the table posts'],
    [[ownText, triggers(add, remove), rows], stray, 'does not equal the table posts'],
  ];
  for (const [at, [setup, later, cause]] of sampleOf('DOUBTED_INDEXES', [...cases.entries()], 2)) {
    const name = `doubted${at}`;
    const id = await mistaken(name, [posts, ...setup].join(';'), deletion);
    await sql(name, later);
    const before = await contentOf(name);
    const reason = `the full-text index search ${cause}`;
    const err = new RegExp(`because ${reason}.*--no-strict.*--table posts --copy-to`, 's');
    for (const how of ['--yes', '--sql']) {
      const result = await undo(name, id, how);
      t.match(result, { code: 1, err, out: /^$/ }, `${name} ${how}`);
    }
    t.equal(await contentOf(name), before);
    t.match(await undo(name, id, '--yes', '--no-strict'), {
      code: 0,
      err: new RegExp(`warning: ${reason}.*or fill it again\\nundid`),
    });
    const kept = await sql(
      name,
      'SELECT count(*) FROM posts',
      "SELECT count(*) FROM search('only')",
    );
    t.equal(kept, `2\n${Number(later === stray)}`, name);
  }
});

t.test('an index matters only if the undo changes what it or its triggers name', async (t) => {
  const labeled = add.replace('new.body', 'new.body || (SELECT tag FROM tags)');
  const setup = `${posts}; CREATE TABLE labels (tag); INSERT INTO labels VALUES ('!'); CREATE TABLE other (a);
    CREATE VIEW tags AS SELECT tag FROM labels; ${ownText}; ${triggers(labeled, remove)}; ${rows}`;
  const cases = [
    ['UPDATE posts SET views = 7', false],
    ['INSERT INTO other VALUES (1)', false],
    ["UPDATE labels SET tag = '?'", true],
    ['DROP TRIGGER added', true],
    ['DROP VIEW tags', true],
    ['DELETE FROM search', true],
  ];
  for (const [at, [mistake, isRefused]] of cases.entries()) {
    const name = `concerned${at}`;
    const { code, err } = await undo(name, await mistaken(name, setup, mistake), '--yes');
    t.same([code, err.includes('full-text index search')], [Number(isRefused), isRefused], mistake);
  }
});

t.test('a conflict is reported as such, and skipping it keeps the index in step', async (t) => {
  const id = await mistaken('skipped', mirrored, 'DELETE FROM posts');
  await sql('skipped', "INSERT INTO posts (id, body) VALUES (1, 'rum')");
  t.match(await undo('skipped', id, '--yes'), { code: 1, err: '(id = 1): its id has been reused' });
  t.match(await undo('skipped', id, '--yes', '--skip-conflicts'), { code: 0 });
  t.equal(await sql('skipped', found, "SELECT rowid FROM search('rum')"), 'found 2\n1');
});

t.test('a refusal that concerns only an index says to fill it again', async (t) => {
  const setup = [posts, external, rows, rebuild].join(';');
  const id = await mistaken('emptied', setup, "INSERT INTO search (search) VALUES ('delete-all')");
  const err = /There are no rows to restore, so fill it again\. Nothing was changed\. --table/;
  t.match(await undo('emptied', id, '--yes'), { code: 1, err });
});

t.test('a refusal does not suggest a --table that was given', async (t) => {
  const id = await mistaken('altered', [posts, rows].join(';'), 'ALTER TABLE posts DROP body');
  const { code, err } = await undo('altered', id, '--yes', '--table', 'posts');
  t.equal(code, 1);
  t.match(err, /Nothing was changed\.\n.*\n.*--copy-to posts_before/);
});

t.test('a script changes nothing if the index has stopped equaling its table', async (t) => {
  const setups = {
    stale: mirrored,
    edited: [posts, ownText, triggers(add, remove), rows].join(';'),
  };
  for (const [name, setup] of Object.entries(setups)) {
    const id = await mistaken(name, setup, deletion);
    const script = (await undo(name, id, '--sql')).out;
    await sql(name, "INSERT INTO search (rowid, body) VALUES (9, 'only here')");
    const copy = await site.dump(name);
    const before = contentOfFile(copy);
    t.equal(spawnSync('sqlite3', [copy], { input: script }).status, 1);
    t.equal(contentOfFile(copy), before);
    // The line break keeps the script's first comment from looking like an option.
    await t.rejects(sql(name, `\n${script}`), /malformed|checksum|does not equal its table/);
    t.equal(await contentOf(name), before);
  }
});

const shop = `CREATE TABLE users (id INTEGER PRIMARY KEY);
  CREATE TABLE orders (id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE);
  INSERT INTO users VALUES (1), (2); INSERT INTO orders VALUES (1, 1), (2, 2), (3, 1);
  DELETE FROM users WHERE id = 2`;

t.test('the orphans of an imported file come back', async (t) => {
  const file = join(site.directory, 'shop.db');
  sqlite(file, shop);
  t.match(await dqlited(['import', 'imported', file, ...site.servers]), { code: 0 });
  const [{ id }] = (await commits('imported', 'DELETE FROM orders')).slice(-1);
  t.match(await undo('imported', id, '--yes'), { code: 0 });
  t.equal(contentOfFile(await site.dump('imported')), contentOfFile(file));
});

t.test('old orphans excuse no new ones', async (t) => {
  const adoption = await mistaken('adopted', shop, 'INSERT INTO users VALUES (2)');
  await sql('adopted', 'INSERT INTO orders VALUES (4, 2)');
  t.match(await undo('adopted', adoption, '--yes'), { code: 1, err: 'rows of orders refer to it' });

  const id = await mistaken(
    'narrowed',
    shop,
    'BEGIN; DELETE FROM users; DELETE FROM orders; COMMIT',
  );
  const { err } = await undo('narrowed', id, '--yes', '--table', 'orders');
  t.strictSame(err.match(/^conflict: .*/gm), [
    'conflict: orders (id = 1): its parent row in users is missing',
    'conflict: orders (id = 3): its parent row in users is missing',
  ]);
  t.match(err, /the undo would conflict with 2 rows.*--table or --kind leaves out/s);
});

t.test('a text that contains the alias of an undo does not hide a recreated row', async (t) => {
  const replace = "REPLACE INTO t VALUES (1, ' AS dqlited_same_row ')";
  await sql('alias', 'CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 0)');
  t.match((await commits('alias', replace)).at(-1).tables.t, { inserted: 1, deleted: 1 });
});
