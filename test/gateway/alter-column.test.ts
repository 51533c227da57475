import t from 'tap';
import { sampleOf } from '../support/settings.ts';
import { Harness } from './harness.ts';

const schema = `CREATE TABLE parents (id INTEGER PRIMARY KEY); INSERT INTO parents VALUES (1);
  CREATE TABLE "the users" (id INTEGER PRIMARY KEY AUTOINCREMENT, name text /* a, b */, age text DEFAULT (max(1, 2)), mail text UNIQUE, parent,
    CHECK ("the users".id > 0));
  CREATE INDEX by_age ON "the users" (age); CREATE INDEX by_name ON "the users" (name); CREATE TABLE audit (id);
  INSERT INTO "the users" (name, age) VALUES ('bo', '10'), ('Al', '9'), ('Cy', NULL);
  CREATE TRIGGER audited AFTER UPDATE ON "the users" BEGIN INSERT INTO audit VALUES (NEW.id); END`;
const alter = (column, definition) =>
  `ALTER TABLE "the users" ALTER COLUMN "${column}" TO "${column}" ${definition}`;
const text = "SELECT sql FROM sqlite_master WHERE name = 'the users'";

const variants = sampleOf('ALTER_COLUMN_VARIANTS', [['none'], ['all'], ['all', true]], 2);

for (const [moving, otherEngine] of variants) {
  const open = async () => {
    const harness = new Harness({ moving, otherEngine });
    const [client, other] = [await harness.open(), await harness.open()];
    await client.exec(schema);
    await other.exec('DELETE FROM "the users" WHERE id = 0');
    return { client, other };
  };
  const where = `${moving} ${otherEngine ?? ''}`;

  t.test(
    `ALTER COLUMN changes constraints, defaults, types and collations: ${where}`,
    async (t) => {
      const { client, other } = await open();
      const changes = [
        alter('name', "text NOT NULL DEFAULT 'x' COLLATE NOCASE"),
        alter('age', 'integer CHECK (age < 200)'),
        'alter table main."THE USERS" alter parent to parent REFERENCES parents (id)',
      ];
      t.match(await client.exec(changes.join('; -- next\n')), /^result/);
      t.equal(await other.query('SELECT name FROM "the users" ORDER BY name'), 'Al bo Cy');
      t.equal(await other.query('SELECT age FROM "the users" WHERE age > 0 ORDER BY age'), '9 10');
      t.match(await other.exec('INSERT INTO "the users" (name) VALUES (NULL)'), /NOT NULL/);
      t.match(await other.exec('INSERT INTO "the users" (age) VALUES (200)'), /CHECK/);
      t.match(await client.exec('INSERT INTO "the users" (parent) VALUES (7)'), /FOREIGN KEY/);
      t.equal(
        await other.query('INSERT INTO "the users" DEFAULT VALUES RETURNING name, age'),
        'x|null',
      );
      t.equal(await client.query('PRAGMA integrity_check'), 'ok');
      t.equal(await client.query('SELECT count(*) FROM audit'), '0', 'no trigger has run');
      await client.exec('UPDATE "the users" SET age = 1 WHERE id = 1');
      t.equal(await client.query('SELECT count(*) FROM audit'), '1');
    },
  );

  t.test(
    `another default leaves the rows from before an ADD COLUMN as they are: ${where}`,
    async (t) => {
      const { client } = await open();
      await client.exec(
        `ALTER TABLE "the users" ADD role DEFAULT 'guest'; ${alter('role', "DEFAULT 'admin'")}`,
      );
      t.equal(await client.query('SELECT DISTINCT role FROM "the users"'), 'guest');
    },
  );

  t.test(
    `a change that cannot be made names its cause, and changes nothing: ${where}`,
    async (t) => {
      const { client } = await open();
      const before = await client.query(text);
      const refusals = [
        [
          alter('age', 'text NOT NULL'),
          /NOT NULL constraint failed: the users.age: a row does not fit/,
        ],
        [alter('name', 'text UNIQUE'), /cannot change whether name is a key/],
        [alter('mail', 'text'), /cannot change whether mail is a key/],
        [alter('id', 'INT PRIMARY KEY'), /cannot change whether id is a key/],
        [alter('age', 'AS (id)'), /cannot change whether age is a key/],
        [alter('age', 'CHECK (nothing_else > 0)'), /no such column: nothing_else/],
        [alter('age', 'text DEFAULT'), /syntax error/],
        [alter('age', 'text, more text'), /syntax error/],
        [alter('none', 'text'), /no such column: "none"/],
        ['ALTER TABLE none ALTER COLUMN a TO a', /no such table: none/],
        ['ALTER TABLE parents ALTER COLUMN id TO other', /cannot rename/],
      ];
      for (const begin of ['', 'BEGIN']) {
        await client.exec(begin);
        for (const [sql, message] of refusals) t.match(await client.exec(sql), message, sql);
      }
      t.match(await client.exec(`${alter('name', 'NOT NULL')}; ROLLBACK`), /^result/);
      t.equal(await client.query(text), before);
      t.match(await client.exec('INSERT INTO "the users" (name) VALUES (NULL)'), /^result/);
      t.match(await client.exec('DELETE FROM sqlite_master'), /may not be modified/);
      t.equal(await client.query('PRAGMA integrity_check'), 'ok');
    },
  );
}

t.test('a vector index follows the dimensions of its column', async (t) => {
  const client = await new Harness().open();
  await client.exec(`CREATE TABLE e (v F32_BLOB(3)); CREATE INDEX near ON e (libsql_vector_idx(v));
    INSERT INTO e VALUES (vector('[1, 2, 3]'))`);
  const alter = 'ALTER TABLE e ALTER COLUMN v TO v F32_BLOB(4)';
  t.match(await client.exec(alter), /^failure .*dimensions/);
  t.match(await client.exec(`DELETE FROM e; ${alter}`), /^result/);
  t.match(await client.exec("INSERT INTO e VALUES (vector('[1, 2, 3]'))"), /^failure .*dimensions/);
  t.match(await client.exec("INSERT INTO e VALUES (vector('[1, 2, 3, 4]'))"), /^result/);
  t.equal(await client.query("SELECT id FROM vector_top_k('near', '[1, 1, 1, 1]', 1)"), '1');
});

t.test('a temporary table of the same name is not in the way', async (t) => {
  const client = await new Harness().open();
  await client.exec(`CREATE TABLE t (a text); INSERT INTO t VALUES ('1');
    CREATE TEMP TABLE t (b text); INSERT INTO temp.t VALUES ('2')`);
  t.match(await client.exec('ALTER TABLE main.t ALTER COLUMN a TO a integer'), /^result/);
  t.equal(await client.query('SELECT typeof(a), typeof(b) FROM main.t, temp.t'), 'integer|text');
});
