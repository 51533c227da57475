// Plan: long

import t from 'tap';
import { needsFullEngine } from '../../src/base/missing-sql.ts';
import {
  addedFunctionNames,
  addedTableFunctionNames,
} from '../../src/sql-extensions/functions/added-functions.ts';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { chunkBytes, newUse } from '../../src/vfs/files/temporary-space.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { Harness } from '../gateway/harness.ts';
import { usualEngine } from '../support/engines.ts';
import { costlyCalls, costlySchema, thousandCalls } from './costly-calls.ts';

/**
 * Opens a connection on which SQLite itself never calls the progress handler, so that the handler
 * runs only when dqlited's SQL functions call it.
 */
function open(limits = {}) {
  const engine = loadEngine(usualEngine, { stepsPerCheck: 2 ** 30, ...limits })();
  const store = new PageStore();
  store.leading = true;
  const database = new Database(store, 'test');
  const connection = engine.connect(database);
  const run = (sql, onRow = (_value) => {}) => {
    const { statement } = connection.prepare(Buffer.from(sql));
    try {
      while (statement.step()) onRow(Buffer.from(statement.columnBytes(0)).toString());
    } finally {
      statement.finalize();
      while (database.speculativeCount > 0) database.commitOldest();
    }
  };
  /**
   * Installs `check` as the progress handler, but only for calls that come from SQL functions. Page
   * reads also call the handler, and are recognized by passing no argument.
   */
  const onCheck = (check) =>
    connection.onProgress((isLong) => isLong !== undefined && check(isLong));
  return { engine, onCheck, run };
}

t.test('every registered function has a costly call', async (t) => {
  const { run } = open();
  const registered = [];
  const ofSqlite =
    /^(fts5|rtree|bm25$|highlight$|match$|snippet$|json|pragma_|sqlite_|dbstat$|bytecode$|tables_used$)/;
  run(
    'SELECT name FROM pragma_function_list WHERE NOT builtin UNION SELECT name FROM pragma_module_list',
    (name) => ofSqlite.test(name) || needsFullEngine(name) || registered.push(name),
  );
  t.strictSame(registered, [...addedFunctionNames, ...addedTableFunctionNames].sort());
  t.strictSame([...new Set(costlyCalls.map(({ name }) => name))].sort(), registered);
});

t.test('no function does more than one costly call without checking the time', async (t) => {
  const { onCheck, run } = open();
  for (const sql of costlySchema) run(sql);
  for (const costly of costlyCalls) {
    const title = `${costly.name}, ${costly.what}`;
    onCheck(() => false);
    run('DELETE FROM input');
    run(`INSERT INTO input VALUES (${costly.input})`);
    // As on the main thread, interrupt the statement at the third progress check, or as soon as a
    // function announces that it is about to do a long computation (`isLong`).
    let checks = 0;
    onCheck((isLong) => isLong || ++checks >= 3);
    t.throws(() => run(thousandCalls(costly)), /interrupted/, title);
    let calls = 0;
    checks = 0;
    const rows = 'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 1000)';
    const sql = `${rows} SELECT typeof(${costly.call('i')}) FROM input CROSS JOIN n WHERE i`;
    t.throws(() => run(sql.replaceAll(/\bv\b/g, 'iif(i, v, 0)'), () => calls++), /interrupted/);
    t.ok(calls <= (costly.isCheap ? 50 : 3), `${title}: ${calls} calls`);
  }
});

t.test('one long call can be interrupted in the middle', async (t) => {
  const { onCheck, run } = open();
  const text = 'hex(zeroblob(2000000))';
  for (const call of [
    `${text} REGEXP '0x'`,
    `sha256(${text})`,
    `soundex(${text})`,
    'vector_extract(zeroblob(262144))',
    "vector32('[' || replace(hex(zeroblob(65535)), '00', '1,') || '1]')",
  ]) {
    let checks = 0;
    onCheck(() => ++checks === 50);
    t.throws(() => run(`SELECT ${call}`), /interrupted/, call);
  }
});

