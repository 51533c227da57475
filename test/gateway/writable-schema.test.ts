/**
 * With `writable_schema`, SQLite ignores errors while it loads the schema. That includes the
 * interrupts with which the server stops a statement.
 */
import t from 'tap';
import { Harness } from './harness.ts';

const tables = Array.from({ length: 30 }, (_, i) => `CREATE TABLE filler${i} (x)`).join(';');

for (const moving of ['all', 'some', 'long'] as const) {
  t.test(`no statement runs with half of the schema: ${moving}`, async (t) => {
    const harness = new Harness({ moving });
    const [client, other] = [await harness.open(), await harness.open()];
    await other.exec(`CREATE TABLE t (x); ${tables}; CREATE INDEX late ON t (x)`);
    await client.exec('PRAGMA writable_schema=ON');
    for (let round = 1; round <= 20; round++) {
      await client.exec('BEGIN');
      t.match(await client.query('PRAGMA table_info(filler29)'), /^0\|x/);
      await client.exec('ROLLBACK');
      t.match(await client.exec('INSERT INTO t VALUES (1)'), /^result/);
      await other.exec(`CREATE TABLE more${round} (x)`);
      t.match(await client.exec('INSERT INTO t VALUES (1)'), /^result/);
      t.equal(await client.query('SELECT count(*) FROM t INDEXED BY late'), `${2 * round}`);
    }
    t.equal(await other.query('PRAGMA integrity_check'), 'ok');
  });
}
