// Plan: long

import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { Harness } from '../gateway/harness.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { sampleOf } from '../support/settings.ts';
import { request } from '../support/wire.ts';

const skip = spawnSync('sqlite3', ['-version']).status === 0 ? false : 'needs sqlite3';

/**
 * Each case alters column `c` of table `t`. The `@` in the schema stands for the column's
 * definition. The result must match what native SQLite stores if the table has the new definition
 * from the start. If the case has a `refusal`, the statement must instead fail with that error and
 * change nothing.
 */
const cases = {
  'a key of a WITHOUT ROWID table': {
    sql: `CREATE TABLE t (@, team, PRIMARY KEY (c, team)) WITHOUT ROWID; CREATE INDEX i ON t (team);
      INSERT INTO t VALUES (9, 1), (10, 2)`,
    change: ['INTEGER', 'TEXT NOT NULL'],
  },
  'the collation and order of such a key': {
    sql: "CREATE TABLE t (@, u UNIQUE) WITHOUT ROWID; INSERT INTO t VALUES ('a', 1), ('B', 2), ('c', 3)",
    change: ['TEXT PRIMARY KEY', 'TEXT COLLATE NOCASE PRIMARY KEY DESC'],
  },
  'keys that collide after conversion': {
    sql: "CREATE TABLE t (@) WITHOUT ROWID; INSERT INTO t VALUES ('1'), ('01')",
    change: ['TEXT PRIMARY KEY ON CONFLICT REPLACE', 'INT PRIMARY KEY ON CONFLICT REPLACE'],
    refusal: /UNIQUE constraint failed: t.c: a row does not fit/,
  },
  'a collision under another collation': {
    sql: "CREATE TABLE t (@); CREATE UNIQUE INDEX i ON t (c); INSERT INTO t VALUES ('a'), ('A')",
    change: ['TEXT', 'TEXT COLLATE NOCASE'],
    refusal: /UNIQUE/,
  },
  'a NULL that ON CONFLICT would skip': {
    sql: 'CREATE TABLE t (@); INSERT INTO t VALUES (NULL)',
    change: ['', 'NOT NULL ON CONFLICT IGNORE'],
    refusal: /NOT NULL/,
  },
  'generated columns, and partial and expression indexes': {
    sql: `CREATE TABLE t (kind AS (typeof(c)) STORED, @, small AS (c < 5) UNIQUE);
      CREATE INDEX a ON t (kind); CREATE INDEX b ON t (typeof(c)); CREATE INDEX p ON t (c) WHERE c > 5;
      INSERT INTO t VALUES (NULL), ('10'); DELETE FROM t WHERE c IS NULL`,
    change: ['TEXT', 'INTEGER'],
  },
  'a CHECK on a generated column': {
    sql: "CREATE TABLE t (@, kind AS (typeof(c)) CHECK (kind = 'text')); INSERT INTO t VALUES ('1')",
    change: ['TEXT', 'INTEGER'],
    refusal: /CHECK/,
  },
  'a STRICT table': {
    sql: "CREATE TABLE t (@, other ANY) STRICT; INSERT INTO t VALUES ('1', '1'), ('2', 2.0)",
    change: ['TEXT', 'INT'],
  },
  'a value that a STRICT table cannot convert': {
    sql: "CREATE TABLE t (@) STRICT; INSERT INTO t VALUES ('1'), ('x')",
    change: ['TEXT', 'INT'],
    refusal: /cannot store TEXT value in INT column/,
  },
  'rowids with gaps, behind columns that hide two of their names': {
    sql: `CREATE TABLE t (@, rowid, _rowid_); INSERT INTO t (oid, c, rowid, _rowid_)
      VALUES (-5, 1, 'a', x'00ff'), (9223372036854775807, 2, CAST(x'ff00' AS TEXT), 0.1)`,
    change: ['INT', 'TEXT'],
    query: 'SELECT oid, hex(rowid) FROM t',
  },
  'the counter of AUTOINCREMENT': {
    sql: `CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, @); INSERT INTO t VALUES (3, 1), (70, 2);
      DELETE FROM t WHERE id = 70; UPDATE t SET id = 90`,
    change: ['INT', 'REAL'],
  },
  'an empty table with AUTOINCREMENT': {
    sql: 'CREATE TABLE t (@)',
    change: ['INTEGER PRIMARY KEY AUTOINCREMENT', 'INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL'],
  },
  'a CHECK on the INTEGER PRIMARY KEY': {
    sql: 'CREATE TABLE t (@); INSERT INTO t VALUES (0)',
    change: ['INTEGER PRIMARY KEY', 'INTEGER PRIMARY KEY CHECK (c > 0)'],
    refusal: /CHECK/,
  },
  'a key that would become the rowid': {
    sql: 'CREATE TABLE t (@, PRIMARY KEY (c)); INSERT INTO t VALUES (7)',
    change: ['INT', 'INTEGER'],
    refusal: /cannot change whether c is a key/,
  },
  'a key that would stop being the rowid': {
    sql: 'CREATE TABLE t (@); INSERT INTO t VALUES (7)',
    change: ['INTEGER PRIMARY KEY', 'INTEGER PRIMARY KEY DESC'],
    refusal: /cannot change whether c is a key/,
  },
  'a parent with cascades, triggers, a view and statistics': {
    sql: `CREATE TABLE t (@); CREATE TABLE child (p REFERENCES t ON DELETE CASCADE ON UPDATE SET NULL);
      CREATE TABLE log (x); INSERT INTO t VALUES (1), (2); INSERT INTO child VALUES (1), (2); ANALYZE;
      CREATE VIEW v AS SELECT c FROM t;
      CREATE TRIGGER d AFTER DELETE ON t BEGIN INSERT INTO log VALUES (1); END;
      CREATE TRIGGER i BEFORE INSERT ON t BEGIN SELECT RAISE(IGNORE); END`,
    change: ['INT PRIMARY KEY', 'TEXT PRIMARY KEY'],
  },
  'a parent key that its children no longer find': {
    sql: `CREATE TABLE t (@); CREATE TABLE child (p REFERENCES T);
      INSERT INTO t VALUES ('a'); INSERT INTO child VALUES ('A')`,
    change: ['TEXT COLLATE NOCASE PRIMARY KEY', 'TEXT PRIMARY KEY'],
    refusal: /^failure 787 FOREIGN KEY constraint failed: child references T/,
  },
  'a child key that no longer finds its parent': {
    sql: `CREATE TABLE p (k TEXT PRIMARY KEY); CREATE TABLE t (@, FOREIGN KEY (C) REFERENCES p);
      INSERT INTO p VALUES ('01'); INSERT INTO t VALUES ('01')`,
    change: ['TEXT', 'INT'],
    refusal: /FOREIGN KEY/,
  },
  'a generated child key': {
    sql: `CREATE TABLE p (k PRIMARY KEY); CREATE TABLE t (@, g AS (typeof(c)) REFERENCES p);
      INSERT INTO p VALUES ('text'); INSERT INTO t VALUES ('1')`,
    change: ['TEXT', 'INT'],
    refusal: /FOREIGN KEY/,
  },
  'a new deferred reference to a missing row': {
    sql: 'CREATE TABLE t (id INTEGER PRIMARY KEY, @); INSERT INTO t VALUES (1, 2)',
    change: ['INT', 'INT REFERENCES t DEFERRABLE INITIALLY DEFERRED'],
    refusal: /FOREIGN KEY/,
  },
  'a new reference to a later row': {
    sql: 'CREATE TABLE t (id INTEGER PRIMARY KEY, @); INSERT INTO t VALUES (1, 2), (2, NULL)',
    change: ['INT', 'INT REFERENCES t'],
  },
};

