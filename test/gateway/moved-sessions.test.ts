// Plan: long

import t, { type Test } from 'tap';
import { nightlyOnly } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { Harness, show } from './harness.ts';

/** A query that exceeds the main thread's time budget, and therefore moves to an SQL thread. */
const long =
  'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 100000) SELECT count(*) FROM n';

for (const otherEngine of [false, true]) {
  const options = otherEngine ? nightlyOnly : {};
  t.test(otherEngine ? 'with wa-sqlite' : 'with sqlite-wasm', options, (t) => {
    tests(t, otherEngine);
    t.end();
  });
}

function tests(t: Test, otherEngine: boolean): void {
  async function open() {
    const harness = new Harness({ moving: 'all', otherEngine });
    const client = await harness.open();
    await client.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, v)');
    return { harness, client };
  }

  t.test('temporary tables go to the thread with a statement, and come back', async (t) => {
    const { client } = await open();
    await client.exec('CREATE TEMP TABLE n(i INTEGER PRIMARY KEY, name)');
    t.equal(await client.exec("INSERT INTO n(name) VALUES ('a'), ('b')"), 'result 2 2');
    t.equal(await client.exec('INSERT INTO t(v) SELECT name FROM n'), 'result 2 2');
    t.equal(await client.query('SELECT v, name FROM t JOIN n ON i = id'), 'a|a b|b');
    // This value is copied in several steps.
    await client.exec("INSERT INTO n(name) VALUES (printf('%.600000c', 'x') || 'end')");
    t.equal(await client.query('SELECT substr(name, 600000) FROM n WHERE i = 3'), 'xend');
    await client.exec('DROP TABLE n');
    t.equal(await client.query('SELECT * FROM n'), 'failure 1 no such table: n');
    t.end();
  });

  t.test(
    'the same holds for attached databases, views, triggers and in a transaction',
    async (t) => {
      const { client } = await open();
      await client.exec(`ATTACH '' AS "an ""other"""`);
      await client.exec('CREATE TABLE "an ""other""".o(x)');
      await client.exec('CREATE TEMP VIEW w AS SELECT x + 1 AS y FROM o');
      await client.exec(
        'CREATE TEMP TRIGGER g AFTER INSERT ON main.t BEGIN INSERT INTO o VALUES (NEW.id * 10); END',
      );
      await client.exec('BEGIN');
      await client.exec("INSERT INTO t(v) VALUES ('a')");
      t.equal(await client.query('SELECT y FROM w'), '11');
      await client.exec('COMMIT');
      await client.exec("INSERT INTO t(v) VALUES ('b')");
      t.equal(await client.query('SELECT y FROM w'), '11 21');
      await client.exec('BEGIN');
      await client.exec("INSERT INTO t(v) VALUES ('c')");
      await client.exec('ROLLBACK');
      t.equal(await client.query('SELECT y FROM w'), '11 21');
    },
  );

  t.test('changed settings hold on a thread, too', async (t) => {
    const { client } = await open();
    await client.exec('PRAGMA reverse_unordered_selects=ON');
    await client.exec("INSERT INTO t(v) VALUES ('a'), ('b')");
    t.equal(await client.query('SELECT v FROM t'), 'b a');
    await client.exec('BEGIN');
    await client.exec("INSERT INTO t(v) VALUES ('c')");
    await client.exec('PRAGMA reverse_unordered_selects=OFF');
    await client.exec('COMMIT');
    t.equal(await client.query('SELECT v FROM t'), 'a b c');
  });

  t.test('a transaction that moves repeats time and random numbers', async (t) => {
    // Only long statements move to an SQL thread, so the first ones run on the main thread.
    const harness = new Harness({ moving: 'long', otherEngine });
    const client = await harness.open();
    await client.exec(
      `CREATE TABLE t(id INTEGER PRIMARY KEY, r DEFAULT (hex(randomblob(8))), now DEFAULT (unixepoch('subsec')), v)`,
    );
    await client.exec("INSERT INTO t(v) VALUES ('before')");
    await client.exec('BEGIN');
    await client.exec('INSERT INTO t(v) VALUES (random())');
    await client.exec('INSERT INTO t(v) VALUES (last_insert_rowid())');
    await client.exec('INSERT OR FAIL INTO t(id, v) VALUES (7, 1), (1, 2), (8, 3)');
    await harness.advance(1000);
    const seen = await client.query('SELECT * FROM t');
    t.equal(harness.pool.size, 0);
    await client.query(
      'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 100000) SELECT sum(i) FROM n',
    );
    t.ok(harness.pool.size > 0);
    t.equal(await client.query('SELECT * FROM t'), seen);
    t.match(await client.exec('COMMIT'), /^result/);
    t.equal(await client.query('SELECT * FROM t'), seen);
  });

  t.test(
    'a transaction moves with a statement that has failed, because its table is gone',
    async (t) => {
      const harness = new Harness({ moving: 'long', otherEngine });
      const client = await harness.open();
      await client.exec('CREATE TABLE t(v)');
      await client.exec('CREATE TABLE gone(v)');
      client.send(request.prepare('INSERT INTO gone VALUES (?)'));
      await client.expect('statement');
      await client.exec('DROP TABLE gone');
      await client.exec('BEGIN');
      await client.exec('INSERT INTO t VALUES (1)');
      client.send(request.exec(0, [2]));
      t.equal(show(await client.next()), 'failure 1 no such table: gone');
      t.equal(await client.query(long), '100000');
      t.ok(harness.pool.size > 0);
      t.match(await client.exec('COMMIT'), /^result/);
      t.equal(await client.query('SELECT v FROM t'), '1');
    },
  );

  t.test('a transaction moves with settings that the server keeps itself', async (t) => {
    const harness = new Harness({ moving: 'long', otherEngine });
    const client = await harness.open();
    await client.exec('CREATE TABLE t(v)');
    for (const pragma of ['cache_size = 200', 'busy_timeout = 5000']) {
      client.send(request.prepare(`PRAGMA ${pragma}`));
      await client.expect('statement');
    }
    await client.exec('BEGIN');
    await client.exec('INSERT INTO t VALUES (1)');
    for (const pragma of ['cache_size = 100', 'busy_timeout = 5000', 'synchronous = FULL']) {
      t.match(await client.exec(`PRAGMA ${pragma}`), /^result/);
    }
    t.equal(await client.query(long), '100000');
    client.send(request.exec(0));
    await client.expect('result');
    client.send(request.query(1));
    t.equal(await client.rows(), '5000');
    t.match(await client.exec('COMMIT'), /^result/);
    t.equal(await client.query('SELECT v FROM t'), '1');
  });

  t.test('a setting that SQLite ignores in a transaction has no effect on a thread', async (t) => {
    const harness = new Harness({ moving: 'long', otherEngine });
    const client = await harness.open();
    await client.exec('CREATE TABLE t(id INTEGER PRIMARY KEY)');
    await client.exec('CREATE TABLE child(parent REFERENCES t)');
    await client.exec('PRAGMA foreign_keys = ON');
    await client.exec('BEGIN');
    await client.exec('PRAGMA foreign_keys = OFF');
    await client.query(long);
    t.ok(harness.pool.size > 0);
    const refused = 'failure 787 FOREIGN KEY constraint failed';
    t.equal(await client.exec('INSERT INTO child VALUES (7)'), refused);
  });

  t.test('a transaction that moves does not undo what others have written', async (t) => {
    const harness = new Harness({ moving: 'long', otherEngine });
    const client = await harness.open();
    const other = await harness.open();
    await client.exec('CREATE TABLE t(v)');
    await client.exec('BEGIN');
    t.equal(await client.query('SELECT count(*) FROM t'), '0');
    await other.exec('INSERT INTO t VALUES (1)');
    // The other client's INSERT has made this transaction's snapshot stale. A statement with a 600
    // kB parameter always runs on an SQL thread, so the transaction moves there, and its write must
    // still fail with SQLITE_BUSY_SNAPSHOT (517).
    const response = await client.exec('INSERT INTO t VALUES (length(?))', Buffer.alloc(600_000));
    t.equal(response, 'failure 517 database is locked');
    t.match(await client.exec('COMMIT'), /^result/);
    t.equal(await other.query('SELECT v FROM t'), '1');
  });

  t.test('a write that was refused does not come back when its transaction moves', async (t) => {
    const harness = new Harness({ moving: 'long', otherEngine });
    const client = await harness.open();
    const other = await harness.open();
    await client.exec('CREATE TABLE t(v)');
    await client.exec('BEGIN');
    t.equal(await client.query('SELECT count(*) FROM t'), '0');
    await other.exec("INSERT INTO t VALUES ('other')");
    t.equal(await client.exec("INSERT INTO t VALUES ('own')"), 'failure 517 database is locked');
    await client.query(long);
    t.ok(harness.pool.size > 0);
    t.equal(await client.query('SELECT count(*) FROM t'), '0');
    t.match(await client.exec('COMMIT'), /^result/);
    t.equal(await client.query('SELECT v FROM t'), 'other');
  });

  t.test('a transaction on a thread describes and prepares with its own schema', async (t) => {
    const { client } = await open();
    await client.exec('BEGIN');
    await client.exec('CREATE TABLE new(a INTEGER, b TEXT)');
    client.send(request.prepare('INSERT INTO new VALUES (?, ?)'));
    t.same(await client.expect('statement'), {
      kind: 'statement',
      database: 0,
      statement: 0,
      parameterCount: 2,
    });
    client.send(request.prepare('SELECT a, b FROM new'));
    await client.expect('statement');
    client.send(request.exec(0, [1, 'x']));
    await client.expect('result');
    client.send(request.query(1, []));
    t.equal(await client.rows(), '1|x');
    await client.exec('COMMIT');
    client.send(request.exec(0, [2, 'y']));
    await client.expect('result');
    client.send(request.query(1, []));
    t.equal(await client.rows(), '1|x 2|y');

    await client.exec('BEGIN');
    await client.exec('CREATE TABLE gone(a)');
    client.send(request.prepare('SELECT a FROM gone'));
    await client.expect('statement');
    await client.exec('ROLLBACK');
    client.send(request.query(2, []));
    t.equal(await client.rows(), 'failure 1 no such table: gone');
  });

  t.test('long texts are compiled on a thread, and mean the same', async (t) => {
    const harness = new Harness({ moving: 'long', otherEngine });
    const client = await harness.open();
    await client.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, v)');
    const values = Array.from({ length: 10_000 }, (_, i) => `(${i})`).join();
    t.equal(
      await client.exec(`INSERT INTO t(v) VALUES ${values}; DELETE FROM t WHERE v < ?`, 9998),
      'result 10000 9998',
    );
    t.ok(harness.pool.size > 0);
    const list = Array.from({ length: 10_000 }, (_, i) => i).join();
    t.equal(await client.query(`SELECT v FROM t WHERE v IN (${list}) AND v > ?`, 9998), '9999');
    t.match(await client.query(`SELECT ${list}, FROM t`), /^failure 1 near "FROM": syntax error/);
    t.match(await client.query(`SELECT ${list.slice(0, 5000)}; SELECT ${list}`), /^failure/);

    await client.exec('BEGIN');
    await client.exec('CREATE TEMP TABLE u AS SELECT 5 AS v');
    t.equal(await client.query(`SELECT v FROM u WHERE v IN (${list})`), '5');
    t.equal(
      await client.exec(`INSERT INTO t(v) SELECT v FROM u WHERE v IN (${list})`),
      'result 10001 1',
    );
    await client.exec('COMMIT');
    t.equal(await client.query('SELECT u.v FROM u JOIN t USING (v)'), '5');

    client.send(request.prepare(`SELECT v FROM t WHERE v IN (${list}) AND v < ?`));
    await client.expect('statement');
    client.send(request.query(0, [100]));
    t.equal(await client.rows(), '5');
  });

  t.test(
    'VACUUM on a thread knows auto_vacuum, and later statements do not set it again',
    async (t) => {
      const { client, harness } = await open();
      await client.exec('PRAGMA auto_vacuum=2');
      await client.exec('VACUUM');
      t.equal(await client.query('PRAGMA auto_vacuum'), '2');
      const before = harness.consensus.proposed.length;
      t.equal(await client.exec('INSERT INTO t(v) VALUES (1)'), 'result 1 1');
      t.equal(harness.consensus.proposed.length, before + 1);
    },
  );
}
