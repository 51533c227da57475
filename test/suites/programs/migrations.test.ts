// Plan: long

/** Migrations that an earlier release got wrong, and the setting `foreign-keys`, on a real server. */
import t from 'tap';
import { sentenceOf } from '../../../packages/console/src/events.ts';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor } from '../../support/daemon.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { ask } from '../../support/web-client.ts';

const { address, port } = await daemonFor(t);
const plain = async (database, sql) =>
  JSON.parse((await ask(`http://${address}/${database}`, { body: sql })).body);
const count = async (database, table) =>
  (await plain(database, `SELECT count(*) AS n FROM ${table}`))[0].n;
const set = (database, value) =>
  dqlited(['database', 'set', database, 'foreign-keys', value, '-s', address]);

const users = (name) => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, name TEXT)`;
const posts = (action = 'ON DELETE CASCADE') =>
  `CREATE TABLE posts (id INTEGER PRIMARY KEY, user REFERENCES users ${action})`;
const blog = (action?) => `${users('users')}; ${posts(action)};
  INSERT INTO users VALUES (1, 'Ann'), (2, 'Bob'); INSERT INTO posts VALUES (1, 1), (2, 2)`;
const rebuild = (name = 'next') =>
  `${users(name)}; INSERT INTO ${name} SELECT * FROM users; DROP TABLE users; ALTER TABLE ${name} RENAME TO users`;
const refill = `DROP TABLE users; ${users('users')}; INSERT INTO users SELECT * FROM keep; DROP TABLE keep`;

/** Each migration, with its setup and the number of posts that it leaves. */
const migrations = {
  'the copy is created before the transaction': [
    `${blog()}; ${users('next')}`,
    'BEGIN; INSERT INTO next SELECT * FROM users; DROP TABLE users; ALTER TABLE next RENAME TO users; COMMIT',
    2,
  ],
  'child rows are derived from others before a rebuild, and seeded after it': [
    blog(),
    `BEGIN; INSERT INTO posts SELECT 3, user FROM posts WHERE id = 2; ${rebuild()};
      INSERT OR IGNORE INTO posts VALUES (1, 1); COMMIT`,
    3,
  ],
  'an insert does not restore what SET NULL would have unlinked': [
    blog('ON DELETE SET NULL'),
    `BEGIN; SELECT count(*) FROM posts; ${rebuild()}; INSERT INTO posts VALUES (3, 1); COMMIT;
      DELETE FROM posts WHERE user IS NULL`,
    3,
  ],
  'parent and child are renamed and copied, outside a transaction': [
    blog(),
    `ALTER TABLE users RENAME TO users_old; ALTER TABLE posts RENAME TO posts_old; ${users('users')}; ${posts()};
      INSERT INTO users SELECT * FROM users_old; INSERT INTO posts SELECT * FROM posts_old;
      PRAGMA foreign_keys = ON; DROP TABLE users_old; DROP TABLE posts_old`,
    2,
  ],
  'a rebuild under defer_foreign_keys adds a child row': [
    blog(''),
    `BEGIN; PRAGMA defer_foreign_keys = ON; CREATE TEMP TABLE keep AS SELECT * FROM users; ${refill};
      INSERT INTO posts VALUES (3, 1); COMMIT`,
    3,
  ],
  'a rebuild with a deferred key deletes a child row': [
    blog('DEFERRABLE INITIALLY DEFERRED'),
    `BEGIN; CREATE TABLE keep AS SELECT * FROM users; ${refill}; DELETE FROM posts WHERE id = 1; COMMIT`,
    1,
  ],
  'an old orphan does not fail a rebuild that defers and repairs a violation': [
    `PRAGMA foreign_keys = OFF; ${blog()}; INSERT INTO posts VALUES (9, 9); PRAGMA foreign_keys = ON`,
    `BEGIN; PRAGMA defer_foreign_keys = ON; ${rebuild()};
      INSERT INTO posts VALUES (3, 7); INSERT INTO users VALUES (7, 'Cy'); COMMIT`,
    4,
  ],
  'a table that only looks like a copy does not stop a cascade': [
    `${blog()}; ${users('teams')}; INSERT INTO teams VALUES (1, 'Sales'), (2, 'Support')`,
    `BEGIN; PRAGMA foreign_keys = ON; DROP TABLE users; ${users('users')}; INSERT INTO users VALUES (1, 'Cy'), (2, 'Di'); COMMIT`,
    0,
  ],
  'nor does it stop a drop outside a transaction': [
    `${blog()}; INSERT INTO users SELECT value, value FROM generate_series(3, 20);
      CREATE TABLE tags (id INTEGER PRIMARY KEY, label); INSERT INTO tags SELECT id, 'tag' FROM users`,
    'PRAGMA foreign_keys = ON; DROP TABLE IF EXISTS users',
    0,
  ],
  'a backup of a child table has a foreign key of its own': [
    `${blog()}; ${users('readers')}; INSERT INTO readers VALUES (7, 'Cy');
      CREATE TABLE loans (user REFERENCES users ON DELETE CASCADE, reader REFERENCES readers); INSERT INTO loans VALUES (1, 7)`,
    `BEGIN; CREATE TABLE a (id, user); CREATE TABLE b (user, reader REFERENCES readers);
      INSERT INTO a SELECT * FROM posts; INSERT INTO b SELECT * FROM loans; ${rebuild()};
      INSERT INTO posts SELECT * FROM a; INSERT INTO loans SELECT * FROM b;
      INSERT INTO posts SELECT NULL, user FROM loans; COMMIT`,
    3,
  ],
  'one transaction seeds a child table before and after a rebuild': [
    blog(''),
    `BEGIN; INSERT INTO users VALUES (3, 'Cy'), (4, 'Di'); INSERT INTO posts VALUES (3, 3);
      PRAGMA foreign_keys = OFF; ${rebuild()}; INSERT INTO posts VALUES (4, 4); COMMIT`,
    4,
  ],
  'a copy reads through a view with a common table expression': [
    `${blog()}; CREATE VIEW shown AS WITH every AS (SELECT * FROM users) SELECT * FROM every`,
    `BEGIN; ${users('next')}; INSERT INTO next SELECT * FROM shown; DROP VIEW shown;
      DROP TABLE users; ALTER TABLE next RENAME TO users; COMMIT`,
    2,
  ],
  'a child table is rebuilt and counted before its parent is rebuilt': [
    blog(),
    `BEGIN; ${posts().replace('posts', 'copy')}; INSERT INTO copy SELECT * FROM posts; SELECT count(*) FROM copy;
      DROP TABLE posts; ALTER TABLE copy RENAME TO posts; ${rebuild()}; INSERT INTO posts VALUES (3, 1); COMMIT`,
    3,
  ],
  'an UPDATE and a DELETE save no child rows': [
    blog(),
    `BEGIN; DELETE FROM posts WHERE NOT EXISTS (SELECT 1 FROM users WHERE users.id = posts.user);
      UPDATE posts SET user = users.id FROM users WHERE users.id = posts.user;
      ${rebuild()}; INSERT INTO posts VALUES (3, 1); COMMIT`,
    3,
  ],
  'nor does a trigger that reads them': [
    `${blog()}; CREATE TABLE log (id); CREATE TRIGGER logs AFTER INSERT ON posts BEGIN INSERT INTO log VALUES (new.id); END`,
    `BEGIN; INSERT INTO posts SELECT 3, id FROM users LIMIT 1; ${rebuild()}; INSERT INTO posts VALUES (4, 1); COMMIT`,
    4,
  ],
  'a parent is archived and dropped, and then its child': [
    `${users('teams')}; CREATE TABLE users (id INTEGER PRIMARY KEY, team REFERENCES teams ON DELETE CASCADE); ${posts()};
      INSERT INTO teams VALUES (1, 'Sales'); INSERT INTO users VALUES (1, 1), (2, 1); INSERT INTO posts VALUES (1, 1), (2, 2)`,
    'PRAGMA foreign_keys = ON; BEGIN; CREATE TABLE keep AS SELECT * FROM teams; DROP TABLE teams; DROP TABLE users; COMMIT',
    0,
  ],
  'both parents of a table are dropped before either comes back': [
    `${users('users')}; ${users('teams')}; INSERT INTO users VALUES (1, 'Ann'); INSERT INTO teams VALUES (1, 'Sales');
      CREATE TABLE posts (user REFERENCES users ON DELETE SET NULL, team REFERENCES teams ON DELETE CASCADE);
      INSERT INTO posts VALUES (1, 1)`,
    `BEGIN; ${users('a')}; ${users('b')}; INSERT INTO a SELECT * FROM users; INSERT INTO b SELECT * FROM teams;
      DROP TABLE users; DROP TABLE teams; ALTER TABLE a RENAME TO users; ALTER TABLE b RENAME TO teams; COMMIT`,
    1,
  ],
  'a copy without a key is copied back': [
    blog(),
    `BEGIN; CREATE TABLE keep AS SELECT * FROM users; ${refill}; COMMIT`,
    2,
  ],
  'a partial copy of a parent with a composite key leaves a full-text index in step': [
    `CREATE TABLE users (a, b COLLATE NOCASE, UNIQUE (a, b)); INSERT INTO users VALUES (1, 'x'), (1, 'y');
      CREATE TABLE notes (a, b, FOREIGN KEY (a, b) REFERENCES users (a, b) ON DELETE CASCADE);
      INSERT INTO notes VALUES (1, 'X'), (1, 'Y'), (1, NULL);
      CREATE VIRTUAL TABLE posts USING fts5(b); INSERT INTO posts (rowid, b) SELECT rowid, b FROM notes;
      CREATE TRIGGER sync AFTER DELETE ON notes BEGIN DELETE FROM posts WHERE rowid = old.rowid; END`,
    `BEGIN; PRAGMA foreign_keys = ON; CREATE TABLE next (a, b COLLATE NOCASE, UNIQUE (a, b)); INSERT INTO next SELECT * FROM users WHERE b = 'x';
      DROP TABLE users; ALTER TABLE next RENAME TO users; COMMIT`,
    2,
  ],
};

for (const [index, [name, [setup, sql, left]]] of Object.entries(migrations).entries()) {
  t.test(name, async (t) => {
    const database = `migration${index}`;
    t.match(await dqlited(['sql', '-s', address, database, setup, sql]), { code: 0 });
    t.equal(await count(database, 'posts'), left);
  });
}

const reload = `DROP TABLE IF EXISTS users; ${users('users')}; INSERT INTO users VALUES (1, 'Ann'), (2, 'Bob')`;
const withoutKey = `CREATE TABLE y (id INTEGER PRIMARY KEY, user); INSERT INTO y SELECT * FROM posts;
  DROP TABLE posts; ALTER TABLE y RENAME TO posts`;
const restoring = `CREATE TABLE saved AS SELECT * FROM posts; ${rebuild()}; INSERT INTO posts SELECT * FROM saved`;
const partly = rebuild().replace('FROM users', 'FROM users WHERE id = 1');
const [on, off] = ['PRAGMA foreign_keys=ON', 'PRAGMA foreign_keys=OFF'];

/** The statements of a transaction, with the linked posts that it leaves, unless it is refused. */
const drops: Record<string, [sql: string, left: number | 'refused', action?: string]> = {
  'a table is reloaded from an export': [reload, 'refused'],
  'the pragma follows the drop': [`${reload}; ${on}`, 'refused'],
  'the pragma precedes the drop': [`${on}; ${reload}`, 0],
  'the pragma is withdrawn': [
    `${on}; SAVEPOINT s; ${off}; ROLLBACK TO s; RELEASE s; ${reload}`,
    'refused',
  ],
  'the drop is undone': [`SAVEPOINT s; ${reload}; ROLLBACK TO s; RELEASE s`, 2],
  'the child is dropped too': [`${reload}; DROP TABLE posts; ${posts()}`, 0],
  'the child is replaced with its own copy': [
    `${reload}; ALTER TABLE posts RENAME TO old; ${posts()}; INSERT INTO posts SELECT * FROM old; DROP TABLE old`,
    'refused',
  ],
  'references are cleared': [reload, 'refused', 'ON DELETE SET NULL'],
  'cleared references lose their key': [`DROP TABLE users; ${withoutKey}`, 0, 'ON DELETE SET NULL'],
  'a child that has lost rows loses its key': [`DROP TABLE users; ${withoutKey}`, 'refused'],
  'a child that has lost rows loses its key, and gets other rows': [
    'DROP TABLE users; ALTER TABLE posts DROP COLUMN user; INSERT INTO posts VALUES (8), (9)',
    'refused',
  ],
  'the child is replaced with an earlier copy that has no key': [
    withoutKey.replace('DROP', 'DROP TABLE users; DROP'),
    2,
  ],
  'a rebuild leaves out a parent': [`${partly}; ${on}`, 'refused'],
  'a confirmed rebuild leaves out a parent': [
    `${on}; ${partly}; SAVEPOINT s; ${off}; RELEASE s`,
    1,
  ],
  'children are read, and one is added after a rebuild': [
    `SELECT * FROM posts; ${rebuild()}; INSERT INTO posts VALUES (3, 1)`,
    'refused',
  ],
  'children are read, and as many others are added': [
    `SELECT * FROM posts; ${rebuild()}; INSERT INTO posts SELECT id + 10, id FROM users`,
    'refused',
  ],
  'children are read, and others take their keys': [
    `SELECT * FROM posts; ${rebuild()}; INSERT INTO posts SELECT id, 3 - id FROM users`,
    'refused',
  ],
  'children are saved and restored': [restoring, 2],
  'children are restored, and one is added': [`${restoring} UNION SELECT 0, 1`, 3],
  'children are restored, and then changed': [
    `${restoring}; DELETE FROM posts WHERE id = 1; ALTER TABLE posts ADD title`,
    1,
  ],
};

/** Each way to run statements as one transaction. It resolves to the error's message, if any. */
const transactions = {
  'an HTTP script': async (name, sql) => (await plain(name, sql)).message,
  'BEGIN over HTTP': async (name, sql) => (await plain(name, `BEGIN; ${sql}; COMMIT`)).message,
  'a savepoint in the shell': async (name, sql) =>
    (await dqlited(['sql', '-s', address, name, `SAVEPOINT a; ${sql}; RELEASE a`])).err,
  async 'a transaction on an SQL thread'(name, sql) {
    const long = 'CREATE TABLE work AS SELECT sum(value) FROM generate_series(1, 500000)';
    const [first, ...rest] = sql.split(';');
    return (await plain(name, ['BEGIN', first, long, ...rest, 'COMMIT'].join(';'))).message;
  },
};

for (const [way, [how, run]] of Object.entries(transactions).entries()) {
  t.test(`an unconfirmed drop loses no child rows in ${how}`, async (t) => {
    for (const [at, [what, [sql, left, action]]] of Object.entries(drops).entries()) {
      const name = `drop${way}-${at}`;
      await plain(name, blog(action));
      const error = (await run(name, sql)) ?? '';
      t.match(error, left === 'refused' ? /rows of posts depend on users.*OFF.*ON/ : /^$/, what);
      t.equal(await count(name, 'posts WHERE user NOT NULL'), left === 'refused' ? 2 : left, what);
    }
  });
}

t.test('a dropped child does not hide what the drop has done to other tables', async (t) => {
  const ledger = 'CREATE TABLE ledger (user); INSERT INTO ledger VALUES (1), (2)';
  const onDelete = (table: string) =>
    `CREATE TRIGGER gone AFTER DELETE ON ${table} BEGIN DELETE FROM ledger WHERE user = old.id; END`;
  const both = 'DROP TABLE users; DROP TABLE posts';
  const scripts = [
    [`${ledger}; ${onDelete('posts')}`, both],
    [
      `DELETE FROM posts; ALTER TABLE users ADD boss REFERENCES users ON DELETE CASCADE;
      UPDATE users SET boss = 1; ${ledger}; ${onDelete('users')}`,
      'DROP TABLE users',
    ],
    [
      `DROP TABLE posts; CREATE TABLE posts (user UNIQUE REFERENCES users ON DELETE SET NULL); INSERT INTO posts VALUES (1), (2);
      ${ledger.replace('user', 'user REFERENCES posts (user) ON UPDATE CASCADE')}`,
      both,
    ],
    [
      ledger,
      'DROP TABLE users; DELETE FROM ledger; INSERT INTO ledger SELECT user FROM posts; DROP TABLE posts',
    ],
    [
      `${ledger}; CREATE VIRTUAL TABLE search USING fts5(user)`,
      'DROP TABLE users; INSERT INTO search SELECT user FROM posts; DROP TABLE posts',
    ],
  ];
  for (const [at, [setup, sql]] of scripts.entries()) {
    await plain(`hidden${at}`, `${blog()}; ${setup}`);
    t.match(await plain(`hidden${at}`, sql), { message: /(ledger|posts) depend on users/ }, sql);
    t.equal(await count(`hidden${at}`, 'ledger WHERE user NOT NULL'), 2, sql);
  }
  t.match(await plain('hidden0', restoring), { message: /rows of ledger depend on users/ });
  t.notMatch(await plain('hidden0', `${both}; DROP TABLE ledger`), { code: String });
});

t.test('a confirmation lasts for its transaction, or for its HTTP script', async (t) => {
  await plain('lasting', blog());
  const later = `BEGIN; ${on}; COMMIT; BEGIN; ${reload}; COMMIT`;
  t.match(await plain('lasting', later), { message: /rows of posts depend on users/ });
  await plain('lasting', `${on}; DELETE FROM posts WHERE id = 1; VACUUM; ${reload}`);
  t.equal(await count('lasting', 'posts'), 0);
});

t.test('exactlyOnce does not confirm a drop', async (t) => {
  await plain('once', blog());
  const database = await connect(`dqlite://${address}/once?exactlyOnce=true`);
  t.teardown(() => database.close());
  await t.rejects(database.exec('DROP TABLE users'), { message: /rows of posts depend on users/ });
  t.equal(await count('once', 'posts'), 2);
  await database.exec(`BEGIN; ${on}; ${reload}; ROLLBACK`);
  await database.transaction((tx) => tx.exec(`${on}; DROP TABLE users`));
  t.equal(await count('once', 'posts'), 0);
});

