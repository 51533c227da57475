// Plan: long

import { once } from 'node:events';
import { connect } from 'node:net';
import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor } from '../../support/daemon.ts';
import { LibsqlStream } from '../../support/libsql.ts';
import { lastingPort } from '../../support/server-process.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';
import { handshake, request, WireConnection } from '../../support/wire.ts';
import { needsHaproxy, startBalancer } from './load-balancer.ts';

t.setTimeout(300_000);

const limit = 6;
const flags = ['--max-connections', String(limit)];
const isFull = { code: 14, message: 'too many connections: see --max-connections' };

/** Opens sessions until one is refused, and returns the others. */
async function fill(port: number): Promise<SqlConnection[]> {
  const sessions: SqlConnection[] = [];
  for (;;) {
    const opened = await SqlConnection.open(port, 'app').catch((error) => error);
    if (!(opened instanceof SqlConnection)) {
      if (opened.message !== isFull.message) throw opened;
      return sessions;
    }
    sessions.push(opened);
  }
}

/** Returns the status of each probe, each from a new connection. */
function probe(address: string): Promise<number[]> {
  const paths = ['livez', 'readyz', 'readyz?sql', 'health', 'metrics'];
  return Promise.all(
    paths.map(async (path) => (await ask(`http://${address}/${path}`, { agent: false })).status),
  );
}

t.test('a full cluster behind HAProxy refuses only new clients', needsHaproxy, async (t) => {
  const port = await lastingPort();
  const balancer = `127.0.0.1:${port}`;
  const cluster = await TestCluster.of(t, 3, [...flags, '--client-address', balancer]);
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader);
  const first = await startBalancer(t, { port, servers: cluster.addresses });

  const webSocket = await HranaSocket.withStream(`ws://${balancer}/app`);
  t.teardown(() => webSocket.socket.terminate());
  await webSocket.value('CREATE TABLE t (v)');
  await webSocket.value('BEGIN');
  const stream = new LibsqlStream(`http://${leader.address}/app`);
  await stream.execute('BEGIN');
  const sessions = await fill(port);
  t.ok(sessions.length > 0 && sessions.length <= limit);
  await t.rejects(SqlConnection.open(follower.process.port, 'app'), isFull);

  // A balancer starts only once every server has passed a check.
  await startBalancer(t, { port: await lastingPort(), servers: cluster.addresses });
  for (const address of cluster.addresses) t.same(await probe(address), [200, 200, 200, 200, 200]);
  const commands = ['health', 'status', 'sessions', 'settings', 'statements', 'database list'];
  for (const command of [...commands, 'cluster list', 'cluster upgrade-check']) {
    for (const address of [leader.address, follower.address, balancer])
      t.match(await dqlited([...command.split(' '), '-s', address]), { code: 0 }, command);
  }
  const { out } = await dqlited(['status', '--data-dir', follower.directory]);
  t.match(out, `CRITICAL connections_exhausted on ${leader.address}`);
  t.notMatch(out, /cannot reach/);

  t.equal(await webSocket.value('SELECT count(*) FROM t'), '0');
  t.match(await stream.execute('COMMIT'), { rows: [] });
  for (const session of sessions) await session.exec('INSERT INTO t VALUES (1)');
  t.notMatch(first.log(), /DOWN/);
  for (const session of sessions) session.close();

  await t.test(
    'idle streams leave a follower room, and go on when it becomes the leader',
    async (t) => {
      const streams = Array.from(
        { length: 2 * limit },
        () => new LibsqlStream(`http://${follower.address}/app`),
      );
      const count = 'SELECT count(*) FROM t';
      for (const one of streams) t.ok((await one.execute(count)).rows);
      const transfer = ['cluster', 'transfer', follower.address, '-s', leader.address];
      t.match(await dqlited(transfer), { code: 0 });
      for (const one of streams)
        t.match(await one.execute('INSERT INTO t VALUES (2)'), { affected_row_count: 1 });
    },
  );
});

t.test('a follower that relays every session still relays admin requests', async (t) => {
  const leader = await daemonFor(t, flags);
  const joining = ['--id', '2', '--join', leader.address, '--client-address', '127.0.0.1:1'];
  const { port } = await daemonFor(t, [...flags, ...joining]);
  const sessions = await fill(port);
  t.equal(sessions.length, limit);
  const admin = await WireConnection.connect(port);
  // Only the leader knows that it has no member 99.
  admin.send(Buffer.concat([handshake, request.assign(99, 0)]));
  t.match(String((await admin.receive()).bytes), 'Resource not found');
  admin.destroy();
  for (const session of sessions) session.close();
});

t.test('a server whose additional connections are in use too', async (t) => {
  const { address, port } = await daemonFor(t, flags);
  const sessions = await fill(port);

  await t.test('lets a slow probe finish while refused clients reconnect', async (t) => {
    const refuse = async (count: number) => {
      for (let i = 0; i < count; i++) await SqlConnection.open(port, 'app').catch(() => {});
    };
    await refuse(70);
    const slow = connect(port, '127.0.0.1');
    await once(slow, 'connect');
    await refuse(70);
    slow.write('GET /readyz HTTP/1.0\r\n\r\n');
    t.match(String(await slow.toArray()), /^HTTP\/1.. 200/);
  });

  await t.test('serves probes, operators and peers if it can close nothing', async (t) => {
    const webSockets: HranaSocket[] = [];
    const openAll = async () => {
      while (webSockets.length < 200)
        webSockets.push(await HranaSocket.withStream(`ws://${address}/app`));
    };
    await t.rejects(openAll, /503/);
    t.same(await probe(address), [200, 200, 200, 200, 200]);
    for (const command of ['health', 'status', 'sessions', 'cluster list'])
      t.match(await dqlited([...command.split(' '), '-s', address]), { code: 0 }, command);
    await t.rejects(SqlConnection.open(port, 'app'), isFull);
    t.ok((await daemonFor(t, ['--id', '2', '--join', address])).running);
    t.ok(webSockets.every(({ socket }) => socket.readyState === socket.OPEN));
    for (const { socket } of webSockets) socket.terminate();
  });

  for (const session of sessions) t.same(await session.query('SELECT 1'), [[1n]]);
  for (const session of sessions) session.close();
});
