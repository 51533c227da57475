// Plan: long

import { availableParallelism } from 'node:os';
import t from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { endlessStatements } from '../../support/endless-statements.ts';
import { isNightly } from '../../support/settings.ts';
import { failureOf, SqlConnection } from '../../support/sql-connection.ts';
import { request } from '../../support/wire.ts';

t.setTimeout(300_000);

/** Use fewer threads than statements, so that each stopped statement has to release its thread. */
const fewThreads = ['--sql-threads', '2'];

/** The number of small requests that run alongside each statement. */
const rounds = 5;

/** Each of four tests takes another quarter of the statements. The nightly run gives it all. */
const statementsOf = (quarter: number) =>
  endlessStatements.filter((_, i) => isNightly || i % 4 === quarter);

const directory = await temporaryDirectory(t);
const shared = await startDaemon({ directory, flags: [...fewThreads, '--busy-timeout', '60000'] });
t.teardown(() => shared.kill());

/** Opens a client and ensures that its table has a row. */
async function open(port: number, database: string): Promise<SqlConnection> {
  const client = await SqlConnection.open(port, database);
  await client.exec('CREATE TABLE IF NOT EXISTS t(v)');
  if ((await client.query('SELECT 1 FROM t')).length === 0) {
    await client.exec("INSERT INTO t VALUES ('first')");
  }
  return client;
}

/** Returns what follows a statement's rows: `empty`, an error message, or `silent`. */
async function endOf({ wire }: SqlConnection, timeoutMs = 60_000): Promise<string> {
  let response = await wire.receive(timeoutMs);
  while (response.kind === 'message' && response.bytes[4] === 7)
    response = await wire.receive(timeoutMs);
  if (response.kind !== 'message') return response.kind;
  return response.bytes[4] === 8 ? 'empty' : failureOf(response.bytes.subarray(8)).message;
}

t.test('beside every endless statement others are served, and INTERRUPT ends it', async (t) => {
  const { port } = shared;
  const hostile = await open(port, 'one');
  const same = await open(port, 'one');
  const other = await open(port, 'two');
  const times: number[] = [];
  let rows = 1n;
  for (const { name, sql, writes } of statementsOf(1)) {
    hostile.wire.send(request.querySql(sql));
    for (let i = 0; i < rounds; i++) {
      t.same(await same.query('SELECT v FROM t'), [['first']]);
      t.equal((await other.exec('INSERT INTO t VALUES (?)', [name])).rowsAffected, 1n);
      t.same(await other.query('SELECT count(*) FROM t'), [[++rows]]);
    }
    t.equal(await endOf(hostile, 0), 'silent', `${name} still runs`);
    const stoppedAt = performance.now();
    hostile.wire.send(request.interrupt());
    // After an INTERRUPT, a query produces only the EMPTY response. A write first sends its own
    // response, because it may already have committed and the client needs to know.
    if (writes) t.equal(await endOf(hostile), 'interrupted', name);
    t.equal(await endOf(hostile), 'empty', name);
    times.push(performance.now() - stoppedAt);
    t.same(await hostile.query('SELECT v FROM t'), [['first']], 'the connection goes on');
  }
  t.comment(`told: INTERRUPT ends a statement within ${Math.max(...times).toFixed(0)} ms`);
  for (const client of [hostile, same, other]) client.close();
});

t.test(
  'even with --sql-threads 0, no statement stalls the server or costs its engine',
  async (t) => {
    const { port } = await daemonFor(t, ['--sql-threads', '0', '--statement-timeout', '0']);
    const [hostile, other] = [await open(port, 'one'), await open(port, 'one')];
    await other.exec('CREATE TEMP TABLE kept AS SELECT 7');
    const sum = '+1'.repeat(900);
    await hostile.exec(`CREATE VIEW a(x) AS SELECT v${sum} FROM t;
    CREATE VIEW b(x) AS SELECT x${sum} FROM a; CREATE VIEW c(x) AS SELECT x${sum} FROM b`);
    t.same(await hostile.query('SELECT x FROM b'), [[1800n]]);
    await t.rejects(hostile.query('SELECT x FROM c'), { message: /nested too deeply/ });
    const search = "instr(printf('%.9000000c', 'a'), printf('%.4000000c', 'a') || 'b')";
    hostile.wire.send(request.querySql(`SELECT ${search}`));
    for (let i = 0; i < rounds; i++) t.same(await other.query('SELECT * FROM kept'), [[7n]]);
    t.equal(await endOf(hostile, 0), 'silent');
    for (const client of [hostile, other]) client.close();
  },
);

t.test('an operator ends every endless statement', async (t) => {
  const hostile = await open(shared.port, 'one');
  for (const { name, sql } of statementsOf(3)) {
    hostile.wire.send(request.querySql(sql));
    const running = async () =>
      (await askControl(directory, 'sessions', 60_000)).find((session) => session.sql === sql);
    let session = await running();
    while (session === undefined) session = await running();
    await askControl(directory, 'kill', 60_000, session.id);
    t.equal(await endOf(hostile), 'interrupted', name);
  }
  hostile.close();
});

t.test('every endless statement ends at its time limit', async (t) => {
  const { port } = await daemonFor(t, [...fewThreads, '--statement-timeout', '200']);
  const hostile = await SqlConnection.open(port, 'one');
  await hostile.exec('CREATE TABLE t(v)');
  await hostile.exec("INSERT INTO t VALUES ('first')");
  for (const { name, sql } of statementsOf(2)) {
    hostile.wire.send(request.querySql(sql));
    const limit =
      'interrupted: the statement ran for longer than --statement-timeout: see "dqlited settings"';
    t.equal(await endOf(hostile), limit, name);
  }
  hostile.close();
});

t.test(
  'when a client goes, its statement ends and frees the write lock and the thread',
  async (t) => {
    const { port } = shared;
    const writer = await open(port, 'one');
    for (const { name, sql, writes } of statementsOf(0)) {
      const hostile = await SqlConnection.open(port, 'one');
      hostile.wire.send(request.querySql(sql));
      // Make a round trip on another connection before disconnecting. Once the server has answered
      // this later request, it must have received the endless statement.
      await writer.query('SELECT 1');
      hostile.close();
      if (writes) t.equal((await writer.exec("INSERT INTO t VALUES ('x')")).rowsAffected, 1n, name);
    }
    const long =
      'WITH n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 300000) SELECT max(i) FROM n';
    t.same(await writer.query(long), [[300_000n]]);
    writer.close();
  },
);

t.test('more long statements than processors take turns, and all end', async (t) => {
  const { port } = await daemonFor(t);
  const count = availableParallelism() + 4;
  const clients = await Promise.all(
    Array.from({ length: count }, (_, i) => SqlConnection.open(port, `database ${i}`)),
  );
  const counted = (rows: number) =>
    `WITH n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${rows}) SELECT count(*) FROM n`;
  const endless = await SqlConnection.open(port, 'endless');
  endless.wire.send(request.querySql(counted(-1)));
  // Use a long timeout, because SQL threads run at a lower priority than everything else on the
  // machine.
  for (const client of clients) client.timeoutMs = 180_000;
  const responses = await Promise.all(
    clients.map((client, i) => client.query(counted(500_000 + i))),
  );
  t.same(
    responses,
    clients.map((_, i) => [[BigInt(500_000 + i)]]),
  );
  t.equal(await endOf(endless, 0), 'silent', 'the endless one still runs');
  for (const client of [...clients, endless]) client.close();
});
