// Plan: long

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { connect, type Database } from '../../src/client/index.ts';
import { askControl } from '../../src/observe/control.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import type { ServerProcess } from '../support/server-process.ts';
import { until } from '../support/until.ts';
import { handshake, request, WireConnection } from '../support/wire.ts';

/**
 * The prefix of a query that never finishes. If another request completes while this query runs,
 * the query cannot have blocked it.
 */
const endless = 'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n)';

// Each test that uses this server has databases of its own.
const sharedData = await temporaryDirectory(t);
const shared = await startDaemon({ directory: sharedData });
t.teardown(() => shared.kill());

/** Opens a connection to a database that has a table `t`. */
async function opened(t: Test, daemon: ServerProcess, name = 'one'): Promise<WireConnection> {
  const client = await WireConnection.connect(daemon.port);
  t.teardown(() => client.destroy());
  client.send(Buffer.concat([handshake, request.open(name)]));
  await client.receive();
  client.send(request.execSql('CREATE TABLE IF NOT EXISTS t(a)'));
  await client.receive();
  return client;
}

async function database(t: Test, daemon: ServerProcess, name: string): Promise<Database> {
  const database = await connect({ servers: [daemon.address], database: name, connections: 1 });
  t.teardown(() => database.close());
  return database;
}

async function interrupted(client: WireConnection): Promise<void> {
  client.send(request.interrupt());
  await client.receive();
}

t.test('reads and writes are answered while a query runs on an SQL thread', async (t) => {
  const client = await opened(t, shared);
  const same = await database(t, shared, 'one');
  client.send(request.querySql(`${endless} SELECT count(*) FROM n`));
  for (let i = 1; i <= 3; i++) {
    await same.exec('INSERT INTO t VALUES (?)', [i]);
    t.match(await same.query('SELECT count(*) AS n FROM t').all(), [{ n: i }]);
  }
  const { statements } = await askControl(sharedData, 'status', 5000);
  const sql = `${endless} SELECT count(*) FROM n`;
  t.match(statements, [{ database: 'one', request: 'querySql', waitsFor: 'an SQL thread', sql }]);
  await interrupted(client);
});

t.test('no thread has a priority at which it would starve beside other programs', async (t) => {
  const daemon = await daemonFor(t);
  const client = await opened(t, daemon);
  client.send(request.querySql(`${endless} SELECT count(*) FROM n`));
  const tasks = `/proc/${daemon.processId}/task`;
  const threads = () =>
    readdirSync(tasks).map((thread) => {
      const fields = readFileSync(`${tasks}/${thread}/stat`, 'latin1').split(') ')[1]?.split(' ');
      return { ticks: Number(fields?.[11]), nice: Number(fields?.[16]) };
    });
  // Matches a thread that has used more than 600 ms of CPU time (60 ticks of 10 ms) at a lowered
  // priority. Nice value 10 is excluded, because V8's own background threads use it.
  const isLongStatement = ({ nice, ticks }: { nice: number; ticks: number }) =>
    ticks > 60 && nice > 0 && nice !== 10;
  await until(
    () => threads().some(isLongStatement),
    () => 'a long statement',
  );
  t.equal(threads().find(isLongStatement)?.nice, 5);
  t.equal(Math.max(...threads().map(({ nice }) => nice)), 10);
  await interrupted(client);
});

t.test('long statements run where changes of priorities are forbidden', async (t) => {
  const directory = await temporaryDirectory(t);
  const preload = join(import.meta.dirname, 'no-priorities.mjs');
  const daemon = await startDaemon({ directory, preload });
  t.teardown(() => daemon.kill());
  const one = await database(t, daemon, 'one');
  const rows = await one.query(`${endless} SELECT i FROM n LIMIT 1 OFFSET 300000`).all();
  t.match(rows, [{ i: 300_001 }]);
});

t.test('a write that runs on an SQL thread holds up only writes to its own database', async (t) => {
  const client = await opened(t, shared, 'held');
  const same = await database(t, shared, 'held');
  const other = await database(t, shared, 'free');
  client.send(request.execSql(`${endless} INSERT INTO t SELECT count(*) FROM n`));
  await other.exec('CREATE TABLE t(a)');
  await other.exec('INSERT INTO t VALUES (1)');
  t.match(await same.query('SELECT count(*) AS n FROM t').all(), [{ n: 0 }]);
  await interrupted(client);
  await same.exec('INSERT INTO t VALUES (1)');
  t.match(await same.query('SELECT count(*) AS n FROM t').all(), [{ n: 1 }]);
});

t.test('a transaction that has moved to an SQL thread commits what it wrote before', async (t) => {
  const one = await database(t, shared, 'moved');
  await one.exec('CREATE TABLE t(a)');
  const rows = await one.transaction(async (transaction) => {
    await transaction.exec("INSERT INTO t VALUES ('before')");
    await transaction.exec(
      `${endless.replace('FROM n)', 'FROM n LIMIT 300000)')} INSERT INTO t SELECT i FROM n`,
    );
    await transaction.exec("INSERT INTO t VALUES ('after')");
    return await transaction.query('SELECT count(*) AS n FROM t').all();
  });
  t.match(rows, [{ n: 300_002 }]);
  t.match(await one.query('SELECT count(*) AS n FROM t').all(), rows);
});
