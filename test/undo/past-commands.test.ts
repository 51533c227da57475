// Plan: long

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { contentOfFile, sqlite } from '../support/native-sqlite.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const site = await siteFor(t);
const { commits, sql, undo } = site;

/** Runs `setup` and then `mistake`, and returns the id of the last commit. */
async function mistaken(database, setup, mistake) {
  await sql(database, 'PRAGMA foreign_keys = OFF', `BEGIN; ${setup}; COMMIT`);
  return (await commits(database, mistake)).at(-1).id;
}

const posts = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT, published DEFAULT 1);
  CREATE VIRTUAL TABLE search USING fts5 (body, content = posts, content_rowid = id)`;
const documents = `INSERT INTO posts (id, body) VALUES
  (1, json_object('text', 'tea', 'note', 'internal')), (2, json_object('text', 'milk', 'note', 'internal'))`;
const added = `CREATE TRIGGER added AFTER INSERT ON posts BEGIN
  INSERT INTO search (rowid, body) VALUES (new.id, new.body ->> 'text'); END`;
const removed = `CREATE TRIGGER removed AFTER DELETE ON posts BEGIN
  INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body ->> 'text'); END`;
const found = "SELECT 'found ' || ifnull(group_concat(rowid), 'none') FROM search('tea OR milk')";
const doubt = 'warning: the full-text index search may not match the restored rows';
const hidden = "SELECT count(body) FROM search('internal')";

t.test('an index of one field of a document gets only that field back', async (t) => {
  const id = await mistaken(
    'field',
    [posts, added, removed, documents].join(';'),
    'DELETE FROM posts',
  );
  const copy = await site.dump('field');
  const script = (await undo('field', id, '--sql')).out;
  t.match(await undo('field', id, '--yes'), { code: 0, err: 'restore the full-text index search' });
  t.equal(await sql('field', found, hidden), 'found 1,2\n0');
  t.equal(await sql('field', 'DELETE FROM posts WHERE id = 1', found, hidden), 'found 2\n0');
  t.equal(spawnSync('sqlite3', [copy], { input: script }).status, 0);
  t.equal(sqlite(copy, found, hidden), 'found 1,2\n0\n', 'the printed script does the same');
});

t.test('an index with its own text gets it back, with a warning about new triggers', async (t) => {
  const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT); CREATE VIRTUAL TABLE search USING fts5 (body);
    CREATE TRIGGER removed AFTER DELETE ON posts BEGIN DELETE FROM search WHERE rowid = old.id; END;
    ${added}; ${documents}`;
  const id = await mistaken('own', setup, 'DELETE FROM posts');
  const later = "INSERT INTO posts VALUES (3, json_object('text', 'rum', 'note', 'tea'))";
  await sql('own', 'DROP TRIGGER added', added.replace("'text'", "'note'"), later);
  const err = 'warning: the triggers of the full-text index search have changed since the commit';
  t.match(await undo('own', id, '--yes'), { code: 0, err });
  t.equal(await sql('own', found, hidden), 'found 1,2,3\n0');
});

t.test('an index that has missed the mistake and was refilled is restored, or named', async (t) => {
  const refill = `DELETE FROM search; INSERT INTO search (rowid, body) SELECT id, body ->> 'text' FROM posts`;
  const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT); CREATE VIRTUAL TABLE search USING fts5 (body);
    ${added}; ${documents}`;
  const deletion = 'DELETE FROM posts WHERE id = 1';
  const edit = "UPDATE posts SET body = json_object('text', 'rum') WHERE id = 1";
  for (const [name, mistake, later, warns, result] of [
    ['refilled', deletion, refill, false, 'found 1,2'],
    [
      'extended',
      deletion,
      "INSERT INTO posts VALUES (3, json_object('text', 'tea'))",
      false,
      'found 1,2,3',
    ],
    ['edited', edit, refill, true, 'found 2'],
  ]) {
    const id = await mistaken(name, setup, mistake);
    await sql(name, later);
    const { code, err } = await undo(name, id, '--yes');
    const hasWarned = err.includes(doubt);
    t.same([code, hasWarned, await sql(name, found)], [0, warns, result], name);
  }
});

t.test(
  'a trigger that the undo does not fire is not trusted with a row that was edited',
  async (t) => {
    const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body, published); CREATE VIRTUAL TABLE search USING fts5 (body);
    INSERT INTO posts VALUES (1, 'tea', 1); INSERT INTO search VALUES ('tea');
    CREATE TRIGGER edited AFTER UPDATE OF body ON posts BEGIN DELETE FROM search WHERE rowid = old.id;
      INSERT INTO search (rowid, body) SELECT new.id, new.body WHERE new.published; END`;
    const id = await mistaken('unfired', setup, 'UPDATE posts SET published = 0');
    await sql('unfired', "UPDATE posts SET body = 'milk'");
    t.match(await undo('unfired', id, '--yes'), { code: 0, err: doubt });
  },
);

