// Plan: both-engines

import t from 'tap';
import type { Connection } from '../../src/sql/engine.ts';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { usualEngine } from '../support/engines.ts';

/** Runs one statement, and returns the first value of its first row. */
function run(connection: Connection, sql: string): bigint | undefined {
  const { statement } = connection.prepare(Buffer.from(sql));
  const value = statement.step() ? statement.columnInteger(0) : undefined;
  statement.finalize();
  return value;
}

t.test('SQLite does not take the cache of a moved transaction for another version', (t) => {
  const store = new PageStore();
  store.leading = true;
  const database = new Database(store, 'test.db');
  const engine = loadEngine(usualEngine)();
  const [concurrent, other] = [engine.connect(database), engine.connect(database)];
  for (const table of ['mine', 'theirs']) run(other, `CREATE TABLE ${table} AS SELECT 0 AS n`);
  while (database.speculativeCount > 0) database.commitOldest();

  concurrent.beginConcurrent();
  run(concurrent, 'BEGIN');
  run(concurrent, 'UPDATE mine SET n = 1');
  // Commit another write first. It gets the same change counter as the concurrent transaction, so
  // SQLite cannot tell the two versions apart by their counters.
  run(other, 'UPDATE theirs SET n = 1');
  database.commitOldest();
  concurrent.continueOnHead();
  run(concurrent, 'COMMIT');

  t.equal(run(concurrent, 'SELECT n FROM mine'), 0n, 'the write is not committed yet');
  database.commitOldest();
  t.equal(run(concurrent, 'SELECT mine.n + theirs.n FROM mine, theirs'), 2n);
  t.end();
});