const dump = '.dump --preserve-rowids';
const ways = [
  { moving: 'none', before: '', after: '' },
  { moving: 'all', before: 'BEGIN; SAVEPOINT a', after: 'RELEASE a; COMMIT' },
  { moving: 'all', otherEngine: true, before: '', after: '' },
  { moving: 'some', before: 'BEGIN CONCURRENT', after: 'COMMIT' },
];

for (const { before, after, ...options } of sampleOf('ALTER_COLUMN_WAYS', ways, 2)) {
  t.test(`native SQLite agrees: ${JSON.stringify(options)} ${before}`, { skip }, async (t) => {
    const harness = new Harness(options);
    const directory = await temporaryDirectory(t);
    for (const [i, [title, given]] of Object.entries(cases).entries()) {
      const { change, query = 'SELECT 1', refusal, sql } = given;
      const [from, to] = change.map((definition) => `c ${definition}`.trim());
      const client = await harness.open(`case${i}`);
      t.match(await client.exec(`${sql.replace('@', from)}; ${before}`), /^result/);
      const response = await client.exec(`ALTER TABLE t ALTER COLUMN c TO ${to}`);
      const failsAtCommit = after !== '' && /FOREIGN KEY/.test(refusal?.source);
      t.match(response, (!failsAtCommit && refusal) || /^result/, title);
      if (after !== '') t.match(await client.exec(after), failsAtCommit ? refusal : /^result/);
      if (failsAtCommit) await client.exec('ROLLBACK');
      client.send(request.dump(`case${i}`));
      const file = join(directory, `${i}.db`);
      writeFileSync(file, (await client.expect('files')).files[0].content);
      const report = ['PRAGMA integrity_check', 'PRAGMA foreign_key_check', query, dump];
      given.expected ??= sqlite(':memory:', sql.replace('@', refusal ? from : to), ...report);
      t.equal(sqlite(file, ...report), given.expected);
    }
  });
}

