// Plan: long, downloads

import t from 'tap';
import { connect, sql } from '../../../src/client/index.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { cNodeMissing, startCNode } from './c-node.ts';

t.test(
  'the TypeScript client reads dates and booleans from a C server',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const node = await startCNode({ directory: await temporaryDirectory(t) });
    t.teardown(() => node.kill());
    const database = await connect({ servers: [node.address], database: 'app' });
    t.teardown(() => database.close());
    await database.exec('CREATE TABLE d (at DATETIME, done BOOLEAN)');
    await database.transaction(async (transaction) => {
      await transaction.exec('INSERT INTO d VALUES (?, ?)', [1_700_000_000_123, true]);
      await transaction.exec('INSERT INTO d VALUES (?, ?)', ['2026-01-02', 2]);
      await transaction.exec('INSERT INTO d VALUES (?, ?)', [null, null]);
    });

    t.strictSame(await database.query('SELECT * FROM d ORDER BY rowid').all(), [
      { at: 1_700_000_000_123, done: 1 },
      { at: '2026-01-02', done: 2 },
      // C servers send NULL in a BOOLEAN column as 0.
      { at: null, done: 0 },
    ]);
  },
);

t.test(
  'the TypeScript client writes exactly once to a C server',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const node = await startCNode({ directory: await temporaryDirectory(t) });
    t.teardown(() => node.kill());
    const database = await connect(`dqlite://${node.address}/app?exactlyOnce=true`);
    t.teardown(() => database.close());

    await database.exec('CREATE TABLE n (id INTEGER PRIMARY KEY, v)');
    t.match(await database.exec('INSERT INTO n (v) VALUES (:v)', { v: 'a' }), {
      rowsAffected: 1,
      lastInsertId: 1,
    });
    await database.batch([sql`INSERT INTO n (v) VALUES (${'b'})`, 'UPDATE n SET v = v || 1']);
    const { rows } = await database.run('DELETE FROM n WHERE id = 1 RETURNING v');
    t.strictSame(rows, [{ v: 'a1' }]);
    t.strictSame(await database.query('SELECT v FROM n'), [{ v: 'b1' }]);
    const results = await database.batch([sql`UPDATE n SET v = ${'c'}`, 'SELECT v FROM n']);
    t.strictSame(results, [[], [{ v: 'c' }]]);
    t.strictSame(await database.batch(['SELECT 1 AS a']), [[{ a: 1 }]]);
  },
);
