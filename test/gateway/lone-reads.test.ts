// Plan: long

/** A long statement takes to its SQL thread only what it needs, and leaves the rest behind. */
import t, { type Test } from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import type { Job } from '../../src/sql/thread/messages.ts';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { Harness, type HarnessOptions } from './harness.ts';

/** A condition that is true, and makes a statement too long for the main thread. */
const slow =
  '(WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 5000) SELECT count(*) FROM n)';

async function open(t: Test, schema: string, options: HarnessOptions = {}) {
  const harness = new Harness({ moving: 'long', ...options });
  const [a, b] = [await harness.open(), await harness.open()];
  await a.exec(schema);
  const { pool } = harness;
  const calls = t.capture(pool, 'run', pool.run);
  /** Returns the jobs that have started since the last call. */
  const jobs = (): Job[] => calls().map(({ args }) => args[0].job);
  /** Returns what each of them has taken to its thread. */
  const moves = () => jobs().map((job) => (job.transaction ? 'transaction' : job.kind));
  return { a, b, harness, jobs, moves };
}

for (const engine of sampleOf('LONE_READ_ENGINES', ['sqlite-wasm', 'wa-sqlite'] as const, 1)) {
  for (const begin of ['BEGIN', 'BEGIN IMMEDIATE', 'BEGIN CONCURRENT']) {
    t.test(`a long read sees its transaction, which stays: ${begin}, ${engine}`, async (t) => {
      const schema = `CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE INDEX i ON t (length(v));
        CREATE VIRTUAL TABLE f USING fts5(v)`;
      const { a, b, moves } = await open(t, schema, { wrapEngine: loadEngine(engine) });
      const random = seededRandom(testSeed);
      const write = (): string => {
        const [id, size] = [random.int(1, 40), random.int(0, 9000)];
        return [
          `REPLACE INTO t VALUES (${id}, printf('%.*c', ${size}, '${id % 10}'))`,
          `REPLACE INTO t VALUES (${id}, zeroblob(${size % 4000}) || zeroblob(4000) || zeroblob(4000))`,
          `DELETE FROM t WHERE id BETWEEN ${id} AND ${id + 3}`,
          `REPLACE INTO f (rowid, v) VALUES (${id}, 'word${id % 2}')`,
          `SAVEPOINT s; DELETE FROM t WHERE id > ${id}; ROLLBACK TO s; RELEASE s`,
        ][random.int(0, 4)] as string;
      };
      const contents = (condition: string) =>
        `SELECT group_concat(id || ':' || length(CAST(v AS BLOB)) || hex(substr(v, -1))), changes(),
          (SELECT count(*) FROM f('word1')) FROM t WHERE ${condition}`;
      const committed = () => b.query(contents(slow));
      for (
        let round = 0;
        round < numberSetting('ROUNDS', { short: 3, full: 3, nightly: 100 });
        round++
      ) {
        const before = await committed();
        await a.exec(begin);
        for (let step = 0; step < 5; step++) {
          for (let count = random.int(0, 6); count > 0; count--) await a.exec(write());
          moves();
          const there = await a.query(contents(slow));
          t.same(moves(), ['read']);
          t.equal(there, await a.query(contents('1')));
          t.equal(await committed(), before, "the thread's next read sees none of it");
        }
        t.match(await a.exec(round % 2 === 0 ? 'COMMIT' : 'ROLLBACK'), /^result/);
      }
      t.equal(await b.query('PRAGMA integrity_check'), 'ok');
    });
  }
}

t.test('a transaction moves with a read if a copy of its pages would not do', async (t) => {
  for (const [write, read, rows] of [
    ['ALTER TABLE t ADD w DEFAULT 7', 'w FROM t', '7'],
    ['INSERT INTO t VALUES (randomblob(100000))', 'count(*) FROM t', '2'],
    ['INSERT INTO mine VALUES (5)', 'v FROM mine', '5'],
  ]) {
    const schema = 'CREATE TABLE t (v); INSERT INTO t VALUES (1); CREATE TEMP TABLE mine (v)';
    const { a, moves } = await open(t, schema, { limits: { maxCopiedPages: 20 } });
    await a.exec(`BEGIN; ${write}`);
    t.same(moves(), []);
    t.equal(await a.query(`SELECT ${read} WHERE ${slow}`), rows);
    t.same(moves(), ['transaction'], write);
  }
});

t.test('long SQL and a failed read leave a transaction where it is', async (t) => {
  const { a, moves } = await open(t, 'CREATE TABLE t (v)');
  await a.exec('BEGIN; INSERT INTO t VALUES (7)');
  t.equal(await a.query(`SELECT v FROM t WHERE v IN (${Array(20_000).fill(7)})`), '7');
  t.match(await a.query(`SELECT json(v || ${slow} || '{') FROM t`), 'malformed JSON');
  t.same(moves(), ['inspect', 'read', 'read']);
  await a.exec('COMMIT');
  t.equal(await a.query('SELECT v FROM t'), '7');
});

t.test('a transaction that moves later replays its long read with the same values', async (t) => {
  const { a, moves } = await open(t, 'CREATE TABLE t (v)');
  await a.exec('BEGIN; INSERT INTO t VALUES (random())');
  const [stored] = (await a.query(`SELECT v, random() FROM t WHERE ${slow}`)).split('|');
  t.match(await a.exec(`DELETE FROM t WHERE NOT ${slow}; COMMIT`), /^result/);
  t.same(moves(), ['read', 'transaction']);
  t.equal(await a.query('SELECT v FROM t'), stored);
});

t.test('temporary tables are copied only for a statement that may use them', async (t) => {
  const { a, jobs } = await open(
    t,
    `CREATE TABLE t (v); CREATE TABLE hidden (v); CREATE TABLE watched (v); INSERT INTO t VALUES (1);
    CREATE VIEW tables AS SELECT schema FROM pragma_table_list;
    CREATE TEMP TABLE hidden AS SELECT 1 AS v; CREATE TEMP VIEW shown AS SELECT 2;
    ATTACH '' AS other; CREATE TABLE other.far AS SELECT 3`,
  );
  const check = async (sql: string, rows: string, isCopied: boolean): Promise<void> => {
    jobs();
    t.equal(await a.query(sql), rows, sql);
    t.same(
      [...new Set(jobs().map(({ session }) => session.connection?.temporary.length))],
      [isCopied ? 2 : 0],
    );
  };
  await check(`SELECT v FROM t WHERE ${slow}`, '1', false);
  await check(`UPDATE t SET v = 1 WHERE ${slow} RETURNING v`, '1', false);
  await check(`SELECT v FROM t WHERE v IN (${Array(20_000).fill(1)})`, '1', false);
  await check(`SELECT 1 FROM t NATURAL JOIN [HIDDEN] WHERE ${slow}`, '1', true);
  await check(`SELECT * FROM shown WHERE ${slow}`, '2', true);
  await check(`SELECT * FROM far WHERE ${slow}`, '3', true);
  await check(`SELECT count(*) FROM sqlite_temp_master WHERE ${slow}`, '2', true);
  await check(`SELECT count(DISTINCT schema) FROM tables WHERE ${slow}`, '3', true);
  await a.exec(
    'CREATE TEMP TRIGGER logged AFTER INSERT ON watched BEGIN INSERT INTO hidden VALUES (4); END',
  );
  await check(`INSERT INTO watched SELECT ${slow}`, '', true);
  await check(`SELECT v FROM watched WHERE ${slow}`, '5000', false);
  t.equal(await a.query('SELECT v FROM hidden'), '1 4');
});