for (const moving of ['none', 'all']) {
  const open = async (sql) => {
    const client = await new Harness({ moving }).open();
    await client.exec(sql);
    return client;
  };

  t.test(`temporary triggers do not fire, and are kept: ${moving}`, async (t) => {
    const client = await open(`CREATE TABLE t (c); CREATE TABLE log (x); INSERT INTO t VALUES (1);
      CREATE TEMP TRIGGER r AFTER INSERT ON main.T BEGIN INSERT INTO log VALUES (NEW.c); END`);
    t.match(await client.exec('ALTER TABLE t ALTER c TO c CHECK (c > 1)'), /CHECK/);
    t.match(await client.exec('ALTER TABLE t ALTER c TO c TEXT'), /^result/);
    await client.exec('INSERT INTO t VALUES (2)');
    t.equal(await client.query('SELECT x FROM log'), '2');
    t.equal(await client.query('SELECT name FROM temp.sqlite_master'), 'r');
  });

  t.test(`a parent key can change while its unique index is dropped: ${moving}`, async (t) => {
    const index = 'CREATE UNIQUE INDEX i ON p (k)';
    const client = await open(`CREATE TABLE p (k TEXT COLLATE NOCASE); ${index};
      CREATE TABLE t (c REFERENCES p (k)); INSERT INTO p VALUES ('a'); INSERT INTO t VALUES ('A'); DROP INDEX i`);
    t.match(await client.exec('ALTER TABLE p ALTER k TO k TEXT'), /FOREIGN KEY/);
    t.match(
      await client.exec(`ALTER TABLE p ALTER k TO k TEXT COLLATE NOCASE NOT NULL; ${index}`),
      /^result/,
    );
    t.equal(await client.query('PRAGMA foreign_key_check'), '');
  });

  t.test(`a transaction has until its commit to supply the parents: ${moving}`, async (t) => {
    for (const [begin, mode, commit] of [
      ['BEGIN', 'DEFERRABLE INITIALLY DEFERRED', 'COMMIT'],
      ['SAVEPOINT s', '', 'RELEASE s'],
    ]) {
      const { harness } = await open('CREATE TABLE t (c); INSERT INTO t VALUES (1), (2)');
      // Without this flag, the client counts as go-dqlite, for which a failed commit rolls back.
      const client = await harness.open('test.db', openFlag.plainValues);
      const alter = `ALTER TABLE t ALTER c TO c REFERENCES p ${mode}`;
      t.match(await client.exec(`${begin}; ${alter}; CREATE TABLE p (k PRIMARY KEY)`), /^result/);
      t.match(
        await client.exec(`INSERT INTO p VALUES (1); ${commit}`),
        /^failure 787 .*t references p/,
      );
      t.match(await client.exec(`ALTER TABLE t RENAME TO u; ${commit}`), /^failure 787/);
      t.match(await client.exec(`INSERT INTO p VALUES (2); ${commit}`), /^result/);
    }
  });

  t.test(`foreign keys are checked only when on, and only where affected: ${moving}`, async (t) => {
    const client = await open(`CREATE TABLE p (id INTEGER PRIMARY KEY, name);
      CREATE TABLE t (c, other); INSERT INTO t VALUES (1, 1); PRAGMA foreign_keys = OFF`);
    t.match(await client.exec('ALTER TABLE t ALTER c TO c REFERENCES p'), /^result/);
    t.equal(await client.query('PRAGMA foreign_keys'), '0');
    await client.exec('PRAGMA foreign_keys = ON');
    t.match(await client.exec('ALTER TABLE t ALTER other TO other TEXT'), /^result/);
    t.match(await client.exec('ALTER TABLE p ALTER name TO name TEXT'), /^result/);
    t.match(await client.exec('ALTER TABLE t ALTER c TO c INT REFERENCES p'), /FOREIGN KEY/);
  });

  t.test(
    `a rollback restores the definition, also after a refused change: ${moving}`,
    async (t) => {
      const client = await open('CREATE TABLE t (c INT); INSERT INTO t VALUES (1)');
      await client.exec('BEGIN; ALTER TABLE t ALTER c TO c TEXT');
      t.match(await client.exec('ALTER TABLE t ALTER c TO c CHECK (0)'), /CHECK/);
      t.equal(await client.query('SELECT typeof(c) FROM t'), 'text');
      await client.exec('ROLLBACK');
      // Change the schema from another connection, so that its version number equals the one it had
      // inside the rolled-back transaction. The client must not reuse that transaction's cached
      // schema.
      await (await client.harness.open()).exec('CREATE TABLE other (x)');
      await client.exec("INSERT INTO t VALUES ('2')");
      await client.exec('SAVEPOINT a; ALTER TABLE t ALTER c TO c TEXT; ROLLBACK TO a');
      await client.exec("INSERT INTO t VALUES ('3'); RELEASE a");
      t.equal(await client.query('SELECT typeof(c) FROM t'), 'integer integer integer');
    },
  );
}

t.test('a column may be named "column"', async (t) => {
  const client = await new Harness().open();
  await client.exec('CREATE TABLE t (column)');
  t.match(await client.exec('ALTER TABLE t ALTER column TO column INT'), /^result/);
  t.match(await client.exec('ALTER TABLE t ALTER COLUMN column TO column TEXT'), /^result/);
});

t.test('repeating the statement repairs a table whose keys 0.2.0 left unconverted', async (t) => {
  const client = await new Harness().open();
  await client.exec(`CREATE TABLE t (c INT PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES (9), (10);
    PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = replace(sql, 'INT', 'TEXT');
    PRAGMA writable_schema = RESET`);
  t.not(await client.query('PRAGMA integrity_check'), 'ok');
  await client.exec('ALTER TABLE t ALTER COLUMN c TO c TEXT PRIMARY KEY');
  t.equal(await client.query('PRAGMA integrity_check'), 'ok');
  t.equal(await client.query("SELECT c FROM t WHERE c IN ('9', '10')"), '10 9');
});
