// Plan: long

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect, type Database } from '../../src/client/index.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { numberSetting } from '../support/settings.ts';
import { smallFileSystem } from '../support/small-file-system.ts';

t.setTimeout(600_000);

const memoryMiB = numberSetting('CACHE_MIB', { short: 4, full: 4, nightly: 16 });
/**
 * Give the server less memory than the table needs: its page-sized rows take half as much again.
 * With a cache this small, a transaction that changes more than 4 MiB spills to disk.
 */
const rows = 375 * memoryMiB;
const flags = ['--memory', `${memoryMiB}MiB`];

const numbers = (count: number): string =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n WHERE i < ${count})`;

/** Starts a server, and opens a database with a table `t`. */
async function open(directory: string): Promise<{ daemon: DaemonOf; database: Database }> {
  const daemon = await startDaemon({ directory, flags });
  // SQL threads have a low priority, so other tests can delay a long statement by minutes.
  const database = await connect({
    servers: [daemon.address],
    database: 'd',
    connections: 1,
    timeoutMs: 300_000,
  });
  await database.exec('CREATE TABLE t(a INTEGER PRIMARY KEY, b, c)');
  return { daemon, database };
}
type DaemonOf = Awaited<ReturnType<typeof startDaemon>>;

t.test('a transaction may change more than the memory takes', async (t) => {
  const { daemon, database } = await open(await temporaryDirectory(t));
  t.teardown(() => daemon.kill());
  const check = async (sum: number, what: string): Promise<void> => {
    const [found] = await database
      .query(
        'SELECT count(*) AS n, sum(b) AS sum, sum(c = hex(zeroblob(1850)) || a) AS whole FROM t',
      )
      .all();
    t.same(found, { n: rows, sum, whole: rows }, what);
  };
  await database.exec(
    `${numbers(rows)} INSERT INTO t SELECT i, 0, hex(zeroblob(1850)) || i FROM n`,
  );
  await check(0, 'INSERT');
  await database.exec('UPDATE t SET b = b + 1');
  await check(rows, 'UPDATE');
  await database.exec('BEGIN; UPDATE t SET b = b + 1; ROLLBACK');
  await check(rows, 'ROLLBACK');
  await database.exec(`BEGIN; UPDATE t SET b = b + 1; SAVEPOINT s; UPDATE t SET b = b + 1, c = a;
    DELETE FROM t WHERE a % 2 = 0; ROLLBACK TO s; UPDATE t SET b = b + 1 WHERE a <= 10; COMMIT`);
  await check(2 * rows + 10, 'ROLLBACK TO');
  await t.rejects(
    database.exec(
      `UPDATE t SET b = CASE WHEN a < ${rows} THEN 7 ELSE abs(-9223372036854775808) END`,
    ),
    { message: /integer overflow/ },
  );
  await check(2 * rows + 10, 'a statement that has failed at its last row');
  await database.exec('CREATE INDEX by_c ON t(c)');
  await database.exec('VACUUM');
  await check(2 * rows + 10, 'CREATE INDEX and VACUUM');
  t.same(await database.query('PRAGMA integrity_check').all(), [{ integrity_check: 'ok' }]);
  await database.exec('DELETE FROM t');
  t.same(await database.query('SELECT count(*) AS n FROM t').all(), [{ n: 0 }]);
  await database.close();
});

t.test('when the disk is full, only the large transaction fails', async (t) => {
  const place = await smallFileSystem(t, 160);
  if (place === undefined) return;
  const directory = join(place, 'data');
  mkdirSync(directory);
  const { daemon, database } = await open(directory);
  t.teardown(() => daemon.kill());
  await database.exec('INSERT INTO t VALUES (0, 0, 0)');
  const insert = `${numbers(60_000)} INSERT INTO t SELECT i, 0, zeroblob(3900) FROM n`;
  await t.rejects(database.exec(insert), {
    message: /^the disk has no room for what this statement needs/,
  });
  await t.rejects(
    database
      .query(
        `${numbers(60_000)} SELECT max(c) FROM (SELECT zeroblob(3900) || i AS c FROM n ORDER BY c LIMIT 59999)`,
      )
      .all(),
    { message: /^the disk has no room for what this statement needs/ },
  );
  await database.exec('INSERT INTO t VALUES (1, 0, 0)');
  t.same(await database.query('SELECT count(*) AS n FROM t').all(), [{ n: 2 }]);
  await database.close();
});
