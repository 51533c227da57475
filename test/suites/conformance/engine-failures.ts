import type { Test } from 'tap';
import type { SqliteConnection } from '../../../src/sql/connection.ts';
import type { Engine } from '../../../src/sql/engine.ts';
import { EngineBroken } from '../../../src/sql/engine.ts';
import { PageStore } from '../../../src/vfs/page-store.ts';
import { Database } from '../../../src/vfs/versions/database.ts';
import {
  Bench,
  codeOf,
  type EngineMaker,
  failureOf,
  fill,
  imageOf,
  TestConnection,
} from './engine-bench.ts';

/** Creates an engine with small limits. */
export type LimitedEngineMaker = (limits: {
  statementBytes?: number;
  valueBytes?: number;
  temporaryBytes?: number;
  stepsPerCheck?: number;
}) => Engine;

/**
 * Tests interrupts, limits and failures inside SQLite. One client can cause them, but they must not
 * harm other clients.
 */
export function failureConformance(t: Test, make: EngineMaker, limited: LimitedEngineMaker): void {
  t.test(
    'an interrupted statement fails with 9, and an interrupted write rolls back its transaction',
    (t) => {
      const bench = new Bench(make);
      const [a, b] = bench.connectAll(2) as [TestConnection, TestConnection];
      const endless = 'WITH RECURSIVE q(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM q) ';
      let questions = 0;
      a.inner.onProgress(() => ++questions >= 3);
      t.same(
        failureOf(() => a.run(`${endless} SELECT count(*) FROM q`)),
        [9, 'interrupted'],
      );
      questions = 0;
      t.equal(
        codeOf(() => a.run(`${endless} INSERT INTO t SELECT i, 'x' FROM q WHERE i > 1`)),
        9,
      );
      questions = 0;
      a.run("BEGIN; INSERT INTO t(b) VALUES('x')");
      t.equal(
        codeOf(() => a.run(`${endless} INSERT INTO t SELECT i + 100, 'x' FROM q`)),
        9,
      );
      t.ok(a.inner.autocommit, 'SQLite has rolled back the whole transaction');
      a.inner.onProgress(undefined);
      a.run("INSERT INTO t(b) VALUES('y')");
      bench.commitAll();
      t.same([a.count(), b.count()], [2, 2]);
      t.ok(bench.tidy);
      t.end();
    },
  );

  t.test('an interrupted integrity check fails, and finds no damage', (t) => {
    const bench = new Bench(make);
    const [connection] = bench.connectAll(1) as [TestConnection];
    connection.run(`WITH RECURSIVE q(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM q WHERE i < 2000)
      INSERT INTO t(b) SELECT zeroblob(3000) FROM q`);
    bench.commitAll();
    // Use a new connection, so that SQLite has to read the pages again.
    const reader = bench.connect();
    let questions = 0;
    let interruptions = 0;
    for (let stopAt = 1; questions >= stopAt - 1 && stopAt < 30; stopAt++) {
      questions = 0;
      reader.inner.onProgress(() => ++questions === stopAt);
      const code = codeOf(() => t.same(reader.run('PRAGMA integrity_check'), [['ok']]));
      if (code === 9) interruptions++;
    }
    t.ok(interruptions > 3);
    t.end();
  });

  t.test('an interrupted write has either failed or happened, whenever it is interrupted', (t) => {
    const bench = new Bench(() => limited({ stepsPerCheck: 1 }));
    const [connection] = bench.connectAll(1) as [TestConnection];
    const { inner } = connection;
    const insert = connection.prepare("INSERT INTO t(b) VALUES('x')");
    let rows = 1;
    let questions = 0;
    let interruptions = 0;
    for (let stopAt = 1; questions >= stopAt - 1; stopAt++) {
      questions = 0;
      inner.onProgress(() => ++questions === stopAt);
      const code = codeOf(() => insert.step());
      if (code === 0) rows++;
      else interruptions++;
      inner.onProgress(undefined);
      insert.reset();
      while (inner.takeCaptured() !== undefined);
      bench.commitAll();
      t.equal(connection.count(), rows, `question ${stopAt}: ${code}`);
    }
    t.ok(interruptions > 1);
    t.end();
  });

  t.test('the same holds in an explicit transaction', (t) => {
    const bench = new Bench(() => limited({ stepsPerCheck: 1 }));
    const [connection] = bench.connectAll(1) as [TestConnection];
    const { inner } = connection;
    let questions = 0;
    for (let stopAt = 1; questions >= stopAt - 1; stopAt++) {
      connection.run("BEGIN; INSERT INTO t(b) VALUES('x')");
      const before = connection.count();
      questions = 0;
      inner.onProgress(() => ++questions === stopAt);
      const code = codeOf(() => connection.run("INSERT INTO t(b) VALUES('x')"));
      inner.onProgress(undefined);
      t.equal(inner.autocommit, code !== 0, `question ${stopAt}: ${code}`);
      if (code === 0) t.equal(connection.count(), before + 1);
      if (!inner.autocommit) connection.run('ROLLBACK');
    }
    t.ok(questions > 1);
    t.end();
  });

  t.test('a transaction with too many pages fails with 13 and leaves no pages behind', (t) => {
    const store = new PageStore({ transactionPages: 50 });
    store.leading = true;
    const database = new Database(store, 'db');
    const connection = new TestConnection(make().connect(database));
    connection.run('CREATE TABLE t(a INTEGER PRIMARY KEY, b TEXT)');
    database.commitOldest();
    const before = store.livePages;
    t.equal(
      codeOf(() => connection.run(fill(1, 1000, 1000))),
      13,
    );
    t.equal(
      codeOf(() => connection.run(`BEGIN; ${fill(1, 1000, 1000)}; COMMIT`)),
      13,
    );
    codeOf(() => connection.run('ROLLBACK'));
    t.same([store.livePages, database.writing, database.speculativeCount], [before, false, 0]);
    t.equal(connection.count(), 0);
    connection.run(fill(1, 100, 1000));
    database.commitOldest();
    t.equal(connection.count(), 100);
    t.equal(connection.value('PRAGMA integrity_check'), 'ok');
    t.end();
  });

  for (const [setting, limits] of [
    ['--max-database-size', { databasePages: 100 }],
    ['--memory', { allPages: 100 }],
  ] as const) {
    t.test(
      `a database at ${setting} cannot grow, but can be read, changed and made smaller`,
      (t) => {
        const store = new PageStore(limits);
        store.leading = true;
        const database = new Database(store, 'db');
        const connection = new TestConnection(make().connect(database));
        const run = (sql: string): void => {
          connection.run(sql);
          while (database.speculativeCount > 0) database.commitOldest();
        };
        run('CREATE TABLE t(a INTEGER PRIMARY KEY, b TEXT)');
        run(fill(1, 80, 4000));
        const failure = failureOf(() => run(fill(101, 200, 4000)));
        t.equal(failure?.[0], 13);
        t.match(failure?.[1], `full: see ${setting}`);
        t.equal(connection.count(), 80);
        run('UPDATE t SET b = upper(b) WHERE a < 5');
        run('DELETE FROM t WHERE a > 20');
        run('VACUUM');
        t.ok(database.committedPageCount < 40);
        run(fill(101, 140, 4000));
        t.equal(connection.count(), 60);
        t.equal(connection.value('PRAGMA integrity_check'), 'ok');
        t.end();
      },
    );
  }

  t.test('too large temporary tables fail with 7, and their space is freed', (t) => {
    const store = new PageStore();
    store.leading = true;
    const engine = limited({ temporaryBytes: 2 * 1024 * 1024 });
    const database = new Database(store, 'db');
    const connection = new TestConnection(engine.connect(database));
    connection.run('CREATE TEMP TABLE t(a INTEGER PRIMARY KEY, b TEXT)');
    t.equal(
      codeOf(() => connection.run(fill(1, 10_000, 1000))),
      7,
    );
    connection.close();
    const next = new TestConnection(engine.connect(database));
    next.run('CREATE TEMP TABLE t(a INTEGER PRIMARY KEY, b TEXT)');
    next.run(fill(1, 1000, 1000));
    t.equal(next.count(), 1000);
    t.end();
  });

  t.test('too long statements and values fail with 18', (t) => {
    const store = new PageStore();
    const engine = limited({ statementBytes: 1000, valueBytes: 5000 });
    const connection = new TestConnection(engine.connect(new Database(store, 'db')));
    t.equal(
      codeOf(() => connection.run(`SELECT '${'x'.repeat(2000)}'`)),
      18,
    );
    t.equal(
      codeOf(() => connection.run('SELECT hex(zeroblob(4000))')),
      18,
    );
    t.equal(
      codeOf(() => connection.run('SELECT ?', [Buffer.alloc(6000)])),
      18,
    );
    t.end();
  });

  t.test('a statement that needs too much memory fails with 7, and others continue', (t) => {
    const bench = new Bench(make);
    const [a, b] = bench.connectAll(2) as [TestConnection, TestConnection];
    const { memory } = (a.inner as SqliteConnection).core.build;
    memory.grow = () => false;
    const hungry = () =>
      a.run(
        'SELECT group_concat(hex(zeroblob(1000000))) FROM t, json_each(json_array(1,2,3,4,5,6,7,8,9))',
      );
    t.same(failureOf(hungry), [7, 'out of memory: SQLite can use 2 GiB']);
    t.same(
      failureOf(() => a.run('SELECT ?', [Buffer.alloc(30_000_000)])),
      [7, 'out of memory: SQLite can use 2 GiB'],
    );
    a.run(fill(2, 20_000, 1000));
    bench.commitAll();
    // Updating every page runs out of memory (SQLITE_NOMEM, 7) in builds that keep the rollback
    // journal in the engine's memory, and succeeds in the others.
    const everyPage = codeOf(() => a.run("UPDATE t SET b = b || 'x'"));
    t.ok(everyPage === 7 || everyPage === 0);
    t.notOk(bench.engine.broken);
    a.run("INSERT INTO t(b) VALUES('x')");
    bench.commitAll();
    t.same([a.count(), b.count()], [20_001, 20_001]);
    t.equal(b.value('PRAGMA integrity_check'), 'ok');
    t.end();
  });

  t.test(
    'after an exception in the middle of an UPDATE a new engine can use the same page store',
    (t) => {
      const bench = new Bench(make);
      const [a, b] = bench.connectAll(2) as [TestConnection, TestConnection];
      a.run(fill(2, 3000, 1000));
      bench.commitAll();
      b.run("INSERT INTO t(b) VALUES('captured before')");
      b.run('BEGIN; SELECT * FROM t');
      const { vfs } = (a.inner as SqliteConnection).core;
      vfs.write = () => {
        throw new Error('injected');
      };
      t.throws(() => a.run("UPDATE t SET b = b || 'changed'"), EngineBroken);
      t.ok(bench.engine.broken);
      t.ok(bench.database.writing, 'the broken engine still holds the write lock');
      t.throws(() => b.run('COMMIT'), EngineBroken);
      t.throws(() => bench.connect(), EngineBroken);

      bench.engine.discard();
      t.ok(b.inner.takeCaptured(), 'an earlier speculative transaction can still be proposed');
      a.close();
      b.close();
      t.notOk(bench.database.writing);
      t.equal(bench.database.pinCount, 0);
      const next = new TestConnection(make().connect(bench.database));
      t.equal(next.count(), 3000);
      bench.commitAll();
      t.equal(next.count(), 3001, 'the earlier speculative transaction is committed');
      next.run("UPDATE t SET b = 'new' WHERE a = 1");
      bench.commitAll();
      t.equal(next.value('PRAGMA integrity_check'), 'ok');
      t.ok(bench.tidy);
      t.end();
    },
  );

  t.test("the engine's memory may grow while another statement is open", (t) => {
    const bench = new Bench(make);
    const [a, b] = bench.connectAll(2) as [TestConnection, TestConnection];
    const before = bench.engine.memoryBytes;
    const cursor = b.prepare('SELECT a, b FROM t');
    a.run("INSERT INTO t SELECT 2, hex(zeroblob(30000000)); UPDATE t SET b = 'two' WHERE a = 2");
    t.ok(bench.engine.memoryBytes - before >= 16 * 1024 * 1024, 'the memory has grown');
    bench.commitAll();
    t.ok(cursor.step());
    t.equal(Buffer.from(cursor.columnBytes(1)).toString(), 'one');
    t.ok(cursor.step());
    t.equal(Buffer.from(cursor.columnBytes(1)).toString(), 'two');
    cursor.finalize();
    t.equal(imageOf(bench.database).readUInt32BE(28), bench.database.committedPageCount);
    t.end();
  });

  t.test(
    'statements with too many nested levels fail with 1, and the engine is not broken',
    (t) => {
      const bench = new Bench(make);
      const [a] = bench.connectAll(1) as [TestConnection];
      const nested = (open: string, middle: string, close: string, count: number) =>
        `SELECT ${open.repeat(count)}${middle}${close.repeat(count)}`;
      const codes = [
        nested('* FROM (SELECT ', '1', ')', 50_000),
        nested('(SELECT ', '1', ')', 50_000),
        nested('(', '1', ')', 100_000),
        nested('abs(', '1', ')', 100_000),
        nested('CASE WHEN 1 THEN ', '1', ' END', 20_000),
        nested('NOT ', '1', '', 100_000),
        nested("/* ' */ (", '1', ')', 5000),
      ].map((sql) => codeOf(() => a.run(sql)));
      t.same(codes, Array(7).fill(1));
      t.equal(a.value(`SELECT length('${'('.repeat(5000)}')`), 5000n, 'a string does not count');
      t.equal(a.value(`SELECT 1 -- ${'('.repeat(5000)}`), 1n, 'a comment does not count');
      t.equal(a.value(nested('(', '1', ')', 50)), 1n);
      t.notOk(bench.engine.broken);
      t.end();
    },
  );

  t.test('close frees the statements of a connection, and may be called twice', (t) => {
    const bench = new Bench(make);
    const [a] = bench.connectAll(1) as [TestConnection];
    const cursor = a.prepare('SELECT * FROM t');
    cursor.step();
    a.run('BEGIN');
    a.close();
    a.close();
    cursor.finalize();
    t.equal(bench.database.pinCount, 0);
    t.end();
  });
}
