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

/** The line break keeps the script's first comment from looking like an option. */
const scriptOf = async (database, id) => `\n${(await undo(database, id, '--sql')).out}`;

const posts = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT, published DEFAULT 1);
  CREATE VIRTUAL TABLE search USING fts5 (body, content = posts, content_rowid = id)`;
const documents = `INSERT INTO posts (id, body) VALUES
  (1, json_object('text', 'tea', 'note', 'internal')), (2, json_object('text', 'milk', 'note', 'internal'))`;
const added = `CREATE TRIGGER added AFTER INSERT ON posts BEGIN
  INSERT INTO search (rowid, body) VALUES (new.id, new.body ->> 'text'); END`;
const removed = `CREATE TRIGGER removed AFTER DELETE ON posts BEGIN
  INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body ->> 'text'); END`;
const found = "SELECT 'found ' || ifnull(group_concat(rowid), 'none') FROM search('tea OR milk')";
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

t.test('a contentless index that has missed the mistake is restored, or named', async (t) => {
  const refill = `INSERT INTO search (search) VALUES ('delete-all');
    INSERT INTO search (rowid, body) SELECT id, body ->> 'text' FROM posts`;
  const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT); CREATE VIRTUAL TABLE search USING fts5 (body, content = '');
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
    const hasWarned = err.includes('warning: the full-text index search has changed since');
    t.same([code, hasWarned, await sql(name, found)], [0, warns, result], name);
  }
});

t.test('an index that missed the mistake stays as it is under later triggers', async (t) => {
  const add = 'INSERT INTO search (rowid, body) VALUES (new.id, new.body)';
  const removals = {
    '': "INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body)",
    ', contentless_delete = 1': 'DELETE FROM search WHERE rowid = old.id',
  };
  const mistakes = [
    'DELETE FROM posts WHERE id = 1',
    "UPDATE posts SET body = 'no more' WHERE id = 1",
    "INSERT INTO posts VALUES (3, 'tea')",
  ];
  const index = 'SELECT id, hex(block) FROM search_data';
  let count = 0;
  for (const [option, remove] of Object.entries(removals)) {
    const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT);
      INSERT INTO posts VALUES (1, 'tea'), (2, 'milk');
      CREATE VIRTUAL TABLE search USING fts5 (body, content = ''${option});
      INSERT INTO search (rowid, body) SELECT id, body FROM posts`;
    const later = `CREATE TRIGGER added AFTER INSERT ON posts BEGIN ${add}; END;
      CREATE TRIGGER removed AFTER DELETE ON posts BEGIN ${remove}; END;
      CREATE TRIGGER edited AFTER UPDATE ON posts BEGIN ${remove}; ${add}; END;
      INSERT INTO posts VALUES (10, 'coffee')`;
    for (const mistake of mistakes) {
      const [name, twin] = [`late_${++count}`, `late_${count}_script`];
      const id = await mistaken(name, setup, mistake);
      const wanted = `tea,milk,coffee\n${await sql(name, later, index)}`;
      const result = ['SELECT group_concat(body) FROM posts', index];
      await sql(twin, setup, mistake, later, await scriptOf(name, id));
      t.equal(await sql(twin, ...result), wanted, `the script: ${mistake}${option}`);
      t.match(await undo(name, id, '--yes'), { code: 0 });
      t.equal(await sql(name, ...result), wanted, `the command: ${mistake}${option}`);
    }
  }
});

t.test(
  'an index with ids of its own is left alone under later triggers, with a warning',
  async (t) => {
    const fill = `INSERT INTO search (search) VALUES ('delete-all');
    INSERT INTO search (rowid, body) SELECT id + 1, body FROM posts`;
    const setupWith = (option) => `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT);
    INSERT INTO posts VALUES (1, 'tea'), (2, 'milk');
    CREATE VIRTUAL TABLE search USING fts5 (body, content = '', ${option}); ${fill}`;
    const later = `CREATE TRIGGER added AFTER INSERT ON posts BEGIN
    INSERT INTO search (rowid, body) VALUES (new.id + 1, new.body); END;
    INSERT INTO posts VALUES (10, 'coffee')`;
    const totals = 'SELECT hex(block) FROM search_data WHERE id = 1';
    const mistake = 'DELETE FROM posts WHERE id = 2';
    for (const [name, option, refills] of [
      ['shifted', 'contentless_delete = 1', false],
      ['shifted_refilled', 'contentless_delete = 1', true],
      ['sizeless', 'columnsize = 0', false],
      ['sizeless_refilled', 'columnsize = 0', true],
    ]) {
      const setup = setupWith(option);
      const id = await mistaken(name, setup, mistake);
      const since = refills ? `${fill}; ${later}` : later;
      const wanted = await sql(name, since, found, totals);
      t.equal(wanted, refills ? 'found 2\n0202' : 'found 2,3\n0303');
      await sql(`${name}_script`, setup, mistake, since, await scriptOf(name, id));
      t.equal(await sql(`${name}_script`, found, totals), wanted, 'the script');
      const { code, err } = await undo(name, id, '--yes');
      t.equal(code, 0, err);
      t.equal(await sql(name, found, totals), wanted, name);
      t.match(err, 'may not match the restored rows: fill it again');
    }
  },
);

