// Plan: long

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import t from 'tap';
import { connect, connectCluster } from '../../src/client/index.ts';
import { dqlited } from '../support/command-line.ts';
import { execute, LibsqlStream } from '../support/libsql.ts';
import { numberSetting, sampleOf } from '../support/settings.ts';
import { SqlConnection } from '../support/sql-connection.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { ask, HranaSocket } from '../support/web-client.ts';

t.setTimeout(600_000);

const limit = 100;
const rounds = numberSetting('NEIGHBOR_ROUNDS', { short: 1, full: 1, nightly: 100 });
const servers = await TestCluster.of(t, 3, ['--max-connections', String(limit)]);
const cluster = await connectCluster({ servers: servers.addresses });
t.teardown(() => cluster.close());
for (const name of ['limited', 'noisy', 'quiet'])
  await cluster.database(name).exec('CREATE TABLE t (x)');
const leader = await servers.leader();
const [follower, third] = servers.nodes.filter((node) => node !== leader);
const insert = 'INSERT INTO t VALUES (1)';

function post(node: { address: string }, database: string, sql: string, signal?: AbortSignal) {
  return ask(`http://${node.address}/${database}`, { body: sql, signal });
}

t.test('a pool dials only the leader, and shares one search for it', async (t) => {
  let dials = 0;
  const count = (): void => void dials++;
  subscribe('net.client.socket', count);
  t.teardown(() => void unsubscribe('net.client.socket', count));
  const fresh = await connectCluster({ servers: servers.addresses });
  t.teardown(() => fresh.close());
  const burst = async (): Promise<number> => {
    dials = 0;
    const calls = Array.from({ length: 32 }, (_, i) => fresh.database(`t${i}`).query('SELECT 1'));
    await Promise.all(calls);
    return dials;
  };
  const known = await burst();
  t.ok(known >= 31 && known <= 40, `${known} dials for 32 calls to a known leader`);
  for (const { address } of [follower, leader])
    t.match(await dqlited(['cluster', 'transfer', address, '-s', leader.address]), { code: 0 });
  const lost = await burst();
  t.ok(lost <= 50, `${lost} dials after a change of leader`);
});

t.test('the setting max-connections binds every front end', async (t) => {
  await cluster.configure('limited', { 'max-connections': 1 });
  const isLimited = /the database setting max-connections/;
  const isServed = async () => (await post(leader, 'limited', 'SELECT 1')).status === 200;
  await until(isServed, () => "the idle connection of the client's pool gives way");
  // Each of these leaves an idle link to the leader, which must give way to the next client.
  for (const node of [follower, third, leader, follower, follower, third])
    t.match(await post(node, 'limited', insert), { status: 200 });

  const direct = await SqlConnection.open(leader.process.port, 'limited');
  await t.rejects(SqlConnection.open(leader.process.port, 'limited'), { message: isLimited });
  for (const node of [leader, follower]) {
    t.match(await post(node, 'limited', insert), { status: 503, body: isLimited });
    const stream = new LibsqlStream(`http://${node.address}/limited`);
    await t.rejects(stream.execute(insert), /^503 .*database setting/);
  }
  await t.rejects(HranaSocket.withStream(`ws://${leader.address}/limited`), /503/);
  t.match(await post(follower, 'limited', 'SELECT 1'), { status: 200 }, 'it is per server');
  t.match(await dqlited(['sql', 'limited', insert, '-s', leader.address]), { code: 0 });
  direct.close();

  const stream = new LibsqlStream(`http://${follower.address}/limited`);
  const begins = () => stream.execute('BEGIN').then(Boolean, () => false);
  await until(begins, () => 'the closed connection gives up its place');
  t.match(await stream.execute(insert), { affected_row_count: 1 });
  t.match(await post(third, 'limited', insert), { status: 503 });
  t.match(await stream.send(execute('COMMIT'), { type: 'close' }), [{ type: 'execute' }, {}]);
  t.match(await post(leader, 'limited', 'SELECT count(*) AS n FROM t'), { body: /"n": ?8/ });
});

t.test('a write that meets a link being closed runs once or is refused', async (t) => {
  await cluster.configure('limited', { 'max-connections': 2 });
  const writers = [follower, third, leader].map(async (node) => {
    const found: number[] = [];
    for (let i = 0; i < 10 * rounds; i++)
      found.push((await post(node, 'limited', 'INSERT INTO t VALUES (2)')).status);
    return found;
  });
  const statuses = (await Promise.all(writers)).flat();
  t.strictSame(
    statuses.filter((status) => status !== 200 && status !== 503),
    [],
  );
  const n = statuses.filter((status) => status === 200).length;
  const count = 'SELECT count(*) AS n FROM t WHERE x = 2';
  t.strictSame(await cluster.database('limited').query(count), [{ n }]);
});