t.test('a program holds the child rows during a rebuild, and inserts them again', async (t) => {
  await plain('held', blog());
  const database = await connect(`dqlite://${address}/held?connections=1`);
  t.teardown(() => database.close());
  await database.exec(`BEGIN; ${users('next')}; INSERT INTO next SELECT * FROM users`);
  const rows = await database.query('SELECT * FROM posts').all();
  await database.exec('DROP TABLE users; ALTER TABLE next RENAME TO users');
  for (const { id, user } of rows)
    await database.exec('INSERT INTO posts VALUES (?, ?)', [id, user]);
  await database.exec('COMMIT');
  t.equal(await count('held', 'posts'), 2);
});

// A long statement moves its transaction to an SQL thread.
for (const [name, steps] of Object.entries({ brief: 1, lengthy: 3_000_000 })) {
  t.test(
    `in a ${name} transaction, the writes between a drop and a rename keep their values`,
    async (t) => {
      await plain(name, `${blog()}; ${users('next')}; CREATE TABLE log (a, b, c, d, e)`);
      const database = await connect(`dqlite://${address}/${name}?connections=1`);
      t.teardown(() => database.close());
      await database.exec('BEGIN; INSERT INTO next SELECT * FROM users; DROP TABLE users');
      await database.exec(
        `CREATE TABLE work AS SELECT sum(value) FROM generate_series(1, ${steps})`,
      );
      const insert = 'INSERT INTO log VALUES (?, ?, ?, ?, hex(randomblob(8))) RETURNING *';
      const rows = [
        ...(await database.query(insert, [1, 0.1 + 0.2, 'één', Uint8Array.of(0, 1)])),
        ...(await database.query(insert, [2, null, 'two', Uint8Array.of(2)])),
      ];
      await database.exec('ALTER TABLE next RENAME TO users; COMMIT');
      t.strictSame(await database.query('SELECT * FROM log'), rows);
      t.equal(await count(name, 'posts'), 2);
    },
  );
}

