// Plan: long

/** Work that SQLite does without calling the progress handler must not stay on the main thread. */
import t from 'tap';
import { sampleOf } from '../support/settings.ts';
import { Harness } from './harness.ts';

const tooDeep = /^failure 1 the statement is nested too deeply.*expand to millions of terms/;
const levels = (count, level) => Array.from({ length: count }, (_, i) => level(i + 1, i));
const doubling = (count) =>
  `WITH c0(x) AS (SELECT v FROM t), ${levels(count, (i, below) => `c${i}(x) AS (SELECT x + x FROM c${below})`)}
  SELECT x FROM c${count}`;

async function open(options) {
  const harness = new Harness(options);
  const [a, b] = [await harness.open(), await harness.open()];
  await a.exec('CREATE TABLE t (v); INSERT INTO t VALUES (1)');
  let moved = 0;
  const { pool } = harness;
  const run = pool?.run.bind(pool);
  if (pool !== undefined) {
    pool.run = (...args) => {
      moved++;
      return run(...args);
    };
  }
  /** Returns the response, and whether the query moved to an SQL thread. */
  const query = async (sql) => {
    moved = 0;
    return [await a.query(sql), moved > 0];
  };
  return { a, b, query };
}

for (const otherEngine of sampleOf('EXPANDING_ENGINES', [false, true], 1)) {
  t.test(
    `a statement that doubles at each level moves, or is refused: ${otherEngine}`,
    async (t) => {
      const { a, query } = await open({ moving: 'long', otherEngine });
      t.same(await query(doubling(8)), ['256', false]);
      t.same(await query(doubling(16)), ['65536', true]);
      t.match(await query(doubling(40)), [tooDeep, true]);
      await a.exec('BEGIN; UPDATE t SET v = 2');
      t.match(await query(doubling(40)), [tooDeep, true]);
      t.match(await a.exec('COMMIT'), /^result/);
      t.equal(await a.query('SELECT v FROM t'), '2');
    },
  );
}

t.test('a transaction survives a huge join that is compiled during a step', async (t) => {
  const { a, query } = await open({ moving: 'long' });
  await a.exec(`CREATE VIEW w AS SELECT v FROM t ${'NATURAL JOIN t '.repeat(8)}`);
  for (const [sql, wanted] of [
    ["SELECT name FROM pragma_table_info('w')", 'v'],
    ["SELECT ncol FROM pragma_table_list('w')", '1'],
    ['SELECT v FROM w', '4'],
  ]) {
    await a.exec('BEGIN; UPDATE t SET v = v + 1');
    t.same(await query(sql), [wanted, true]);
    t.match(await a.exec('COMMIT'), /^result/);
  }
});

t.test('without SQL threads it is refused too', async (t) => {
  const { a } = await open({ moving: 'none' });
  t.match(await a.query(doubling(40)), tooDeep);
  t.equal(await a.query(doubling(16)), '65536');
});

t.test('a kept statement moves when a new view makes it expand', async (t) => {
  const { b, query } = await open({ moving: 'long' });
  await b.exec('CREATE VIEW w AS SELECT v AS x FROM t');
  for (let i = 0; i < 3; i++) t.same(await query('SELECT x FROM w'), ['1', false]);
  await b.exec(`DROP VIEW w; CREATE VIEW w AS ${doubling(40)}`);
  t.match(await query('SELECT x FROM w'), [tooDeep, true]);
});

t.test('a large schema does not count against a statement', async (t) => {
  const harness = new Harness({ moving: 'none' });
  const a = await harness.open();
  const columns = levels(200, (i) => `c${i} DEFAULT (${i} + 1) CHECK (c${i} > 0)`);
  await a.exec(`BEGIN; ${levels(150, (i) => `CREATE TABLE t${i} (${columns})`).join(';')}; COMMIT`);
  t.equal(await (await harness.open()).query('SELECT count(*) FROM t150'), '0');
});

t.test('snippet() of a document with many matches runs on an SQL thread', async (t) => {
  const { a, query } = await open({ moving: 'long' });
  await a.exec(`CREATE VIRTUAL TABLE f USING fts5(a);
    INSERT INTO f VALUES ('short text'), ('long ' || replace(printf('%.*c', 3000, 'x'), 'x', 'a '))`);
  const snippet = (word) => `SELECT snippet(f, 0, '[', ']', '', 2) FROM f('${word}')`;
  t.same(await query(snippet('short')), ['[short] text', false]);
  t.same(await query(snippet('a')), ['long [a]', true]);
});

t.test('so does a change of the schema that makes SQLite expand generated columns', async (t) => {
  const { a, query } = await open({ moving: 'long' });
  const columns = (count) => levels(count, (i, below) => `g${i} AS (g${below} + g${below})`);
  t.same(await query(`CREATE TABLE small (g0, ${columns(5)})`), ['', false]);
  for (const create of sampleOf('EXPANDING_TABLES', ['CREATE TABLE', 'CREATE TEMP TABLE'], 1)) {
    t.match(await query(`${create} large (g0, ${columns(40)})`), [tooDeep, true]);
  }
  t.equal(await a.query('SELECT name FROM sqlite_schema'), 't small');
});

t.test('and one that makes SQLite expand the views', async (t) => {
  const { a, query } = await open({ moving: 'long' });
  const view = (i, below) => `CREATE VIEW v${i} AS SELECT a.x FROM v${below} a, v${below} b`;
  await a.exec(`CREATE VIEW v0 AS SELECT 1 AS x; ${levels(40, view).join(';')}`);
  t.match(await query('ALTER TABLE t RENAME TO u'), [/^failure/, true]);
  t.equal(await a.query('SELECT v FROM t'), '1');
});