/** Creates a database with the table `t` and a limit on connections, and leaves no connection to it. */
async function createLimited(name: string, max: number): Promise<void> {
  await cluster.database(name).session((session) => session.exec('CREATE TABLE t (x)'));
  await cluster.configure(name, { 'max-connections': max });
}

for (const [role, node] of Object.entries({ leader, follower })) {
  const streamTo = (name: string) => new LibsqlStream(`http://${node.address}/${name}`);

  t.test(`on the ${role}, a finished stream keeps nobody out`, async (t) => {
    const name = `finished-${role}`;
    await createLimited(name, 2);
    const kept = streamTo(name);
    await kept.send(execute('CREATE TEMP TABLE own (x)'), execute('INSERT INTO own VALUES (7)'));
    const configured = streamTo(name);
    await configured.execute('PRAGMA recursive_triggers = ON');
    for (const sql of ['SELECT 1', insert, 'PRAGMA foreign_keys = ON'])
      for (let i = 0; i < 3; i++) t.ok((await streamTo(name).execute(sql)).rows, sql);
    t.match(await kept.execute('SELECT x FROM own'), { rows: [[{ value: '7' }]] });
    t.match(await configured.execute('PRAGMA recursive_triggers'), { rows: [[{ value: '1' }]] });
    for (let i = 0; i < 3; i++)
      t.ok((await streamTo(name).execute('CREATE TEMP TABLE a (x)')).rows);
    t.match(await post(node, name, insert), { status: 200 });
  });

  t.test(`on the ${role}, transactions share the limit with WebSockets and go on`, async (t) => {
    const name = `shared-${role}`;
    await createLimited(name, 3);
    const [open, idle] = [streamTo(name), streamTo(name)];
    await idle.execute(insert);
    await open.send(execute('BEGIN IMMEDIATE'), execute(insert));
    const socket = await HranaSocket.withStream(`ws://${node.address}/${name}`);
    t.teardown(() => socket.socket.terminate());
    const live = await fetch(`http://${node.address}/${name}/live?sql=SELECT+count(*)+FROM+t`);
    t.teardown(() => live.body.cancel());
    t.equal(live.status, 200);

    await t.rejects(HranaSocket.withStream(`ws://${node.address}/${name}`), /503/);
    const byHeader = { body: 'SELECT 1', headers: { 'x-namespace': name } };
    t.match(await ask(`http://${node.address}/`, byHeader), { status: 503 });
    t.match(await idle.execute(insert), { message: /max-connections/ });
    t.equal(await socket.value('SELECT count(*) FROM t'), '1');

    await cluster.configure(name, { 'max-connections': 1 });
    const elsewhere = new LibsqlStream(`http://${third.address}/${name}`);
    elsewhere.baton = open.baton;
    t.match(await elsewhere.send(execute(insert), execute('COMMIT')), [
      { result: {} },
      { result: {} },
    ]);
    t.equal(await socket.value('SELECT count(*) FROM t'), '3');
  });

  t.test(`on the ${role}, each HTTP request sees the stored schema`, async (t) => {
    const name = `edited-${role}`;
    await post(node, name, "CREATE TABLE t (x); CREATE VIEW v AS SELECT 'old' AS a");
    // Enough reads for the database to get a shared read connection.
    for (let i = 0; i < 20; i++) await post(node, name, 'SELECT a FROM v');
    await post(node, name, insert);
    const operator = await SqlConnection.open(leader.process.port, name);
    t.teardown(() => operator.close());
    await operator.exec(`PRAGMA writable_schema = ON; UPDATE sqlite_schema
      SET sql = replace(replace(sql, 'old', 'new'), '(x)', '(x CHECK (x > 0))')`);
    t.match(await post(node, name, 'SELECT a FROM v'), { body: /new/ });
    t.match(await post(node, name, 'INSERT INTO t VALUES (-5)'), { body: /CHECK constraint/ });
  });
}

