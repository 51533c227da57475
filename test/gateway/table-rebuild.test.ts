import t from 'tap';
import { keepChildRowsHint } from '../../src/base/sql-hints.ts';
import { request } from '../support/wire.ts';
import { Harness } from './harness.ts';

const schema = `CREATE TABLE "Parent's" (id INTEGER PRIMARY KEY); INSERT INTO "Parent's" VALUES (1), (2);
  CREATE TABLE cascading (p REFERENCES "Parent's" ON DELETE CASCADE); INSERT INTO cascading VALUES (1);
  CREATE TABLE nulled (p REFERENCES "Parent's" ON DELETE SET NULL); INSERT INTO nulled VALUES (2)`;
const children = 'SELECT * FROM cascading UNION ALL SELECT * FROM nulled';

const rebuild = (name) => [
  `CREATE TABLE "${name}" (id INTEGER PRIMARY KEY, more)`,
  `INSERT INTO "${name}" SELECT id, 0 FROM "Parent's"`,
  `DROP TABLE "parent's"`,
  `ALTER TABLE "${name}" RENAME TO "Parent's"`,
];

for (const [moving, otherEngine] of [['none'], ['all'], ['all', true]]) {
  t.test(
    `DROP TABLE spares the children of a table that is being rebuilt: ${moving} ${otherEngine ?? ''}`,
    async (t) => {
      for (const prefix of ['__new_', 'unusual']) {
        const steps = rebuild(`${prefix}Parent's`);
        for (const texts of [
          ['BEGIN', ...steps, 'COMMIT'],
          ['BEGIN', 'PRAGMA foreign_keys=OFF', ...steps, 'COMMIT'],
          ...(prefix === '__new_' ? [steps, steps.map((sql) => `BEGIN; ${sql}; COMMIT`)] : []),
        ]) {
          const client = await new Harness({ moving, otherEngine }).open();
          await client.exec(
            `${schema}; CREATE TABLE plain (p REFERENCES "Parent's"); INSERT INTO plain VALUES (1)`,
          );
          for (const sql of texts) t.match(await client.exec(sql), /^result/, sql);
          t.equal(await client.query(children), '1 2');
          t.match(
            await client.exec('INSERT INTO cascading VALUES (9)'),
            /FOREIGN KEY/,
            'foreign keys are on again',
          );
        }
      }
    },
  );
}

