// Plan: long

/** Undoes mistakes in tables that need an operator's functions, or the engine `sqlite-full`. */
import { join } from 'node:path';
import t from 'tap';
import { noFullEngine } from '../support/engines.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const modules = ['../suites/extensions/application.mjs', '../../examples/unicode/unicode.mjs'];
const site = await siteFor(t, [
  ...modules.flatMap((path) => ['--extension', join(import.meta.dirname, path)]),
  ...(noFullEngine ? [] : ['--engine', 'sqlite-full']),
]);
const { commits, sql, undo } = site;

/** Runs `setup` and then `mistake`, and returns the id of the last commit. */
async function mistaken(database, setup, mistake) {
  await sql(database, `BEGIN; ${setup}; COMMIT`);
  return (await commits(database, `BEGIN; ${mistake}; COMMIT`)).at(-1).id;
}

t.test('functions and collations may be anywhere in the schema', async (t) => {
  const columns = `n CHECK (slug(n) <> 'a-b'), virtual AS (slug(w)), stored AS (slug(w) || n) STORED`;
  const tables = {
    keyed: `(w TEXT PRIMARY KEY COLLATE by_length, ${columns})`,
    clustered: `(w TEXT COLLATE by_length PRIMARY KEY, ${columns}) WITHOUT ROWID`,
    folded: `(w TEXT, ${columns}, PRIMARY KEY (w COLLATE unicode_nocase DESC)) WITHOUT ROWID`,
    indexed: `(id INTEGER PRIMARY KEY, w TEXT COLLATE unicode_nocase UNIQUE, ${columns})`,
  };
  const each = (sqlOf) => Object.keys(tables).map(sqlOf).join(';');
  const words = ['z', 'Y y', 'Äpfel', 'birne rot', 'Mm', 'aaaaaaaaaaaa', 'Xxxx', 'ccccccc'];
  const setup = `CREATE TABLE log (what); ${each(
    (name) => `CREATE TABLE ${name} ${tables[name]};
      CREATE UNIQUE INDEX ${name}_slug ON ${name} (slug(w) COLLATE by_length) WHERE slug(n) <> '';
      CREATE TRIGGER ${name}_log AFTER DELETE ON ${name} BEGIN INSERT INTO log VALUES (slug(old.w)); END;
      INSERT INTO ${name} (w, n) VALUES ${words.map((word) => `('${word}', 'old')`)}`,
  )}`;
  const mistake = each(
    (name) => `DELETE FROM ${name} WHERE w IN ('z', 'birne rot');
      UPDATE ${name} SET n = 'wrong' WHERE w = 'Mm'; UPDATE ${name} SET w = 'äpfel' WHERE w = 'Äpfel';
      INSERT INTO ${name} (w, n) VALUES ('zz', 'wrong')`,
  );
  const later = each(
    (name) => `UPDATE ${name} SET n = 'later' WHERE w IN ('Y y', 'Xxxx', 'ccccccc');
      INSERT INTO ${name} (${name === 'indexed' ? 'id, ' : ''}w, n) VALUES (${name === 'indexed' ? '99, ' : ''}'~', 'later');
      DELETE FROM ${name} WHERE w = '~'`,
  );
  const id = await mistaken('app', setup, mistake);
  await sql('app', later);
  await sql('wanted', setup, later);
  t.match(await undo('app', id, '--yes'), { code: 0, err: 'clustered: restore 3 deleted rows' });
  const all = `${each((name) => `SELECT * FROM ${name} ORDER BY w`)}; SELECT * FROM log; PRAGMA integrity_check`;
  t.equal(await sql('app', all), await sql('wanted', all));

  const [drop] = await commits('app', `BEGIN; ${each((name) => `DROP TABLE ${name}`)}; COMMIT`);
  t.match(await undo('app', drop.id, '--yes'), { code: 0 });
  t.equal(await sql('app', all), await sql('wanted', all));
});

t.test('a key that is equal under its collation is in use', async (t) => {
  const setup = `CREATE TABLE t (w TEXT COLLATE unicode_nocase PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES ('Ä')`;
  const id = await mistaken('equal', setup, 'DELETE FROM t');
  await sql('equal', "INSERT INTO t VALUES ('ä')");
  t.match(await undo('equal', id, '--yes'), { code: 1, err: 'its id has been reused' });
});

const posts = `CREATE TABLE posts (id INTEGER PRIMARY KEY, body); INSERT INTO posts VALUES (1, 'tea'), (2, 'milk')`;
const mistake = 'DELETE FROM posts WHERE id = 1';
const full = { skip: noFullEngine };

t.test('the tables of other modules are refused, but not their neighbors', full, async (t) => {
  const setup = `${posts};
    CREATE VIRTUAL TABLE pages USING fts4 (body); INSERT INTO pages VALUES ('tea');
    CREATE VIRTUAL TABLE shapes USING geopoly (name); INSERT INTO shapes VALUES ('[[0,0],[1,0],[1,1],[0,0]]', 'corner');
    CREATE VIRTUAL TABLE points USING vec0 (at float[2]); INSERT INTO points (rowid, at) VALUES (7, '[3, 4]')`;
  const advice = {
    pages: '--table pages --copy-to',
    shapes: '--table shapes --copy-to',
    points: '--copy-to cannot read the rows of points.*dqlited restore',
  };
  const names = Object.keys(advice);
  const deletes = names.map((name) => `DELETE FROM ${name}`);
  const id = await mistaken('others', setup, [mistake, ...deletes].join(';'));
  for (const name of names) {
    t.match(await undo('others', id, '--yes', '--table', name), {
      code: 1,
      err: new RegExp(`it changed ${name}, a virtual table other than FTS5.*${advice[name]}`, 's'),
    });
  }
  for (const name of ['pages', 'shapes'])
    await undo('others', id, '--yes', '--table', name, '--copy-to', `old_${name}`);
  t.match(await undo('others', id, '--yes', '--table', 'posts'), { code: 0 });
  const queries =
    'SELECT count(*) FROM posts; SELECT * FROM old_pages; SELECT name, geopoly_area(_shape) FROM old_shapes';
  t.equal(await sql('others', queries), '2\n1|tea\ncorner|0.5');
});

t.test('an FTS4 index of a table is the cause of a refusal', full, async (t) => {
  const index = "CREATE VIRTUAL TABLE search USING fts4 (body, content='posts')";
  const rebuild = "INSERT INTO search (search) VALUES ('rebuild')";
  const triggers = `
    CREATE TRIGGER added AFTER INSERT ON posts BEGIN INSERT INTO search (docid, body) VALUES (new.id, new.body); END;
    CREATE TRIGGER removed BEFORE DELETE ON posts BEGIN DELETE FROM search WHERE docid = old.id; END`;
  const filled = `${index}; ${rebuild}`;
  const histories = [
    ['fed', `${filled}; ${triggers}`, 'SELECT 1'],
    ['rebuilt', filled, rebuild],
    ['created', 'SELECT 1', filled],
    ['triggered', 'SELECT 1', `${filled}; ${triggers}`],
  ];
  for (const [name, earlier, later] of histories) {
    const id = await mistaken(name, `${posts}; ${earlier}`, mistake);
    await sql(name, later);
    const err = /because the full-text index search .*--no-strict.*--table posts --copy-to/s;
    t.match(await undo(name, id, '--yes'), { code: 1, err }, name);
    t.match(await undo(name, id, '--yes', '--no-strict'), { code: 0, err: 'fill it again' }, name);
    const found = "SELECT docid FROM search WHERE body MATCH 'tea OR milk'";
    t.equal(await sql(name, rebuild, found), '1\n2', name);
  }
});
