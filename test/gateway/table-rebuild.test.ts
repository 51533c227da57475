// Plan: long

import t from 'tap';
import { keepChildRowsHint } from '../../src/base/sql-hints.ts';
import { isNightly, nightlyOnly } from '../support/settings.ts';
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
    otherEngine ? nightlyOnly : {},
    async (t) => {
      const harness = new Harness({ moving, otherEngine });
      let databases = 0;
      for (const prefix of ['__new_', 'unusual']) {
        const steps = rebuild(`${prefix}Parent's`);
        for (const texts of [
          ['BEGIN', ...steps, 'COMMIT'],
          ['BEGIN', 'PRAGMA foreign_keys=OFF', ...steps, 'COMMIT'],
          ...(prefix === '__new_' ? [steps, steps.map((sql) => `BEGIN; ${sql}; COMMIT`)] : []),
        ]) {
          const client = await harness.open(`db${databases++}`);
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

const fillAndDrop = 'INSERT INTO x SELECT * FROM users; DROP TABLE users';
const rename = 'ALTER TABLE x RENAME TO users';
const older = users('x');
const forbidding = `${older}; CREATE TABLE likes (user REFERENCES users); INSERT INTO likes VALUES (1)`;

/**
 * Each migration, with the number of posts that it leaves or the error of its transaction, and the
 * statements that precede the transaction.
 */
const migrations = {
  'an older copy': [`${fillAndDrop}; ${rename}`, 2, older],
  'an older copy, where a key forbids the drop': [`${fillAndDrop}; ${rename}`, 2, forbidding],
  'a copy of only the rowids': [`${copy('x', 'rowid, 0 FROM users')}; ${swap('x')}`, 2],
  'a copy that reads no column': [
    `${copy('x', 'row_number() OVER (), 0 FROM users')}; ${swap('x')}`,
    2,
  ],
  'a copy with a count': [
    `${copy('x', 'id, (SELECT count(*) FROM users) FROM users')}; ${swap('x')}`,
    2,
  ],
  'children that are counted, and added to': [
    `CREATE TABLE log AS SELECT count(*) FROM posts; ${copy('x')}; ${swap('x')}; INSERT INTO posts VALUES (3, 1)`,
    3,
  ],
  'an older archive': [`${fillAndDrop}; ${copy('users', "1, 'Cy'")}`, 0, older],
  'an older archive, where a key forbids the drop': [
    `${fillAndDrop}; ${copy('users', "1, 'Cy'")}`,
    /^failure 787/,
    forbidding,
  ],
  'an older archive, and another table in its place': [
    `${fillAndDrop}; ALTER TABLE y RENAME TO users`,
    0,
    `${older}; ${copy('y', "1, 'Cy'")}`,
  ],
  'an older copy, with a savepoint around each statement': [
    `SAVEPOINT a; ${fillAndDrop}; RELEASE a; SAVEPOINT a; ${rename}; RELEASE a`,
    2,
    older,
  ],
  'an older copy whose rename is undone': [
    `${fillAndDrop}; SAVEPOINT a; ${rename}; ROLLBACK TO a`,
    0,
    older,
  ],
  'an older copy that is altered after the drop': [
    `${fillAndDrop}; ALTER TABLE x ALTER COLUMN name TO name DEFAULT 'Cy'; ${rename};
      INSERT INTO users (id) VALUES (3); INSERT INTO posts SELECT 3, id FROM users WHERE name = 'Cy'`,
    3,
    older,
  ],
  'older copies of two parents, renamed in the opposite order': [
    `INSERT INTO y SELECT * FROM teams; DROP TABLE teams; ${fillAndDrop}; ${rename}; ALTER TABLE y RENAME TO teams`,
    2,
    `${older}; ${users('y')}; ${copy('teams')}; ALTER TABLE posts ADD team REFERENCES teams ON DELETE CASCADE; UPDATE posts SET team = 1`,
  ],
  'children that are saved in a temporary table of the same name': [
    `CREATE TEMP TABLE posts (id, user); INSERT INTO temp.posts SELECT * FROM main.posts; ${copy('x')}; ${swap('x')};
      INSERT INTO main.posts SELECT * FROM temp.posts; DROP TABLE temp.posts`,
    2,
  ],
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
    2,
  ],
  'children that are saved through nested views': [
    `CREATE VIEW a AS SELECT * FROM posts; CREATE VIEW b AS SELECT * FROM a;
      CREATE TABLE saved AS SELECT b.* FROM users JOIN b ON user = users.id; DROP VIEW b; DROP VIEW a;
      ${copy('x')}; ${swap('x')}; INSERT INTO posts SELECT * FROM saved`,
    2,
  ],
  'grandchildren that are restored first': [
    `CREATE TABLE likes (post REFERENCES posts ON DELETE CASCADE); INSERT INTO likes VALUES (1);
      PRAGMA defer_foreign_keys=ON; CREATE TABLE a AS SELECT * FROM posts; CREATE TABLE b AS SELECT * FROM likes;
      ${copy('x')}; ${swap('x')}; INSERT INTO likes SELECT * FROM b; INSERT INTO posts SELECT * FROM a;
      INSERT INTO posts SELECT NULL, 1 FROM likes`,
    3,
  ],
  'children that only a foreign key check, a trigger or a WHERE clause has read': [
    `CREATE TABLE log (id); CREATE TRIGGER t AFTER INSERT ON posts BEGIN INSERT INTO log VALUES (new.id); END;
      INSERT INTO users VALUES (3, 'Cy'), (4, 'Di'); INSERT INTO posts VALUES (3, 3);
      DELETE FROM posts WHERE id = 1; ${copy('x')}; ${swap('x')}; INSERT INTO posts VALUES (4, 4)`,
    3,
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
  'new children': [`${copy('x')}; ${swap('x')}; INSERT INTO posts (user) VALUES (1)`, 3],
  'new children of a child that was rebuilt first': [
    `${posts('y')}; INSERT INTO y SELECT * FROM posts; ${swap('y', 'posts')};
      ${copy('x')}; ${swap('x')}; INSERT INTO posts (user) VALUES (1)`,
    3,
  ],
  'a refill whose rows refer to later ones': [
    `CREATE TABLE x AS SELECT * FROM users; DROP TABLE users;
      CREATE TABLE users (id INTEGER PRIMARY KEY, name, boss REFERENCES users); INSERT INTO users SELECT *, 2 FROM x`,
    2,
  ],
  'a refill after a deferred violation': [
    `PRAGMA defer_foreign_keys=ON; CREATE TABLE x AS SELECT * FROM users; INSERT INTO posts VALUES (3, 3);
      DROP TABLE users; ${copy('users', '* FROM x')}; INSERT INTO users VALUES (3, 'Cy')`,
    3,
  ],
  'a deferred violation that is repaired before the copy is renamed': [
    `CREATE TABLE likes (user REFERENCES users DEFERRABLE INITIALLY DEFERRED); INSERT INTO likes VALUES (3);
      ${copy('x')}; INSERT INTO x VALUES (3, 'Cy'); ${swap('x')}`,
    2,
  ],
  'a new lookup table': [
    `CREATE TABLE roles (id INTEGER PRIMARY KEY); INSERT INTO roles VALUES (7); ${copy('x')}; ${swap('x')}`,
    2,
  ],
  'a copy without the rows that nothing refers to': [
    `DELETE FROM posts WHERE user = 2; ${copy('x', '* FROM users LIMIT 1')}; ${swap('x')}`,
    1,
  ],
  'converted values in other columns': [converted, 2],
  'converted values, and then a rebuild of the child': [
    `${converted}; ${posts('y')}; INSERT INTO y SELECT * FROM posts; ${swap('y', 'posts')}`,
    2,
  ],
  'a table that is replaced without a copy': [`DROP TABLE users; ${copy('users', "1, 'Cy'")}`, 0],
  'a partial copy': [`${copy('x', '* FROM users LIMIT 1')}; ${swap('x')}`, 1],
  'a partial copy, where a key forbids the loss': [
    `CREATE TABLE likes (post REFERENCES posts); INSERT INTO likes VALUES (2);
      ${copy('x', '* FROM users LIMIT 1')}; ${swap('x')}`,
    /^failure 787 .*rows of likes refer to rows of posts that are gone/,
  ],
  'the original is renamed first, so that the children follow it': [
    `ALTER TABLE users RENAME TO x; ${copy('users', '* FROM x')}; DROP TABLE x`,
    0,
  ],
  'a drop for good, with two keys to it whose default has no parent': [
    `CREATE TABLE pairs (a DEFAULT 1 REFERENCES users ON DELETE SET DEFAULT, b REFERENCES users ON DELETE SET NULL);
      INSERT INTO pairs VALUES (2, 2); CREATE TRIGGER t AFTER INSERT ON pairs BEGIN SELECT 1; END;
      ${copy('x')}; DROP TABLE users`,
    /^failure 787 .*rows of pairs refer to rows of users that are gone/,
  ],
  'a copy that is undone': [
    `SAVEPOINT s; ${copy('x')}; ROLLBACK TO s; DROP TABLE users; ${copy('users', "1, 'Cy'")}`,
    0,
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
    2,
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

for (const [moving, otherEngine] of [['none'], ['some'], ['all'], ['all', true]]) {
  // CI covers one way to begin a transaction on the main thread, and the other with moves.
  const ways = isNightly ? [0, 1] : [moving === 'all' ? 1 : 0];
  t.test(
    `a rebuild keeps the child rows, and other drops cascade: ${moving} ${otherEngine ?? ''}`,
    moving === 'some' || otherEngine ? nightlyOnly : {},
    async (t) => {
      const harness = new Harness({ moving, otherEngine, machineLimits: { maxDatabases: 200 } });
      for (const [name, [sql, outcome, before = '']] of Object.entries(migrations)) {
        const fails = outcome instanceof RegExp;
        for (const i of ways) {
          const script = [`BEGIN; ${sql}; COMMIT`, `SAVEPOINT m; ${sql}; RELEASE m`][i];
          const client = await harness.open(`${name} ${i}`);
          t.match(await client.exec(`${blog}; ${before}`), /^result/);
          t.match(await client.exec(script), fails ? outcome : /^result/, `${name} ${i}`);
          t.equal(
            await client.query('SELECT count(*) FROM posts'),
            `${fails ? 2 : outcome}`,
            `${name} ${i}`,
          );
          t.match(await client.exec('BEGIN; COMMIT'), /^result/, 'the transaction has ended');
        }
      }
    },
  );
}

for (const moving of ['none', 'all']) {
  t.test(`the rule holds after PRAGMA foreign_keys=ON: ${moving}`, async (t) => {
    const client = await new Harness({ moving }).open();
    await client.exec(`PRAGMA foreign_keys=ON; ${blog}; BEGIN; ${copy('x')}; ${swap('x')}; COMMIT`);
    t.equal(await client.query('SELECT count(*) FROM posts'), '2');
  });

  t.test(`a client may read the children and restore them itself: ${moving}`, async (t) => {
    const harness = new Harness({ moving });
    for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
      const client = await harness.open(begin);
      await client.exec(blog);
      // The second round runs cached statements.
      for (let round = 0; round < 2; round++) {
        await client.exec(begin);
        t.equal(await client.query('SELECT * FROM posts'), '1|1 2|2');
        await client.exec(`${copy('x')}; ${swap('x')}`);
        t.match(await client.exec('INSERT INTO posts VALUES (1, 1), (2, 2); COMMIT'), /^result/);
      }
    }
  });

  t.test(`rows that had no parent before a rebuild are left alone: ${moving}`, async (t) => {
    const client = await new Harness({ moving }).open();
    await client.exec(
      `${blog}; PRAGMA foreign_keys=OFF; INSERT INTO posts VALUES (3, 9); PRAGMA foreign_keys=ON`,
    );
    await client.exec(`BEGIN; ${copy('x', '* FROM users LIMIT 1')}; ${swap('x')}; COMMIT`);
    t.equal(await client.query('SELECT id FROM posts'), '1 3');
  });

  t.test(`a drop reports its effects once it has committed: ${moving}`, async (t) => {
    const harness = new Harness({ moving });
    const likes =
      'CREATE TABLE likes (post REFERENCES posts ON DELETE SET NULL); INSERT INTO likes VALUES (1), (NULL)';
    const children = [
      { table: 'posts', deleted: 2, changed: 0 },
      { table: 'likes', deleted: 0, changed: 1 },
    ];
    for (const [sql, reports] of Object.entries({
      'PRAGMA foreign_keys=ON; DROP TABLE users': [{ table: 'users', children }],
      'BEGIN; DROP TABLE users; SELECT 1 WHERE 0; COMMIT': [{ table: 'users', children }],
      [`BEGIN; ${copy('x')}; DROP TABLE users; COMMIT`]: [
        { table: 'users' },
        { table: 'users', children },
      ],
      'BEGIN; DROP TABLE users; ROLLBACK': [],
      'SAVEPOINT s; DROP TABLE users; ROLLBACK TO s; RELEASE s': [],
      'DELETE FROM posts; DROP TABLE users': [],
    })) {
      const client = await harness.open(sql);
      t.match(await client.exec(`${blog}; ${likes}; ${sql}`), /^result/);
      t.strictSame(harness.dropReports.splice(0), reports, sql);
    }
  });

  t.test(`a transaction may drop a copied table with its children: ${moving}`, async (t) => {
    const client = await new Harness({ moving }).open();
    await client.exec(`${blog}; ${copy('x')}`);
    t.match(await client.exec('BEGIN; DROP TABLE users; DROP TABLE posts; COMMIT'), /^result/);
  });

  t.test(`a drop outside a transaction spares the rows of other tables: ${moving}`, async (t) => {
    const harness = new Harness({ moving });
    for (const action of ['CASCADE', 'SET NULL', 'SET DEFAULT']) {
      const client = await harness.open(action);
      await client.exec(`CREATE TABLE teams (id INTEGER PRIMARY KEY, up REFERENCES teams ON DELETE CASCADE);
        CREATE TABLE members (team REFERENCES teams ON DELETE ${action});
        INSERT INTO teams VALUES (1, NULL), (2, 1); INSERT INTO members VALUES (1), (2), (NULL);
        CREATE TABLE saved AS SELECT * FROM teams`);
      const refusal = /rows of members depend on teams.*foreign_keys=OFF.*foreign_keys=ON/;
      t.match(await client.exec('DROP TABLE teams'), refusal, action);
      t.equal(await client.query('SELECT count(*) FROM members JOIN teams ON id = team'), '2');
      await client.exec('DELETE FROM members WHERE team NOT NULL');
      t.match(await client.exec('DROP TABLE teams'), /^result/, 'no row depends on the table');
    }
    t.strictSame(harness.dropReports, []);
  });

  t.test(
    `outside a transaction, drops work as in SQLite after the pragma: ${moving}`,
    async (t) => {
      const harness = new Harness({ moving });
      for (const name of [
        'children that are saved and restored',
        'a drop after archiving',
        'a table that is archived and emptied',
        'a drop beside a table with a similar name',
        'a drop beside an unrelated table',
        'a drop with the hint',
        'a table that is replaced without a copy',
        'a reset of all tables',
      ]) {
        const [sql, posts] = migrations[name];
        const client = await harness.open(name);
        t.match(await client.exec(`PRAGMA foreign_keys=ON; ${blog}; ${sql}`), /^result/, name);
        t.equal(await client.query('SELECT count(*) FROM posts'), String(posts), name);
      }
    },
  );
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

t.test('a cached statement fills a copy through a trigger that is newer than it', async (t) => {
  const client = await new Harness().open();
  const fire = 'INSERT INTO events VALUES (1)';
  await client.exec(`CREATE TABLE events (id); CREATE TABLE parent (id INTEGER PRIMARY KEY);
    CREATE TABLE child (id REFERENCES parent ON DELETE CASCADE);
    INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1); BEGIN`);
  await client.exec(fire);
  await client.exec(`CREATE TABLE copy (id INTEGER PRIMARY KEY);
    CREATE TRIGGER x AFTER INSERT ON events BEGIN REPLACE INTO copy VALUES (new.id); END`);
  await client.exec(fire);
  await client.query('SELECT id FROM parent');
  await client.exec(fire);
  t.match(await client.exec('DROP TABLE parent'), /^result/);
  t.equal(await client.query('SELECT count(*) FROM child'), '1');
});

t.test('a statement that reads no column of a table does not copy it', async (t) => {
  const harness = new Harness();
  const views = `CREATE VIEW everyone AS SELECT * FROM users;
    CREATE VIEW total AS SELECT count(*) AS n FROM users`;
  for (const [query, posts] of Object.entries({
    'SELECT count(*) FROM users': '0',
    'SELECT 1 FROM main.USERS LIMIT 1': '0',
    'SELECT count(*) FROM everyone': '0',
    'SELECT n FROM total': '0',
    'SELECT id, (SELECT count(*) FROM users) FROM posts': '0',
    'SELECT name FROM everyone': '2',
    'SELECT id FROM users': '2',
  })) {
    for (const [before, within] of [
      [older, ''],
      ['', older],
    ]) {
      const client = await harness.open(`${query} ${before.length}`);
      await client.exec(`${blog}; ${views}; ${before}; BEGIN`);
      await client.query(query);
      const replace = `INSERT INTO x VALUES (1, 'Cy'), (2, 'Di'); DROP VIEW everyone; DROP VIEW total; ${swap('x')}`;
      t.match(await client.exec(`${within}; ${replace}; COMMIT`), /^result/);
      t.equal(await client.query('SELECT count(*) FROM posts'), posts, `${query} ${within}`);
    }
  }
});
