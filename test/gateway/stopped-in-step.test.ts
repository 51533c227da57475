// Plan: long

/**
 * The main thread can stop a statement at a function call or by failing an allocation. The latter
 * makes SQLite roll back the transaction, which the client must not notice.
 */
import t from 'tap';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { nightlyOnly } from '../support/settings.ts';
import { Harness } from './harness.ts';

const padded = "SELECT v, length(printf('%.*c', 2000000 + v, 'x')) FROM t";

async function open(options = {}) {
  const harness = new Harness({ moving: 'long', ...options });
  const [a, b] = [await harness.open(), await harness.open()];
  await a.exec('CREATE TABLE t (v); CREATE TABLE u (v); INSERT INTO t VALUES (1)');
  const { machine, pool } = harness;
  const run = pool.run.bind(pool);
  const seen = { moves: 0 };
  pool.run = (...args) => {
    seen.moves++;
    return run(...args);
  };
  return { a, b, seen, database: machine.open('test.db').database };
}

for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
  for (const [when, sql, last] of [
    ['at once', padded, '1|2000001'],
    [
      'after its first rows',
      `SELECT v, printf('%.*c', 1000, 'x') FROM t, generate_series(1, 40) UNION ALL ${padded}`,
      '1|2000001',
    ],
  ]) {
    t.test(`${begin} keeps its snapshot when a read stops ${when}`, async (t) => {
      const { a, b, database, seen } = await open();
      await a.exec(begin);
      t.equal(await a.query('SELECT count(*) FROM u'), '0');
      for (let i = 0; i < 3; i++) await b.exec('UPDATE t SET v = v + 1');
      t.equal((await a.query(sql)).split(' ').at(-1), last);
      t.equal(seen.moves, 1);
      t.equal(await a.query('SELECT v FROM t'), '1');
      t.match(await a.exec('COMMIT'), /^result/);
      t.equal(await a.query('SELECT v FROM t'), '4');
      t.equal(database.pinCount, 0);
    });
  }

  t.test(`${begin} keeps its writes when a read stops`, async (t) => {
    const { a, b, database } = await open();
    await a.exec(`${begin}; UPDATE t SET v = v + 1`);
    if (begin !== 'BEGIN') await b.exec('INSERT INTO u VALUES (1)');
    t.equal(await a.query(padded), '2|2000002');
    t.equal(await b.query('SELECT v FROM t'), '1');
    t.match(await a.exec('COMMIT'), /^result/);
    t.equal(await b.query('SELECT v FROM t'), '2');
    t.equal(database.pinCount, 0);
  });
}

for (const engine of ['sqlite-wasm', 'wa-sqlite']) {
  t.test(`a stopped write is applied once, with its whole value: ${engine}`, async (t) => {
    const { a } = await open({ wrapEngine: loadEngine(engine) });
    await a.exec('CREATE TEMP TABLE scratch (v)');
    for (const table of ['u', 'scratch']) {
      await a.exec(`INSERT OR FAIL INTO ${table} VALUES ('a'), (printf('%.*c', 2000000, 'x'))`);
      t.equal(await a.query(`SELECT length(v) FROM ${table}`), '1 2000000');
    }
  });
}

t.test('a replay moves when newer data makes a generated column expensive', async (t) => {
  const { a, b, seen } = await open();
  await a.exec(`CREATE TABLE d (v, merged AS (json_patch(v, v))); INSERT INTO d VALUES ('{}')`);
  await a.exec('BEGIN CONCURRENT; UPDATE t SET v = (SELECT length(merged) FROM d)');
  const large = JSON.stringify({ text: 'a'.repeat(10_000) });
  await b.exec('UPDATE d SET v = ?', large);
  seen.moves = 0;
  t.match(await a.exec('COMMIT'), /^result/);
  t.equal(seen.moves, 1);
  t.equal(await b.query('SELECT v FROM t'), String(large.length));
});