t.test('the memory of functions counts as temporary data, and is given back', async (t) => {
  const temporaryUse = newUse();
  const { engine, onCheck, run } = open({ temporaryBytes: 4 * 1024 * 1024, temporaryUse });
  const usedBytes = () => temporaryUse.all[0] * chunkBytes;
  run('CREATE TABLE t (key PRIMARY KEY, v) WITHOUT ROWID');
  run('CREATE INDEX near ON t (libsql_vector_idx(v))');
  run(
    "INSERT INTO t SELECT value || hex(zeroblob(400)), vector('[1]') FROM generate_series(1, 1000)",
  );
  const searches = Array.from({ length: 10 }, () => "vector_top_k('near', '[1]', 1000)");
  for (const sql of [
    "SELECT '' REGEXP replace(hex(zeroblob(90)), '00', 'a{999}')",
    "SELECT libsql_vector_idx('[1]', hex(zeroblob(4000000)))",
    `SELECT 1 FROM ${searches.join()} LIMIT 1`,
  ]) {
    t.throws(() => run(sql), { code: 'temporaryMemoryFull' }, sql);
    t.equal(usedBytes(), 0);
  }
  const large = "SELECT '' REGEXP replace(hex(zeroblob(32)), '00', 'a{999}')";
  run(large, () => t.ok(usedBytes() > 0, 'a large pattern is charged while its statement runs'));
  t.equal(usedBytes(), 0, 'and leaves the cache afterwards');
  let longSteps = 0;
  onCheck((isLong) => {
    longSteps += Number(isLong);
    return false;
  });
  run(`${large} || substr(value, 9) FROM generate_series(1, 20)`);
  t.equal(longSteps, 2, 'all rows share one compilation and one new state');
  run("SELECT count(*) FROM generate_series(1, 2000) WHERE '' REGEXP 'a{20}' || value");
  t.equal(usedBytes(), 0, 'many small patterns replace each other');
  t.throws(() => run(large, () => engine.discard()));
  t.equal(usedBytes(), 0, 'a discarded engine holds nothing');
});

t.test('a long call leaves the main thread, wherever the schema hides it', async (t) => {
  const call = "v REGEXP '^\\pL{200}|b'";
  const insert = "INSERT INTO t (v) VALUES ('b')";
  for (const schema of [
    `CREATE TABLE t (v CHECK (${call}))`,
    `CREATE TABLE t (v, w AS (${call}) STORED)`,
    `CREATE TABLE t (v, w DEFAULT (${call.replace('v', "'b'")}))`,
    `CREATE TABLE t (v); CREATE INDEX i ON t (${call})`,
    `CREATE TABLE t (v); CREATE INDEX i ON t (v) WHERE ${call}`,
    `CREATE TABLE t (v); CREATE VIEW w AS SELECT ${call} FROM t;
      CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT * FROM w; END`,
  ]) {
    // The main thread's time budget is ample here, so the statement moves to an SQL thread only if
    // the function announces in advance that it will take long.
    const harness = new Harness({ moving: 'long', limits: { budgetMs: 1000 } });
    const client = await harness.open();
    await client.exec(`${schema}; CREATE TABLE other (v); BEGIN; INSERT INTO other VALUES (1)`);
    t.equal(harness.pool.size, 0);
    t.match(await client.exec(`${insert}; COMMIT`), /^result/, schema);
    t.ok(harness.pool.size > 0);
    t.equal(await client.query('SELECT t.v, other.v FROM t, other'), 'b|1');
  }
});

t.test('a read moves before a long call, but not for an everyday pattern', async (t) => {
  const harness = new Harness({ moving: 'long', limits: { budgetMs: 1000 } });
  const client = await harness.open();
  const address = "'(?i)^[a-z0-9._%+-]{1,64}@[a-z0-9.-]+\\.\\pL{2,10}$'";
  t.equal(await client.query(`SELECT 'Al@example.org' REGEXP ${address}`), '1');
  t.equal(harness.pool.size, 0);
  t.equal(await client.query("SELECT 'b' REGEXP '\\pL{200}|b'"), '1');
  t.ok(harness.pool.size > 0);
});