const copying = 'INSERT INTO search (rowid, body) SELECT new.id, new.body WHERE new.published;';
/** An index with its own text, whose trigger for updates runs these statements. */
const ownText = (statements) => `CREATE TABLE posts (id INTEGER PRIMARY KEY, body, published);
  CREATE VIRTUAL TABLE search USING fts5 (body);
  CREATE TRIGGER added AFTER INSERT ON posts BEGIN ${copying} END;
  CREATE TRIGGER removed AFTER DELETE ON posts BEGIN DELETE FROM search WHERE rowid = old.id; END;
  CREATE TRIGGER edited AFTER UPDATE ON posts BEGIN ${statements} END;
  INSERT INTO posts VALUES (1, 'tea', 1), (2, 'milk', 1), (3, 'draft', 0)`;
const replacing = `DELETE FROM search WHERE rowid = old.id; ${copying}`;
const text = "SELECT group_concat(body, ' ') FROM search";

t.test('an index with its own text keeps later edits, by the command or its script', async (t) => {
  const [hide, publish] = ['published = 0 WHERE id = 1', 'published = 1 WHERE id = 3'];
  for (const [name, mistake, later, wanted] of [
    ['hidden', hide, "body = 'rum' WHERE id = 1", 'rum milk'],
    ['published', "body = 'wrong' WHERE id = 3", publish, 'tea milk draft'],
  ]) {
    const id = await mistaken(name, ownText(replacing), `UPDATE posts SET ${mistake}`);
    const input = (await undo(name, id, '--sql')).out;
    await sql(name, `UPDATE posts SET ${later}`);
    const copy = await site.dump(name);
    t.equal(spawnSync('sqlite3', [copy], { input }).status, 0, name);
    t.equal(sqlite(copy, text).trim(), wanted, name);
    const { code, err } = await undo(name, id, '--yes');
    t.same([code, err.includes('warning'), await sql(name, text)], [0, false, wanted], name);
  }
});

t.test('an index with its own text is named if the undo cannot keep it in step', async (t) => {
  const appending = `UPDATE search SET body = body || ' ' || new.body WHERE rowid = new.id`;
  const both = "UPDATE posts SET body = 'wrong', published = id <> 2 WHERE id < 3";
  for (const [name, statements, mistake, later, flags] of [
    [
      'appended',
      `${appending} AND new.body <> old.body;`,
      "UPDATE posts SET published = 0, body = iif(id = 2, 'wrong', body)",
      "UPDATE posts SET body = 'rum' WHERE id = 1",
      [],
    ],
    ['split', replacing, both, 'SELECT 1', ['--kind', 'update']],
    [
      'partial',
      replacing,
      both,
      "UPDATE posts SET body = 'rum' WHERE id = 2",
      ['--skip-conflicts'],
    ],
  ]) {
    const id = await mistaken(name, ownText(statements), mistake);
    await sql(name, later);
    t.match(await undo(name, id, '--yes', ...flags), { code: 0, err: doubt }, name);
  }
});

t.test('so is one whose documents do not follow single rows', async (t) => {
  const tags = 'CREATE TABLE tags (post, tag); INSERT INTO tags VALUES (1, 2)';
  const tagged = `${tags}; CREATE TRIGGER tagged AFTER INSERT ON tags BEGIN
    UPDATE search SET body = body || ' ' || new.tag WHERE rowid = new.post; END`;
  const joining = replacing.replace('new.body', '(SELECT tag FROM tags WHERE post = new.id)');
  const [plain, hide] = [ownText(replacing), 'UPDATE posts SET published = 0'];
  for (const [name, setup, mistake] of [
    ['tagged', `${plain}; ${tagged}`, hide],
    ['joined', `${tags}; ${ownText(joining)}`, 'DELETE FROM tags'],
    ['wiped', plain, 'DELETE FROM search'],
    ['overwiped', plain, 'BEGIN; DELETE FROM posts WHERE id = 1; DELETE FROM search; COMMIT'],
    ['deaf', plain.replace('AFTER UPDATE', 'AFTER UPDATE OF published'), hide],
  ]) {
    const id = await mistaken(name, setup, mistake);
    t.match(await undo(name, id, '--yes'), { code: 0, err: `${doubt} if its tables` }, name);
  }
});

t.test('a script warns, and commits, if such an index has been edited directly', async (t) => {
  const id = await mistaken('overlaid', ownText('SELECT 1;'), 'UPDATE posts SET published = 0');
  await sql('overlaid', "UPDATE search SET body = 'rum' WHERE rowid = 1");
  const input = (await undo('overlaid', id, '--sql')).out;
  const copy = await site.dump('overlaid');
  const stdout = doubt.replace('warning: ', '');
  t.match(spawnSync('sqlite3', [copy], { input, encoding: 'utf8' }), { status: 0, stdout });
  t.equal(sqlite(copy, 'SELECT sum(published) FROM posts', text), '2\nrum milk\n');
});