t.test('ordinary work on large values stays on the main thread', async (t) => {
  // The harness's clock stands still, so only sizes can make a statement move.
  const { a, seen } = await open({ limits: { budgetMs: 3 } });
  await a.exec(`CREATE TABLE d (id INTEGER PRIMARY KEY, v CHECK (json_valid(v)), name AS (v ->> 'name'));
    CREATE INDEX names ON d (lower(name)); CREATE VIRTUAL TABLE f USING fts5(v)`);
  const large = JSON.stringify({ name: 'Ada', text: 'word '.repeat(40_000) });
  t.equal(await a.exec('INSERT INTO d VALUES (1, ?)', large), 'result 1 1');
  t.equal(await a.exec('INSERT INTO f VALUES (?)', large), 'result 1 1');
  t.equal(await a.query("SELECT name, v FROM d WHERE v LIKE '%Ada%'"), `Ada|${large}`);
  t.equal(await a.query("SELECT rowid FROM f('ada') ORDER BY rank"), '1');
  t.equal(seen.moves, 0);
});

for (const engine of ['sqlite-wasm', 'wa-sqlite']) {
  const options = engine === 'wa-sqlite' ? nightlyOnly : {};
  t.test(`common functions move only at their true cost: ${engine}`, options, async (t) => {
    const { a, seen } = await open({ limits: { budgetMs: 3 }, wrapEngine: loadEngine(engine) });
    const elsewhere = await new Harness({ moving: 'none' }).open();
    const check = async (call, bytes, moves) => {
      const sql = `SELECT length(x), hex(substr(x, -20)) FROM (SELECT ${call} AS x) WHERE ?1 NOT NULL`;
      const document = JSON.stringify({ text: 'a'.repeat(bytes) });
      seen.moves = 0;
      t.equal(await a.query(sql, document), await elsewhere.query(sql, document), call);
      t.equal(seen.moves, moves, `${call} of ${bytes} bytes`);
    };
    for (const call of [
      "json_set(?1, '$.n', 1, '$.copy', ?1)",
      "jsonb_insert(?1, '$.n', 1)",
      "json_replace(?1, '$.text', ?1)",
      `json_patch(?1, '{"n":1}')`,
      "json_object('a', ?1, 'b', ?1)",
      'json_quote(?1)',
      "concat_ws(',', ?1, ?1)",
      'unhex(hex(?1))',
    ])
      await check(call, 50_000, 0);
    // These results exceed the main thread's limit on values in the second case.
    for (const call of ["printf('%s %s', ?1, ?1)", 'hex(?1)', 'quote(CAST(?1 AS BLOB))']) {
      await check(call, 50_000, 0);
      await check(call.replace('?1', '?1 || ?1'), 400_000, 1);
    }
    await check('json_patch(?1, ?1)', 50_000, 1);
  });
}

t.test('an integrity check never reports a stop as damage', async (t) => {
  for (let minBudgetChecks = 1; minBudgetChecks < 30; minBudgetChecks += 4) {
    const { a } = await open({ limits: { minBudgetChecks } });
    await a.exec(`CREATE VIRTUAL TABLE f USING fts5(v); CREATE VIRTUAL TABLE r USING rtree(id, x, y);
      INSERT INTO f SELECT value FROM generate_series(1, 1000);
      INSERT INTO r SELECT value, value, value FROM generate_series(1, 1000)`);
    t.equal(await a.query('PRAGMA integrity_check'), 'ok');
  }
});

for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
  for (const end of ['COMMIT', 'SAVEPOINT s; COMMIT']) {
    // CI covers each beginning and each end once.
    const options = (begin === 'BEGIN') === (end === 'COMMIT') ? {} : nightlyOnly;
    t.test(`${end} moves if FTS5 merges its index, after ${begin}`, options, async (t) => {
      const { a, b, seen } = await open({ limits: { budgetMs: 3 } });
      await a.exec(`CREATE VIRTUAL TABLE f USING fts5(v);
        INSERT INTO f (f, rank) VALUES ('automerge', 0), ('crisismerge', 2), ('pgsz', 32);
        INSERT INTO f SELECT value FROM generate_series(1, 20000)`);
      await a.exec(`${begin}; INSERT INTO u VALUES (1); INSERT INTO f SELECT 'new' FROM t`);
      // Let a millisecond pass at each reading of the clock.
      const { clock } = a.harness;
      const now = clock.now.bind(clock);
      let readings = 0;
      clock.now = () => now() + readings++;
      seen.moves = 0;
      t.match(await a.exec(end), /^result/);
      t.equal(seen.moves, 1);
      t.equal(await b.query("SELECT f.rowid, u.v FROM f('new'), u"), '20001|1');
      t.equal(await b.query('PRAGMA integrity_check'), 'ok');
    });
  }
}