t.test('a COMMIT that fails in place of the drop ends the transaction', async (t) => {
  await plain('refused', blog(''));
  const connection = await SqlConnection.open(port, 'refused');
  await connection.exec('BEGIN; CREATE TABLE archive AS SELECT * FROM users; DROP TABLE users');
  await t.rejects(connection.exec('COMMIT'), {
    code: 787,
    message: /rows of posts refer to rows of users/,
  });
  await connection.exec('INSERT INTO posts VALUES (3, 1)');
  connection.close();
  t.equal(await count('refused', 'posts'), 3);
});

t.test('a restored child row without a parent fails the COMMIT, and is not deleted', async (t) => {
  await plain('restored', blog());
  const sql = `BEGIN; PRAGMA defer_foreign_keys = ON; CREATE TABLE saved AS SELECT * FROM posts;
    CREATE TABLE keep AS SELECT * FROM users WHERE id = 1; ${refill}; INSERT INTO posts SELECT * FROM saved;
    CREATE TABLE keep AS SELECT * FROM users; ${refill}; COMMIT`;
  t.match(await plain('restored', sql), { message: /FOREIGN KEY constraint failed/ });
  t.equal(await count('restored', 'posts'), 2);
});

t.test('a script may use names that another connection has just given up', async (t) => {
  const other = await SqlConnection.open(port, 'names');
  t.teardown(() => other.close());
  await plain('names', `${users('users')}; ${users('old')}`);
  await other.exec('DROP TABLE old');
  t.notMatch(await plain('names', 'ALTER TABLE users RENAME TO old; SELECT 1'), { code: String });
  await other.exec('ALTER TABLE old DROP COLUMN name');
  t.notMatch(await plain('names', 'ALTER TABLE old ADD COLUMN name; SELECT 1'), { code: String });
  t.strictSame(await other.query('SELECT count(name) FROM old'), [[0n]]);
});