t.test("the client's pool waits for the connections that a database allows", async (t) => {
  const options = { servers: servers.addresses, connections: 4 };
  const shared = await connectCluster(options);
  t.teardown(() => shared.close());
  const clients = {
    own: (database: string) => connect({ ...options, database }),
    readers: (database: string) => connect({ ...options, database, readFrom: 'all' }),
    async shared(database: string) {
      // In a full pool, calls take over the connections of other databases.
      await Promise.all([1, 2, 3, 4].map((i) => shared.database(`t${i}`).query('SELECT 1')));
      return shared.database(database);
    },
  };
  for (const [kind, open] of Object.entries(clients)) {
    for (const max of sampleOf('POOL_LIMITS', [1, 2], 1)) {
      const name = `${kind}-${max}`;
      await createLimited(name, max);
      const database = await open(name);
      const calls = [
        () => database.exec(insert),
        () => database.query('SELECT count(*) FROM t').all(),
        () => database.transaction((tx) => tx.exec(insert), { repeat: false }),
        () => database.session((session) => session.exec(insert)),
      ];
      for (let round = 0; round < 3; round++)
        await Promise.all([...calls, ...calls, ...calls].map((call) => call()));
      t.equal(await database.query('SELECT count(*) FROM t').value(), 27, name);
      database.close();
    }
  }

  await createLimited('taken', 1);
  const other = await SqlConnection.open(leader.process.port, 'taken');
  t.teardown(() => other.close());
  const calls = [1, 2, 3].map(() => shared.database('taken').exec(insert));
  const refusal = { message: /max-connections/ };
  await Promise.all(calls.map((call) => t.rejects(call, refusal, 'it has none to wait for')));
});

t.test('beside a noisy tenant, no request of a quiet one fails', async (t) => {
  await cluster.configure('noisy', { 'max-size': '1MB' });
  const stop = new AbortController();
  const closers: (() => void)[] = [];
  t.teardown(() => {
    stop.abort();
    for (const close of closers) close();
  });

  const fill = 'INSERT INTO t VALUES (zeroblob(100000))';
  const isFull = async () => /SQLITE_FULL/.test((await post(follower, 'noisy', fill)).body);
  await until(isFull, () => 'the quota is reached');

  const endless =
    'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n FROM c) SELECT count(*) FROM c';
  // Each endless query takes a CPU, so only the nightly run has more of them than there are threads.
  const queries = numberSetting('ENDLESS_QUERIES', { short: 1, full: 1, nightly: 40 });
  const keepRunning = async (node: { address: string }): Promise<void> => {
    while (!stop.signal.aborted) await post(node, 'noisy', endless, stop.signal).catch(() => {});
  };
  void keepRunning(follower);
  for (let i = 0; i < queries; i++) void keepRunning(leader);

  const leakSocket = async ({ address }: { address: string }): Promise<boolean> => {
    const opened = await HranaSocket.withStream(`ws://${address}/noisy`);
    closers.push(() => opened.socket.terminate());
    return (await opened.value('PRAGMA foreign_keys = ON')) === undefined;
  };
  const leakSession = async (): Promise<boolean> => {
    const opened = await SqlConnection.open(leader.process.port, 'noisy');
    closers.push(() => opened.close());
    return true;
  };
  const leaks = [leakSession, () => leakSocket(leader), () => leakSocket(follower)];
  const leakAll = async (): Promise<void> => {
    for (let leaked = [true]; leaked.includes(true); )
      leaked = await Promise.all(leaks.map((leak) => leak().catch(() => false)));
  };
  await leakAll();
  await t.rejects(leakSession, { message: /reserved for other databases/ });

  const quiet = async (): Promise<void> => {
    const own = await connect({ servers: servers.addresses, database: 'quiet' });
    await own.transaction((tx) => tx.exec(insert));
    await own.query(endless.replace('SELECT n FROM c', 'SELECT n + 1 FROM c LIMIT 100000'));
    own.close();
    for (const node of [leader, follower]) {
      t.match(await post(node, 'quiet', insert), { status: 200 });
      t.match(await post(node, 'quiet', 'SELECT count(*) FROM t'), { status: 200 });
      const stream = new LibsqlStream(`http://${node.address}/quiet`);
      await stream.send(execute('BEGIN'), execute(insert));
      t.match(await stream.send(execute('COMMIT'), { type: 'close' }), [{ type: 'execute' }, {}]);
      const socket = await HranaSocket.withStream(`ws://${node.address}/quiet`);
      t.equal(await socket.value(`${insert} RETURNING x`), '1');
      socket.socket.close();
      await socket.closed;
      const live = await fetch(`http://${node.address}/quiet/live?sql=SELECT+count(*)+FROM+t`);
      const reader = live.body.getReader();
      t.match(String(Buffer.from((await reader.read()).value)), /"rows"/);
      await reader.cancel();
    }
  };
  for (let round = 0; round < rounds; round++)
    await Promise.all([quiet(), leakAll(), post(leader, 'noisy', fill)]);
  const count = await cluster.database('quiet').query('SELECT count(*) AS n FROM t');
  t.strictSame(count, [{ n: 7 * rounds }]);
  t.match(await dqlited(['sql', 'noisy', 'SELECT 1', '-s', leader.address]), { code: 0 });
});