const users = (name) => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, name)`;
const posts = (name) =>
  `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE)`;
const blog = `${users('users')}; ${posts('posts')};
  INSERT INTO users VALUES (1, 'Ann'), (2, 'Bob'); INSERT INTO posts VALUES (1, 1), (2, 2)`;
const copy = (to, query = '* FROM users') => `${users(to)}; INSERT INTO ${to} SELECT ${query}`;
const swap = (from, to = 'users') => `DROP TABLE ${to}; ALTER TABLE ${from} RENAME TO ${to}`;
const disguised = (to, from) =>
  `CREATE TABLE ${to} (id INTEGER PRIMARY KEY, code); INSERT INTO ${to} SELECT id, hex(name) FROM ${from}`;
const converted = `${disguised('x', 'users')}; ${swap('x')}`;
const lost =
  /^failure 787 .*users was rebuilt, but DROP TABLE \w+ deleted or changed rows of posts/;

/** Each migration, with the number of posts that it leaves or the error of its transaction. */
const migrations = {
  'renamed and retyped columns': [
    `CREATE TABLE x (k TEXT PRIMARY KEY, added, label); INSERT INTO x SELECT id, 0, name FROM users; ${swap('x')}`,
    2,
  ],
  'a new reference to itself': [
    `CREATE TABLE x (id INTEGER PRIMARY KEY, name, boss REFERENCES users); INSERT INTO x SELECT *, NULL FROM users; ${swap('x')}`,
    2,
  ],
  'a temporary copy': [
    `CREATE TEMP TABLE x AS SELECT * FROM users; DROP TABLE IF EXISTS main.users; ${copy('users', '* FROM x')}`,
    2,
  ],
  'parent and child together': [
    `${copy('x')}; ${posts('y')}; INSERT INTO y SELECT * FROM posts; ${swap('x')}; ${swap('y', 'posts')}`,
    2,
  ],
  'converted values in a scratch table that is not the newest': [
    `${copy('__new_users', 'id, hex(name) FROM users')}; CREATE TABLE other (x PRIMARY KEY); ${swap('__new_users')}`,
    2,
  ],
  'converted values in the same columns': [
    `${copy('x', 'id, hex(name) FROM users')}; ${swap('x')}`,
    2,
  ],
  'children that are saved and restored': [
    `CREATE TEMP TABLE saved AS SELECT * FROM posts; ${copy('x')}; ${swap('x')}; INSERT INTO posts SELECT * FROM saved`,
    2,
  ],
  'the same, with a generated column and new ids': [
    `ALTER TABLE posts ADD twice AS (2 * id); ${copy('x')}; CREATE TABLE saved AS SELECT * FROM posts;
      ${swap('x')}; INSERT INTO posts (user) SELECT user FROM saved`,
    2,
  ],
  'children that are saved but not restored': [
    `CREATE TABLE saved AS SELECT * FROM posts; ${copy('x')}; ${swap('x')}`,
    lost,
  ],
  'grandchildren that are not saved': [
    `CREATE TABLE likes (post REFERENCES posts ON DELETE CASCADE); INSERT INTO likes VALUES (1);
      CREATE TABLE saved AS SELECT * FROM posts; ${copy('x')}; ${swap('x')}`,
    /of likes, which has none/,
  ],
  'a history of the children that is not restored': [
    `CREATE TABLE history AS SELECT *, 0 AS at FROM posts; ${copy('x')}; ${swap('x')}`,
    lost,
  ],
  'the same, if the migration tries to turn foreign keys off': [
    `PRAGMA foreign_keys=OFF; CREATE TABLE history AS SELECT *, 0 AS at FROM posts; ${copy('x')}; ${swap('x')}`,
    2,
  ],
  'children that are saved under other column names': [
    `CREATE TABLE saved (who); INSERT INTO saved SELECT user FROM posts; ${copy('x')}; ${swap('x')};
      INSERT INTO posts (user) SELECT * FROM saved`,
    2,
  ],
  'children that are attached to renumbered parents by name': [
    `CREATE TEMP TABLE saved AS SELECT name FROM posts JOIN users ON user = users.id;
      ${copy('x', '3 - id, name FROM users')}; ${swap('x')};
      INSERT INTO posts (user) SELECT id FROM saved JOIN users USING (name)`,
    2,
  ],
  'children that the client inserts again': [
    `${copy('x')}; ${swap('x')}; INSERT INTO posts (user) VALUES (1), (2)`,
    /it is unclear whether DROP TABLE users was meant to delete the old rows of posts/,
  ],
  'new children, if the migration tries to turn foreign keys off': [
    `PRAGMA foreign_keys=0; ${copy('x')}; ${swap('x')}; INSERT INTO posts (user) VALUES (1)`,
    3,
  ],
  'a new lookup table': [
    `CREATE TABLE roles (id INTEGER PRIMARY KEY); INSERT INTO roles VALUES (7); ${copy('x')}; ${swap('x')}`,
    2,
  ],
  'a copy without the rows that nothing refers to': [
    `DELETE FROM posts WHERE user = 2; ${copy('x', '* FROM users LIMIT 1')}; ${swap('x')}`,
    1,
  ],
  'converted values in other columns': [converted, lost],
  'converted values, and then a rebuild of the child': [
    `${converted}; ${posts('y')}; INSERT INTO y SELECT * FROM posts; ${swap('y', 'posts')}`,
    lost,
  ],
  'a child that is copied out and back after the loss': [
    `${converted}; CREATE TEMP TABLE IF NOT EXISTS y (id, user); INSERT INTO y SELECT * FROM posts;
      DROP TABLE posts; ${posts('posts')}; INSERT INTO posts SELECT * FROM y; DROP TABLE y`,
    lost,
  ],
  'the same, through a copy that stays': [
    `${converted}; CREATE TABLE y AS SELECT * FROM posts;
      DROP TABLE posts; ${posts('posts')}; INSERT INTO posts SELECT * FROM y`,
    lost,
  ],
  'rows that the client holds': [`DROP TABLE users; ${copy('users', "1, 'Ann'")}`, lost],
  'a partial copy': [
    `${copy('x', '* FROM users LIMIT 1')}; ${swap('x')}`,
    /without some rows that posts refers to/,
  ],
  'the original is renamed first': [
    `ALTER TABLE users RENAME TO x; ${copy('users', '* FROM x')}; DROP TABLE x`,
    /posts still refers to it/,
  ],
  'the same, with converted values': [
    `ALTER TABLE users RENAME TO x; ${disguised('users', 'x')}; DROP TABLE x`,
    lost,
  ],
  'a rebuild that is undone': [
    `SAVEPOINT s; ${converted}; ROLLBACK TO s; DELETE FROM posts WHERE id = 1; RELEASE s`,
    1,
  ],
  'a drop after archiving': [
    'CREATE TABLE users_archive AS SELECT * FROM users; DROP TABLE users',
    0,
  ],
  'a table that is archived and emptied': [
    `CREATE TABLE x AS SELECT * FROM users; DROP TABLE users; ${users('users')}; INSERT INTO x SELECT * FROM users`,
    0,
  ],
  'a drop beside a table with a similar name': [
    `${copy('_admin_users', "7, 'Cy'")}; DROP TABLE users`,
    0,
  ],
  'a table that is restored from its archive': [
    `CREATE TABLE x AS SELECT * FROM users; DROP TABLE users; ${copy('users', '* FROM x')}`,
    lost,
  ],
  'a drop with the hint': [
    `SELECT 1 WHERE 0;${keepChildRowsHint}DROP TABLE users; ${copy('users', "id, 'Cy' FROM posts")}`,
    2,
  ],
  'a plain drop': ['DROP TABLE users', 0],
  'a drop beside an unrelated table': [`${disguised('tags', 'users')}; DROP TABLE users`, 0],
  'a table that is emptied': [`DROP TABLE users; ${users('users')}`, 0],
  'a reset of all tables': [
    `DROP TABLE users; ${copy('users', "1, 'Cy'")}; DROP TABLE posts; ${posts('posts')}`,
    0,
  ],
};

for (const moving of ['none', 'some', 'all']) {
  t.test(
    `a rebuild keeps the child rows or fails, and other drops cascade: ${moving}`,
    async (t) => {
      const harness = new Harness({ moving });
      for (const [name, [sql, outcome]] of Object.entries(migrations)) {
        const fails = outcome instanceof RegExp;
        for (const [i, script] of [
          `BEGIN; ${sql}; COMMIT`,
          `SAVEPOINT m; ${sql}; RELEASE m`,
        ].entries()) {
          const client = await harness.open(`${name} ${i}`);
          await client.exec(blog);
          t.match(await client.exec(script), fails ? outcome : /^result/, `${name} ${i}`);
          await client.exec('ROLLBACK');
          t.equal(
            await client.query('SELECT count(*) FROM posts'),
            `${fails ? 2 : outcome}`,
            `${name} ${i}`,
          );
          t.match(
            await client.exec('BEGIN; COMMIT'),
            /^result/,
            'no check outlives its transaction',
          );
        }
      }
    },
  );
}

for (const moving of ['none', 'all']) {
  t.test(`an explicit foreign_keys=ON is obeyed despite a copy: ${moving}`, async (t) => {
    const client = await new Harness({ moving }).open();
    await client.exec(`PRAGMA foreign_keys=ON; ${blog}; ${copy('x')}`);
    t.match(await client.exec(`BEGIN; ${swap('x')}; COMMIT`), lost);
    await client.exec('ROLLBACK');
    t.match(await client.exec('DROP TABLE users'), /^result/);
    t.equal(await client.query('SELECT count(*) FROM posts'), '0');
  });

  t.test(
    `outside a transaction, a drop that may be part of a rebuild is refused: ${moving}`,
    async (t) => {
      const client = await new Harness({ moving }).open();
      await client.exec(`${blog}; ${copy('x')}`);
      for (const sql of ['DROP TABLE users', 'BEGIN; DROP TABLE users; COMMIT']) {
        t.match(await client.exec(sql), /^failure 787 .*users has the copy x, and rows of posts/);
        await client.exec('ROLLBACK');
        t.equal(
          await client.query('SELECT count(*) FROM posts JOIN users ON user = users.id'),
          '2',
        );
      }
      t.match(await client.exec(`PRAGMA foreign_keys=OFF; ${swap('x')}`), /^result/);
      t.equal(await client.query('SELECT user FROM posts'), '1 2');
    },
  );

  t.test(`so is one beside a copy whose values were all converted: ${moving}`, async (t) => {
    const harness = new Harness({ moving });
    const more = "INSERT INTO users SELECT value, 'u' || value FROM generate_series(3, 40)";
    for (const [name, sql] of Object.entries({
      namesake: disguised('users_v2', 'users LIMIT 1'),
      large: `${more}; ${disguised('x', 'users')}`,
    })) {
      const client = await harness.open(name);
      await client.exec(`${blog}; ${sql}`);
      for (const drop of ['DROP TABLE users', 'BEGIN; DROP TABLE users; COMMIT']) {
        t.match(await client.exec(drop), /^failure 787 .*users has the copy/, name);
        await client.exec('ROLLBACK');
      }
      t.equal(await client.query('SELECT count(*) FROM posts'), '2', name);
    }
  });

  t.test(`so is one that the rest of its script refills from a backup: ${moving}`, async (t) => {
    const backup = 'CREATE TABLE x AS SELECT * FROM users';
    for (const script of [
      `${backup}; DROP TABLE users; ${copy('users', '* FROM x')}`,
      `${backup}; DROP TABLE IF EXISTS main.[users]; ${users('users')}; INSERT OR IGNORE INTO main."Users" SELECT * FROM x`,
      `${backup}; DROP TABLE users; CREATE TABLE IF NOT EXISTS users AS SELECT * FROM x`,
      `${backup}; ${swap('x')}`,
      `${backup}; BEGIN; DROP TABLE users; ${users('users')}; COMMIT; INSERT INTO users SELECT * FROM x`,
      converted,
    ]) {
      const client = await new Harness({ moving }).open();
      await client.exec(blog);
      t.match(await client.exec(script), /^failure 787 .*users has the copy x/, script);
      await client.exec('ROLLBACK');
      t.equal(await client.query('SELECT count(*) FROM posts'), '2', script);
    }
  });

  t.test(`a transaction may drop a copied table with its children: ${moving}`, async (t) => {
    const client = await new Harness({ moving }).open();
    await client.exec(`${blog}; ${copy('x')}`);
    t.match(await client.exec('BEGIN; DROP TABLE users; DROP TABLE posts; COMMIT'), /^result/);
  });

  t.test(`outside a transaction, other drops work as in SQLite: ${moving}`, async (t) => {
    const harness = new Harness({ moving });
    for (const name of [
      'children that are saved and restored',
      'a drop after archiving',
      'a table that is archived and emptied',
      'a drop beside a table with a similar name',
      'a drop beside an unrelated table',
      'a drop with the hint',
      'a reset of all tables',
    ]) {
      const [sql, posts] = migrations[name];
      const client = await harness.open(name);
      t.match(await client.exec(`${blog}; ${sql}`), /^result/, name);
      t.equal(await client.query('SELECT count(*) FROM posts'), String(posts), name);
    }
  });
}

t.test('a DROP TABLE that was prepared before the table existed spares its children', async (t) => {
  const client = await new Harness().open();
  client.send(request.prepare('DROP TABLE IF EXISTS users'));
  const { statement } = await client.expect('statement');
  await client.exec(`${blog}; BEGIN; ${copy('x')}`);
  client.send(request.exec(statement, []));
  await client.expect('result');
  t.equal(await client.query('SELECT count(*) FROM posts'), '2');
});
