// Plan: long, shared-servers

import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';
import { execute, LibsqlStream, post, statement } from '../../support/libsql.ts';
import { sampleOf } from '../../support/settings.ts';
import { sharedCluster } from '../../support/shared-servers.ts';
import { until } from '../../support/until.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';

t.setTimeout(600_000);

const cluster = await sharedCluster();
const [one, two] = cluster.addresses.map((address) => `http://${address}/app`);
const stateSql = 'SELECT last_insert_rowid(), changes(), (SELECT * FROM pragma_recursive_triggers)';
const valuesOf = ({ rows }) => rows[0].map(({ value }) => value).join();

/**
 * Returns a libSQL stream with some session state: a changed pragma, nonzero `changes()` and
 * `last_insert_rowid()`, and an SQL text saved with `store_sql`.
 */
async function used(rowid: number, url = one): Promise<LibsqlStream> {
  const stream = new LibsqlStream(url);
  await stream.send(
    execute('CREATE TABLE IF NOT EXISTS t (v)'),
    execute('PRAGMA recursive_triggers = ON'),
    execute('INSERT INTO t (rowid) VALUES (?)', rowid),
    { type: 'store_sql', sql_id: 1, sql: stateSql },
  );
  return stream;
}

async function stateAt(url: string, { baton }: LibsqlStream): Promise<string> {
  const stream = Object.assign(new LibsqlStream(url), { baton });
  const [{ result }] = await stream.send({ type: 'execute', stmt: { sql_id: 1 } });
  return valuesOf(result);
}

t.test('a silent stream ends only when it has a transaction or temporary tables', async (t) => {
  const [plain, read, written, open, temporary] = await Promise.all(
    [1, 2, 3, 4, 5].map((rowid) => used(rowid)),
  );
  const rows =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) SELECT printf('%.1000c', 'x') FROM n";
  // Open a cursor on each stream, and keep the baton (continuation token) from its first line,
  // which the server sends before the cursor has finished.
  for (const [stream, ...texts] of [
    [read, rows],
    [written, rows, 'INSERT INTO t (rowid) VALUES (33)'],
  ] as const) {
    const batch = { steps: texts.map((text) => ({ stmt: statement(text) })) };
    const { body } = await post(`${one}/v3/cursor`, { baton: stream.baton, batch });
    stream.baton = JSON.parse(body.split('\n', 1)[0]).baton;
  }
  await open.execute('BEGIN');
  const patient = [];
  for (const timeout of sampleOf('PATIENT_TIMEOUTS', ['10m', '0'], 1)) {
    const { address } = await daemonFor(t, ['--idle-transaction-timeout', timeout]);
    const stream = new LibsqlStream(`http://${address}/app`);
    await stream.send(execute('BEGIN IMMEDIATE'), execute('CREATE TABLE t (v)'));
    patient.push(stream);
  }
  await temporary.execute('CREATE TEMP TABLE own (v)');
  // Wait for these streams to expire. Polling them would reset their idle timers, so open a newer
  // stream that holds a lock, and wait until that lock is released.
  await new LibsqlStream(`${one}-sentinel`).execute('BEGIN IMMEDIATE');
  await until(
    async () => (await ask(`${one}-sentinel`, { body: 'CREATE TABLE t (v)' })).status === 200,
    () => 'the last stream has expired',
  );
  t.equal(await stateAt(one, plain), '1,1,1');
  t.equal(await stateAt(two, read), '2,1,1');
  t.equal(await stateAt(two, written), '33,1,1');
  for (const stream of [open, temporary])
    await t.rejects(stream.execute('SELECT 1'), /STREAM_EXPIRED/);
  for (const stream of patient) {
    t.match(await stream.execute('COMMIT'), { rows: [] }, 'an explicit timeout applies');
  }
});

t.test('a changed baton runs no SQL, and reaches no other database', async (t) => {
  const { baton } = await used(6);
  const [server, , content] = String(baton).split('.');
  const withSettings = (...settings: unknown[]) => {
    const fields = JSON.parse(Buffer.from(content, 'base64url').toString()).with(3, settings);
    return `${server}.made-up.${Buffer.from(JSON.stringify(fields)).toString('base64url')}`;
  };
  const changed = ['DROP TABLE t', 'PRAGMA foreign_keys = 1; DROP TABLE t', 7].map((one) =>
    withSettings(one),
  );
  for (const one of [...changed, `${server}.x.e30`, `${server}.x.!`]) {
    t.match(await post(`${two}/v3/pipeline`, { baton: one, requests: [execute('SELECT 1')] }), {
      status: 400,
      body: /STREAM_EXPIRED/,
    });
  }
  t.match(await post(`${two}2/v3/pipeline`, { baton, requests: [] }), { body: /STREAM_EXPIRED/ });
});

t.test('a transaction whose database a header names continues on another server', async (t) => {
  let baton = null;
  for (const [i, text] of ['BEGIN', 'CREATE TABLE named (v)', 'COMMIT'].entries()) {
    const body = { baton, requests: [execute(text)] };
    const response = await ask(`http://${cluster.addresses[i]}/v3/pipeline`, {
      headers: { 'x-namespace': 'a/b?' },
      body,
    });
    t.match(response, { status: 200, body: /"type":"ok"/ });
    ({ baton } = JSON.parse(response.body));
  }
  t.match(await ask(`http://${cluster.addresses[0]}/a%2Fb%3F`, { body: 'SELECT * FROM named' }), {
    status: 200,
  });
});

t.test('a follower creates, copies and drops databases', async (t) => {
  const leader = await cluster.leader();
  const base = `http://${cluster.nodes.find((node) => node !== leader)?.address}`;
  for (const [method, path] of [
    ['POST', 'new/create'],
    ['POST', 'app/fork/copy'],
    ['DELETE', 'new'],
  ]) {
    t.match(await ask(`${base}/v1/namespaces/${path}`, { method }), { status: 200 }, path);
  }
  t.match(await ask(`${base}/copy`, { body: 'SELECT rowid FROM t WHERE rowid = 33' }), {
    body: /33/,
  });
});

t.test(
  'streams outlive the leader, and a WebSocket continues after its lost transaction',
  async (t) => {
    const leader = await cluster.leader();
    const other = cluster.nodes.find((node) => node !== leader)?.address;
    const stream = await used(7, `http://${leader.address}/app`);
    const client = await HranaSocket.withStream(`ws://${other}/app`);
    t.teardown(() => client.socket.close());
    const insert = (rowid: number) => `INSERT INTO t (rowid) VALUES (${rowid})`;
    for (const text of ['PRAGMA recursive_triggers = ON', 'BEGIN', insert(80)])
      await client.value(text);
    await leader.process.kill();
    t.equal(await stateAt(`http://${other}/app`, stream), '7,1,1');
    const rest = await Promise.all(
      [insert(81), insert(82), 'COMMIT'].map((text) => client.value(text)),
    );
    t.strictSame(rest, Array(3).fill('TRANSACTION_LOST'));
    t.equal(await client.value('SELECT count(*) FROM t WHERE rowid >= 80'), '0');
    t.equal(await client.value('PRAGMA recursive_triggers'), '1');
  },
);