t.test(
  "a trigger's REPLACE removes the mistake's text from an index that was filled since",
  async (t) => {
    const fill = 'REPLACE INTO search (rowid, body) SELECT id, body FROM posts';
    const mistake = "UPDATE posts SET body = 'tea green' WHERE id = 1";
    const phrases = ['green + tea', 'tea + green'].map(
      (one) => `SELECT count(*) FROM search('${one}')`,
    );
    const values = 'INSERT OR REPLACE INTO search (rowid, body) VALUES (new.id, new.body)';
    let count = 0;
    for (const options of ['', ", content = '', contentless_delete = 1"]) {
      for (const write of [values, `${fill} WHERE id = new.id`]) {
        const name = `replaced_${++count}`;
        const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT);
        INSERT INTO posts VALUES (1, 'green tea'), (2, 'milk');
        CREATE VIRTUAL TABLE search USING fts5 (body${options}); ${fill}`;
        const later = `${fill}; CREATE TRIGGER edited AFTER UPDATE ON posts BEGIN ${write}; END`;
        const id = await mistaken(name, setup, mistake);
        await sql(name, later);
        await sql(`${name}_script`, setup, mistake, later, await scriptOf(name, id));
        t.match(await undo(name, id, '--yes'), { code: 0 });
        for (const database of [name, `${name}_script`])
          t.equal(await sql(database, ...phrases, found), '1\n0\nfound 1,2', database);
      }
    }
  },
);

t.test('a REPLACE that copies from the former document loses none of its text', async (t) => {
  const setup =
    "CREATE TABLE posts (id INTEGER PRIMARY KEY, body); INSERT INTO posts VALUES (1, 'tea')";
  const later = `CREATE VIRTUAL TABLE search USING fts5 (body, note);
    INSERT INTO search (rowid, body, note) SELECT id, body, 'only here' FROM posts;
    CREATE TRIGGER edited AFTER UPDATE ON posts BEGIN REPLACE INTO search (rowid, body, note)
      SELECT rowid, new.body, note FROM search WHERE rowid = new.id; END`;
  const id = await mistaken('copying', setup, "UPDATE posts SET body = 'oops'");
  await sql('copying', later);
  t.match(await undo('copying', id, '--yes'), { code: 0, err: 'may not match the restored rows' });
  t.equal(await sql('copying', 'SELECT note FROM search'), 'only here');
});

t.test('an index that is built again in the same shape is not taken for the old one', async (t) => {
  const build = `CREATE VIRTUAL TABLE search USING fts5 (body, content = '');
    INSERT INTO search (rowid, body) SELECT id, body FROM posts`;
  const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT);
    INSERT INTO posts VALUES (1, 'tea'), (2, 'milk'); ${build}`;
  const edited = `CREATE TRIGGER edited AFTER UPDATE ON posts BEGIN
    INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body);
    INSERT INTO search (rowid, body) VALUES (new.id, new.body); END`;
  for (const [name, later] of [
    ['same_shape', `DROP TABLE search; ${build}; ${edited}`],
    ['same_index', edited],
  ]) {
    const id = await mistaken(name, setup, "UPDATE posts SET body = 'tee' WHERE id = 1");
    await sql(name, `BEGIN; ${later}; COMMIT`);
    t.match(await undo(name, id, '--yes'), { code: 0 }, name);
    t.equal(await sql(name, found, "SELECT count(*) FROM search('tee')"), 'found 1,2\n0', name);
  }
});

t.test(
  'a trigger that the undo does not fire is not trusted with a row that was edited',
  async (t) => {
    const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body, published);
    CREATE VIRTUAL TABLE search USING fts5 (body, content = '', contentless_delete = 1);
    INSERT INTO posts VALUES (1, 'tea', 1); INSERT INTO search VALUES ('tea');
    CREATE TRIGGER edited AFTER UPDATE OF body ON posts BEGIN DELETE FROM search WHERE rowid = old.id;
      INSERT INTO search (rowid, body) SELECT new.id, new.body WHERE new.published; END`;
    const id = await mistaken('unfired', setup, 'UPDATE posts SET published = 0');
    await sql('unfired', "UPDATE posts SET body = 'milk'");
    const err = 'warning: the full-text index search has changed since the commit';
    t.match(await undo('unfired', id, '--yes'), { code: 0, err });
  },
);

t.test('an index with its own text keeps later writes, and the undo names it', async (t) => {
  const indexing =
    'INSERT INTO search (rowid, body) SELECT new.id, new.body || tag FROM tags WHERE new.published';
  const setup = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body, published, views); CREATE VIEW tags AS SELECT * FROM labels;
    CREATE TABLE labels (tag); INSERT INTO labels VALUES ('!'); CREATE VIRTUAL TABLE search USING fts5 (body);
    CREATE TRIGGER added AFTER INSERT ON posts BEGIN ${indexing}; END;
    CREATE TRIGGER edited AFTER UPDATE OF body, published ON posts BEGIN DELETE FROM search WHERE rowid = old.id; ${indexing}; END;
    INSERT INTO posts VALUES (1, 'tea', 1, 0), (2, 'draft', 0, 0)`;
  const scan =
    "UPDATE posts SET published = 1 WHERE id = 2; UPDATE search SET body = 'scan' WHERE rowid = 2";
  const doubt = 'warning: the full-text index search may not match the restored rows';
  for (const [name, mistake, warns] of [
    ['hidden', 'UPDATE posts SET published = 0', true],
    ['drafted', "UPDATE posts SET body = 'wrong' WHERE id = 2", true],
    ['relabeled', "UPDATE labels SET tag = '?'", true],
    ['wiped', 'DELETE FROM search', true],
    ['viewed', 'UPDATE posts SET views = 7', false],
  ]) {
    const id = await mistaken(name, setup, mistake);
    await sql(name, scan);
    t.equal((await undo(name, id, '--sql')).err.includes(doubt), warns, name);
    const { code, err } = await undo(name, id, '--yes');
    const text = await sql(name, 'SELECT body FROM search');
    t.same([code, err.includes(doubt), text], [0, warns, 'tea!\nscan'], name);
  }
});

