import t from 'tap';
import { maxOverwrittenPages } from '../../src/vfs/versions/write-transaction.ts';
import { Harness } from './harness.ts';

const rows = 40 * maxOverwrittenPages;
const numbers = `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT ${rows})`;
const fill = `CREATE TABLE t (i INTEGER PRIMARY KEY, v);
  ${numbers} INSERT INTO t SELECT i, printf('%d%.9000c', i, 'x') FROM n`;
const intact = "SELECT count(*) FROM t WHERE v = printf('%d%.9000c', i, 'x')";

for (const [moving, otherEngine] of [['none'], ['all'], ['all', true]]) {
  const way = `${moving} ${otherEngine ?? ''}`;

  t.test(`a rollback restores the pages that were freed: ${way}`, async (t) => {
    const client = await new Harness({ moving, otherEngine }).open();
    await client.exec(fill);
    const reuse = `CREATE TABLE u AS ${numbers} SELECT randomblob(5000) FROM n`;
    for (const sql of [
      `BEGIN; DROP TABLE t; ${reuse}; ROLLBACK`,
      `BEGIN; CREATE TABLE a (v); SAVEPOINT s; DROP TABLE t; ${reuse}; ROLLBACK TO s; COMMIT`,
      `BEGIN; UPDATE t SET v = zeroblob(9000) WHERE 0; SAVEPOINT s; DELETE FROM t WHERE i % 2;
        SAVEPOINT deeper; DELETE FROM t; ROLLBACK TO deeper; ROLLBACK TO s; DROP TABLE a; COMMIT`,
    ]) {
      t.match(await client.exec(sql), /^result/);
      t.equal(await client.query(intact), String(rows), sql);
      t.equal(await client.query('PRAGMA integrity_check'), 'ok');
    }
  });

  t.test(`pages of zeros that are in use are stored: ${way}`, async (t) => {
    const harness = new Harness({ moving, otherEngine });
    const [writer, reader] = [await harness.open(), await harness.open()];
    await writer.exec(fill);
    await writer.exec('UPDATE t SET v = zeroblob(length(v)); DELETE FROM t WHERE i % 2');
    const zeros = 'SELECT count(*) FROM t WHERE v = zeroblob(length(v))';
    t.equal(await reader.query(zeros), String(rows / 2));
    await writer.exec(
      `BEGIN; DELETE FROM t; ${numbers} INSERT INTO t SELECT i, zeroblob(9000) FROM n; COMMIT`,
    );
    t.equal(await reader.query(zeros), String(rows));
    t.equal(await reader.query('PRAGMA integrity_check'), 'ok');
  });
}
