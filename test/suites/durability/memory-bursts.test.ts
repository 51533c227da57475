// Plan: long

import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { daemonFor, errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { execute, LibsqlStream } from '../../support/libsql.ts';
import { numberSetting, sampleOf } from '../../support/settings.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';
import { takePeakBytes } from './memory-limit.ts';

t.setTimeout(900_000);

const mib = 1024 ** 2;
/** The size of each value. Smaller runs scale the memory for clients down to match. */
const megabytes = numberSetting('BURST_MEGABYTES', { short: 1, full: 1, nightly: 8 });
const clients = numberSetting('BURST_CLIENTS', { short: 10, full: 10, nightly: 30 });
const text = randomBytes(megabytes * 5e5).toString('hex');
const hugeBytes = Math.max(20e6, megabytes * 8e6);

const directory = await temporaryDirectory(t);
const unlimited = await startDaemon({ directory });
const body = [
  'CREATE TABLE uploads (x)',
  { sql: 'CREATE TABLE large AS SELECT ? AS x', args: [text] },
  `CREATE TABLE huge AS SELECT printf('%.${hugeBytes}c', 'x') AS x`,
];
await ask(`http://${unlimited.address}/app`, { body });
await unlimited.stop();

const limits = ['--memory-limit', '512MiB', '--max-client-memory', `${5 * megabytes}MiB`];
// How long a queue takes depends on the machine, so the timeouts that end a wait stay out of it.
const flags = [...limits, '--busy-timeout', '5m', '--statement-timeout', '0'];
const daemon = await startDaemon({ directory, port: unlimited.port, flags });
t.teardown(() => daemon.kill());
const url = `http://${daemon.address}/app`;
const servers = [daemon.address];
const database = await connect({ servers, database: 'app', connections: clients, timeoutMs: 9e5 });
t.teardown(() => database.close());

const firstValue = (response) => response.result?.rows[0][0].value ?? response;
async function plain(body, headers = {}) {
  const response = JSON.parse((await ask(url, { body, headers })).body);
  return [response].flat(2)[0].x ?? response;
}

/** Each function runs a statement, and returns the column `x` of its first row, or an error. */
const frontEnds = {
  dqlite: async (sql, ...args) => (await database.query(sql, args).all())[0].x,
  plain: (sql, ...args) => plain({ sql, args }),
  'chunked script': (sql, ...args) =>
    plain([{ sql, args }, 'SELECT 1'], { 'transfer-encoding': 'chunked' }),
  async libSQL(sql, ...args) {
    return firstValue(
      (await new LibsqlStream(url).send(execute(sql, ...args), { type: 'close' }))[0],
    );
  },
  async WebSocket(sql, ...args) {
    const client = await HranaSocket.withStream(url.replace('http', 'ws'));
    const response = await client.request({ ...execute(sql, ...args), stream_id: 1 });
    client.socket.close();
    return firstValue(response);
  },
};

async function burst(t, name, run, wanted, count = clients) {
  const one = async () => {
    const found = await run().catch(({ message }) => message);
    return String(found) === String(wanted) ? [] : [JSON.stringify(found).slice(0, 200)];
  };
  t.same([...new Set((await Promise.all(Array.from({ length: count }, one))).flat())], [], name);
  const peakMib = Math.round(takePeakBytes(daemon) / mib);
  t.ok(peakMib < 512, `${name}: ${peakMib} MiB at most`);
}

const insert = 'INSERT INTO uploads VALUES (?) RETURNING length(x) AS x';

for (const [name, run] of sampleOf('BURST_FRONT_ENDS', Object.entries(frontEnds), 1)) {
  t.test(`${name}: under a memory limit, large requests and results wait their turn`, async (t) => {
    await burst(t, 'requests', () => run(insert, text), text.length);
    // Reuse the pages, or ever larger snapshots would take most of the test's time.
    await ask(url, { body: ['DELETE FROM uploads'] });
    await burst(t, 'results', () => run('SELECT x FROM large'), text);
    const read = () => run('SELECT x FROM huge');
    await burst(t, 'a value stored without the limit', read, 'x'.repeat(hugeBytes), 1);
  });
}

t.test('wide rows wait their turn', async (t) => {
  const columns = ['x', 'a', 'b', 'c'].map((name) => `printf('%.15000000c', 'x') AS ${name}`);
  const read = async () => (await frontEnds.dqlite(`SELECT ${columns}`)).length;
  await burst(t, 'rows of 60 MB', read, 15e6, 5 + megabytes);
});

t.test('a transaction does not queue behind the requests that wait for its lock', async (t) => {
  const transaction = async () => {
    const stream = new LibsqlStream(url);
    await stream.send(execute('BEGIN IMMEDIATE'), execute(insert, text));
    return firstValue((await stream.send(execute(insert, text), execute('COMMIT')))[0]);
  };
  await burst(t, 'transactions', transaction, text.length, 6);
  t.same(errorLines(daemon), []);
});

t.test('results that another server forwards wait for slow clients', async (t) => {
  const leader = await daemonFor(t);
  const follower = await startDaemon({
    directory: await temporaryDirectory(t),
    id: 2,
    flags: ['--memory-limit', '512MiB', '--max-client-memory', '1MiB', '--join', leader.address],
  });
  t.teardown(() => follower.kill());
  // The row is larger than a socket's buffers, so it stays in the server until the client reads.
  const readSlowly = async () => {
    const response = await fetch(`http://${follower.address}/app`, {
      method: 'POST',
      headers: { accept: 'application/json' },
      body: "SELECT printf('%.8000000c', 'x') AS x",
    });
    await delay(2000);
    return (await response.json())[0].x.length;
  };
  t.same(await Promise.all(Array.from({ length: 4 }, readSlowly)), Array(4).fill(8e6));
});
