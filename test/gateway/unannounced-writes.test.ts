// Some statements look read-only when they are compiled, and start to write only while they run.
import t from 'tap';
import { Harness } from './harness.ts';

const manyRows = 'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 10000)';
const longRead = `${manyRows} SELECT count(*) FROM c`;
const openings = [[], ['BEGIN'], ['BEGIN CONCURRENT'], ['BEGIN', longRead]];

for (const statement of ['PRAGMA optimize=0x10002', 'SELECT * FROM pragma_optimize(0x10002)']) {
  t.test(`${statement} respects the lock of a transaction on an SQL thread`, async (t) => {
    for (const opening of openings) {
      for (const method of ['exec', 'query']) {
        const harness = new Harness({ moving: 'long' });
        const [writer, other] = [await harness.open(), await harness.open()];
        await writer.exec('CREATE TABLE t (v); CREATE INDEX i ON t (v); INSERT INTO t VALUES (0)');
        await writer.exec('BEGIN IMMEDIATE');
        await writer.exec(`${manyRows} INSERT INTO t SELECT n FROM c`);
        for (const sql of opening) await other.query(sql);
        await other[method](statement);
        t.match(await writer.exec('COMMIT'), /^result/, `${method} after "${opening}"`);
        t.equal(await writer.query('SELECT count(*) FROM t'), '10001');
      }
    }
  });
}

t.test('a query that commits before its first row gets its response', async (t) => {
  const harness = new Harness();
  const [a, b] = [await harness.open(), await harness.open()];
  await a.exec('CREATE TABLE t (v); CREATE INDEX i ON t (v); INSERT INTO t VALUES (0)');
  t.equal(await a.query('SELECT count(*) FROM t CROSS JOIN pragma_optimize(0x10002)'), '0');
  t.equal(await b.exec('INSERT INTO t VALUES (1)'), 'result 2 1');
  t.equal(await b.query('SELECT idx FROM sqlite_stat1'), 'i');
});