t.test('a conflict is reported as such, and skipping it keeps the index in step', async (t) => {
  const id = await mistaken(
    'skipped',
    [posts, added, removed, documents].join(';'),
    'DELETE FROM posts',
  );
  await sql('skipped', "INSERT INTO posts (id, body) VALUES (1, json_object('text', 'rum'))");
  t.match(await undo('skipped', id, '--yes'), { code: 1, err: '(id = 1): its id has been reused' });
  t.match(await undo('skipped', id, '--yes', '--skip-conflicts'), { code: 0 });
  t.equal(await sql('skipped', found, "SELECT rowid FROM search('rum')"), 'found 2\n1');
});

t.test('an index that nothing can recreate is refused, with the cause and --copy-to', async (t) => {
  const indexed = "INSERT INTO search (rowid, body) SELECT id, body ->> 'text' FROM posts";
  const id = await mistaken(
    'manual',
    [posts, removed, documents, indexed].join(';'),
    'DELETE FROM posts',
  );
  const before = contentOfFile(await site.dump('manual'));
  t.match(await undo('manual', id, '--yes'), {
    code: 1,
    err: /because the triggers of the full-text index search do not bring back its earlier entries\..*--table posts --copy-to posts_before/s,
  });
  const copy = await site.dump('manual');
  spawnSync('sqlite3', [copy], { input: (await undo('manual', id, '--sql')).out });
  t.equal(contentOfFile(copy), before, 'neither the command nor its script changes anything');
});

t.test('a mirror is rebuilt if its triggers do not restore it', async (t) => {
  const setup = `${posts}; INSERT INTO posts (id, body) VALUES (1, 'tea'), (2, 'milk');
    INSERT INTO search (search) VALUES ('rebuild');
    CREATE TRIGGER removed BEFORE DELETE ON posts BEGIN DELETE FROM search WHERE rowid = old.id; END`;
  const id = await mistaken('mirror', setup, 'DELETE FROM posts WHERE id = 1');
  t.match(await undo('mirror', id, '--yes'), { code: 0 });
  t.equal(await sql('mirror', found), 'found 1,2');
});

const plain = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body); INSERT INTO posts VALUES (1, 'tea'), (2, 'milk')`;
const index = 'CREATE VIRTUAL TABLE search USING fts5 (body, content = posts, content_rowid = id)';
const rebuild = "INSERT INTO search (search) VALUES ('rebuild')";

t.test('an index that was built since gets the rows, by the command or its script', async (t) => {
  const filled = `${plain}; ${index}; ${rebuild}`;
  for (const [name, setup, later, wanted] of [
    ['created', plain, `${index}; ${rebuild}`, 'found 1,2'],
    ['rebuilt', filled, rebuild, 'found 1,2'],
    ['untouched', filled, 'SELECT 1', 'found 1,2'],
    ['unfilled', plain, index, 'found none'],
  ]) {
    const id = await mistaken(name, setup, 'DELETE FROM posts WHERE id = 1');
    await sql(name, later);
    const copy = await site.dump(name);
    const input = (await undo(name, id, '--sql')).out;
    t.equal(spawnSync('sqlite3', [copy], { input }).status, 0, name);
    t.equal(sqlite(copy, found).trim(), wanted, name);
    t.match(await undo(name, id, '--yes'), { code: 0 }, name);
    t.equal(await sql(name, found), wanted, name);
  }
});

t.test('an index that has gained a column which its triggers omit is rebuilt', async (t) => {
  const verbatim = `${added}; ${removed}`.replaceAll("->> 'text'", "|| ''");
  const id = await mistaken(
    'wider',
    `${posts}; ${verbatim}; INSERT INTO posts (id, body) VALUES (1, 'tea'), (2, 'milk')`,
    'DELETE FROM posts WHERE id = 1',
  );
  const wider = index.replace('body', 'body, tag');
  await sql(
    'wider',
    "ALTER TABLE posts ADD tag DEFAULT 'news'",
    'DROP TABLE search',
    wider,
    rebuild,
  );
  t.match(await undo('wider', id, '--yes'), { code: 0 });
  t.equal(await sql('wider', found.replace('tea OR milk', 'news')), 'found 1,2');
});

t.test('a script names the index that has become stale', async (t) => {
  const id = await mistaken('stale', plain, 'DELETE FROM posts WHERE id = 1');
  await sql('stale', index, rebuild);
  const script = (await undo('stale', id, '--sql')).out;
  await sql('stale', "INSERT INTO posts VALUES (3, 'rum')");
  const copy = await site.dump('stale');
  const before = contentOfFile(copy);
  const cause = 'the full-text index search does not match its content';
  const { stderr } = spawnSync('sqlite3', [copy], { input: script, encoding: 'utf8' });
  t.match(stderr.split('\n')[0], cause);
  t.equal(contentOfFile(copy), before);
  await t.rejects(sql('stale', script), new RegExp(cause));
  t.equal(contentOfFile(await site.dump('stale')), before);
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