t.test(
  'any index is named if the undo changes its triggers, or a table that they read',
  async (t) => {
    const signing = added.replace("new.body ->> 'text'", '(SELECT name FROM authors)');
    const setup = `${posts}; CREATE TABLE authors (name); INSERT INTO authors VALUES ('tea'); ${signing}; ${documents}`;
    for (const [name, mistake, warns] of [
      ['renamed', "UPDATE authors SET name = 'rum'", true],
      ['untriggered', 'DROP TRIGGER added', true],
      ['triggered', removed, true],
      ['withdrawn', 'UPDATE posts SET published = 0', false],
    ]) {
      const { code, err } = await undo(name, await mistaken(name, setup, mistake), '--yes');
      t.same([code, err.includes('search may not match the restored rows')], [0, warns], name);
    }
  },
);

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

t.test('a refusal that concerns only an index says to fill it again', async (t) => {
  const setup = [posts, added, removed, documents].join(';');
  const id = await mistaken('emptied', setup, "INSERT INTO search (search) VALUES ('delete-all')");
  const err =
    /There are no rows to restore, so fill the index again\. Nothing was changed\. --table/;
  t.match(await undo('emptied', id, '--yes'), { code: 1, err });
});

t.test('a refusal does not suggest a --table that was given', async (t) => {
  const id = await mistaken('altered', [posts, documents].join(';'), 'ALTER TABLE posts DROP body');
  const { code, err } = await undo('altered', id, '--yes', '--table', 'posts');
  t.equal(code, 1);
  t.match(err, /Nothing was changed\.\n.*\n.*--copy-to posts_before/);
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
  const copying = `${added}; ${removed}`.replaceAll("->> 'text'", "|| ''");
  const id = await mistaken(
    'wider',
    `${posts}; ${copying}; INSERT INTO posts (id, body) VALUES (1, 'tea'), (2, 'milk')`,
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
