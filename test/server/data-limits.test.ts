import t from 'tap';
import { connect, type Database } from '../../src/client/index.ts';
import { daemonFor } from '../support/daemon.ts';

const insertOf = (rows: number): string =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n WHERE i < ${rows})
    INSERT INTO t(b) SELECT randomblob(3900) FROM n`;

/** Inserts page-sized rows until the server rejects one, and returns the error. */
async function fill(database: Database, rows: number): Promise<unknown> {
  for (;;) {
    try {
      await database.exec(insertOf(rows));
    } catch (error) {
      return error;
    }
  }
}

t.test(
  'a database that has reached --max-database-size can be read, and has room after VACUUM',
  async (t) => {
    const daemon = await daemonFor(t, ['--max-database-size', '2MiB']);
    const database = await connect({ servers: [daemon.address], database: 'd', connections: 1 });
    t.teardown(() => database.close());
    const count = async (): Promise<number> =>
      Number((await database.query('SELECT count(*) AS n FROM t').all())[0]?.n);
    await database.exec('CREATE TABLE t(a INTEGER PRIMARY KEY, b)');
    t.match(await fill(database, 10), { message: 'full: see --max-database-size' });
    const full = await count();
    t.ok(full >= 10);
    await database.exec('UPDATE t SET b = 1 WHERE a = 1');
    await database.exec('DELETE FROM t WHERE a > 3');
    await database.exec('VACUUM');
    const [pages] = await database.query('SELECT page_count AS n FROM pragma_page_count').all();
    t.ok(Number(pages?.n) < 10);
    t.match(await fill(database, 10), { message: 'full: see --max-database-size' });
    t.ok((await count()) >= full - 10);
  },
);