t.test('a pragma is not remembered if a failing statement has followed it', async (t) => {
  await plain('failed', blog());
  await plain('failed', 'PRAGMA foreign_keys=OFF; INSERT INTO missing VALUES (1)');
  await plain(
    'failed',
    'PRAGMA foreign_keys=OFF; BEGIN; PRAGMA foreign_keys=OFF; DELETE FROM x; COMMIT',
  );
  t.match(await plain('failed', 'DROP TABLE users'), { message: /foreign_keys=OFF/ });
});

t.test('`off` applies to new connections and to the next HTTP request', async (t) => {
  await plain('off', blog());
  const enforces = async (connection) => (await connection.query('PRAGMA foreign_keys'))[0][0];
  const before = await SqlConnection.open(port, 'off');
  t.match(await set('off', 'off'), { code: 0 });
  const after = await SqlConnection.open(port, 'off');
  t.strictSame([await enforces(before), await enforces(after)], [1n, 0n]);
  for (const connection of [before, after]) connection.close();
  t.match(await plain('off', 'INSERT INTO posts VALUES (3, 9)'), { rowsAffected: 1 });
  t.match(await plain('off', 'PRAGMA foreign_keys=ON; INSERT INTO posts VALUES (4, 9)'), {
    message: /FOREIGN KEY/,
  });
});

t.test('`on` infers nothing from a copy, its name or an earlier pragma', async (t) => {
  await plain('on', blog());
  await set('on', 'on');
  await plain('on', 'PRAGMA foreign_keys=OFF');
  await plain('on', rebuild('__new_users'));
  t.strictSame([await count('on', 'users'), await count('on', 'posts')], [2, 0]);
});

t.test('the console lists a drop that has cascaded', async (t) => {
  await plain(
    'logged',
    `${blog()}; CREATE TABLE likes (post REFERENCES posts ON DELETE SET NULL); INSERT INTO likes VALUES (1)`,
  );
  await plain('logged', 'PRAGMA foreign_keys=ON; DROP TABLE users');
  const entries = JSON.parse((await ask(`http://${address}/api/log`)).body);
  const entry = entries.find(
    ({ fields }) => fields.includes('"logged"') && fields.includes('children'),
  );
  t.match(JSON.parse(entry.fields), { at: /^\d{4}-.*Z$/ });
  t.equal(
    sentenceOf(entry, []),
    'Dropping the table users of the database logged deleted 2 rows of posts and changed 1 row of likes. To be able to reverse such a change with `dqlited history` and `dqlited undo`, start every server with --backup-to DIR|URL.',
  );
});
