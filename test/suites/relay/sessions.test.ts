// Plan: long, both-nodes

import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { ensureRole } from '../../../src/admin/member-changes.ts';
import { DatabaseConnection } from '../../../src/client/internal.ts';
import { askControl } from '../../../src/observe/control.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { connectToLeader, ServerList } from '../../../src/wire/leader.ts';
import { askServer, Cluster, leaderKnownBy } from '../../../src/wire/queries/cluster.ts';
import { type Dial, dialWithLogin, dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls } from '../../../src/wire/tls.ts';
import { auditOf } from '../../support/audit.ts';
import { daemonCommand, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { replaceFile } from '../../support/replace-file.ts';
import { lastingPort, launchServer } from '../../support/server-process.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { suspend } from '../../support/suspend.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';
import { frame, request, uint64 } from '../../support/wire.ts';
import { cNodeMissing, startCNode } from '../interop/c-node.ts';
import { secureCluster } from './secure-cluster.ts';

t.setTimeout(900_000);

/** Nothing listens here, so a member that used this address would fail. */
const clientAddress = `127.0.0.1:${await lastingPort()}`;
const balanced = ['--client-address', clientAddress];
const askLeader = { kind: 'leader', unused: 0n } as const;
const sessionsOf = ({ directory }: Node) => askControl(directory, 'sessions', 20_000);

/** Returns the leader, followed by the other servers. */
async function rolesOf(cluster: TestCluster) {
  const leader = await cluster.leader();
  return [leader, ...cluster.nodes.filter((node) => node !== leader)] as [Node, Node, Node];
}

async function open(t: Test, { process }: Node) {
  const connection = await SqlConnection.open(process.port, 'app', 60_000);
  t.teardown(() => connection.close());
  return connection;
}

/** Finds the leader with a dialer that can reach only `entries`. */
async function through(
  t: Test,
  entries: readonly { address: string }[],
  dial = dialWithNode,
  ms = 60_000,
) {
  const addresses = entries.map(({ address }) => address);
  const limited: Dial = (endpoint, options) =>
    'port' in endpoint && addresses.includes(`${endpoint.host}:${endpoint.port}`)
      ? dial(endpoint, options)
      : Promise.reject(new Error('hidden'));
  const servers = new ServerList(addresses, Object.assign(limited, dial));
  const connection = await connectToLeader(servers, AbortSignal.timeout(ms));
  t.teardown(() => connection.close());
  return connection;
}

function exec(connection: Connection, sql: string) {
  return connection.ask(
    { kind: 'execSql', database: 0n, sql: Buffer.from(sql), parameters: { types: [], values: [] } },
    'result',
  );
}

t.test('a relayed session', async (t) => {
  const cluster = await TestCluster.of(t, 3, balanced);
  await (await open(t, await cluster.leader())).exec('CREATE TABLE t (v)');

  await t.test('is offered to drivers, while our client goes to the leader', async (t) => {
    const leader = await cluster.leader();
    for (const { address } of cluster.nodes) {
      t.match(await askServer(address, askLeader, 'server', undefined), { address: clientAddress });
      const own = await connectToLeader(new ServerList([address]), undefined);
      own.close();
      t.equal(own.dialed, leader.address);
    }
  });

  await t.test('passes on large requests, and holds back rows for a slow reader', async (t) => {
    const [leader, relay] = await rolesOf(cluster);
    const client = await open(t, relay);
    t.same(await client.query('SELECT length(?)', [Buffer.alloc(20e6)]), [[20_000_000n]]);
    const before = relay.process.residentBytes();
    client.wire.socket.pause();
    const rows =
      'WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x FROM s LIMIT 100000) SELECT zeroblob(10000) FROM s';
    client.wire.send(request.querySql(rows));
    await until(
      async () => (await sessionsOf(leader)).some(({ forMs = 0 }) => forMs > 3000),
      () => 'the query is held up',
    );
    const grownBytes = relay.process.residentBytes() - before;
    t.ok(grownBytes < 50e6, `the relay grew by ${grownBytes} bytes for a result of 1 GB`);
    client.wire.send(request.interrupt());
    client.wire.socket.resume();
    while ((await client.next()).length > 8);
    t.same(await client.query('SELECT 1'), [[1n]]);
  });

  await t.test('loses its transaction with the leader, and is not relayed twice', async (t) => {
    const [, relay, next] = await rolesOf(cluster);
    const client = await open(t, relay);
    await client.exec('BEGIN; INSERT INTO t VALUES (1)');
    await cluster.members.transfer(BigInt(next.id));
    await t.rejects(client.exec('COMMIT'), { code: 10250 });
    await t.rejects(client.call(request.open('app')), { code: 10250 });
    await t.rejects(client.call(frame(18, uint64(0), 176)), { code: 10250 });
    t.match(String(await client.call(request.leader())), next.address);
    t.same(await (await open(t, relay)).query('SELECT * FROM t'), []);
  });

  await t.test('is given up by the leader and the client if its relay hangs', async (t) => {
    const [leader, ...followers] = await rolesOf(cluster);
    const client = await through(t, followers);
    await DatabaseConnection.open(client, 'app', undefined);
    await exec(client, 'BEGIN; INSERT INTO t VALUES (2)');
    const { processId } = cluster.at(client.dialed).process;
    suspend(processId);
    t.teardown(() => void process.kill(processId, 'SIGCONT'));
    await t.rejects(exec(client, 'COMMIT'), { code: 'connection', retryable: false });
    await until(
      async () => (await sessionsOf(leader)).every(({ holdsWriteLock }) => !holdsWriteLock),
      () => 'the lock is released before --idle-transaction-timeout',
      0.25,
    );
  });

  await t.test('knows the outcome of every write when its relay shuts down', async (t) => {
    const [leader, relay] = await rolesOf(cluster);
    const client = await open(t, relay);
    let count = 0n;
    const write = async () => {
      for (; ; count++) await client.exec('INSERT INTO t VALUES (3)');
    };
    await Promise.all([t.rejects(write(), { code: 10250 }), relay.process.stop()]);
    t.same(await (await open(t, leader)).query('SELECT count(*) FROM t'), [[count]]);
  });

  await t.test('is told that a request crossing a shutdown was not executed', async (t) => {
    for (const role of ['relay', 'leader']) {
      for (const node of cluster.nodes) if (!node.process.running) await cluster.start(node);
      await cluster.untilApplied();
      const server = (await rolesOf(cluster))[role === 'leader' ? 0 : 1];
      const client = await open(t, server);
      await client.exec('INSERT INTO t VALUES (4)');
      await Promise.all([t.rejects(client.next(), { code: 10250 }, role), server.process.stop()]);
    }
  });
});

t.test("a relayed client has its own identity, and the leader's permissions for it", async (t) => {
  const directory = await temporaryDirectory(t);
  const signer = new TokenSigner();
  const password = `password: "${hashPassword('letmein')}"`;
  const keys = signer.flagsWith(join(directory, 'key.pem'));
  const { access, cluster, tls } = await secureCluster(
    t,
    keys,
    `reader: { app: read, ${password} }`,
  );
  const [leader, relay] = await rolesOf(cluster);
  const lax = join(directory, 'lax.yaml');
  const admins = ['reader', 'stranger'].map((name) => `${name}: { role: admin, ${password} }\n`);
  writeFileSync(lax, `server: server\nops: admin\nnobody: admin\n${admins.join('')}`);
  await relay.process.kill();
  await cluster.start(relay, ['--access', lax, '--tls', 'optional']);
  const admin = await through(t, [relay], cluster.dial);
  await DatabaseConnection.open(admin, 'app', undefined);
  await exec(admin, 'CREATE TABLE t (v)');
  const as = (user: string, password: string) =>
    dialWithLogin(dialWithTls(dialWithNode, { ca: tls.ca }), { user, password });

  const reader = await through(t, [relay], as('reader', 'letmein'));
  const holder = await through(t, [relay], as('', signer.token({ a: 'ro' })));
  for (const client of [reader, holder]) {
    await t.rejects(client.ask({ kind: 'transfer', id: 0n }, 'empty'), /cluster/);
    await t.rejects(
      client.ask({ kind: 'weighMember', format: 0n, id: 1n, weight: 1n }, 'empty'),
      /cluster/,
    );
    await DatabaseConnection.open(client, 'app', undefined);
    await t.rejects(exec(client, 'INSERT INTO t VALUES (1)'), /only read/);
  }
  await t.rejects(reader.ask({ kind: 'dump', filename: 'other' }, 'files'), /reader/);
  await t.rejects(admin.ask({ kind: 'actFor', user: 'server' }, 'empty'), /ops/);
  const { client } = (await sessionsOf(relay)).find(({ user }) => user === 'reader') ?? {};
  t.has(
    (await sessionsOf(leader)).find(({ user }) => user === 'reader'),
    { client, database: 'app' },
  );
  t.has(auditOf(leader.process.log(), 'refused')[0], { name: 'reader', proof: 'password', client });

  const relayAs = (dial: Dial) =>
    askServer(relay.address, { kind: 'relay', format: 0n }, 'route', undefined, dial);
  await t.rejects(relayAs(as('stranger', 'letmein')), /password/);
  await t.rejects(relayAs(dialWithNode), /TLS/);

  const driver = await Connection.open(relay.address, undefined, cluster.dial);
  t.teardown(() => driver.close());
  t.match(
    await driver.ask(askLeader, 'server'),
    { address: leader.address },
    'drivers need the flag',
  );
  await t.rejects(driver.ask({ kind: 'open', filename: 'app', flags: 0n, vfs: '' }, 'database'), {
    wire: 10250,
  });

  replaceFile(access, `server: server\nreader: { app: read, password: "${hashPassword('new')}" }`);
  await until(
    () => reader.closed,
    () => 'a new password ends the session',
  );
});

t.test('a clone relays nothing to its original', async (t) => {
  // By default, the clone would not even start.
  const movable = [...balanced, '--moves', 'auto'];
  const cluster = await TestCluster.of(t, 3, movable);
  const [, original] = await rolesOf(cluster);
  const directory = await temporaryDirectory(t);
  await original.process.stop();
  cpSync(original.directory, directory, { recursive: true });
  await cluster.start(original);
  const flags = [...movable, '--join', cluster.addresses.join()];
  const { ready, server } = launchServer(
    daemonCommand({ directory, flags, id: original.id, port: await lastingPort() }),
  );
  ready.catch(() => {});
  t.teardown(() => server.kill());
  const named = () => askServer(server.address, askLeader, 'server', undefined);
  await until(
    () => named().then(Boolean, () => false),
    () => `the clone responds: ${server.log()}`,
  );
  t.equal((await named()).address, '');
  await t.rejects(SqlConnection.open(server.port, 'app'), { code: 10250 });
  await t.rejects(askServer(server.address, { kind: 'relay', format: 0n }, 'route', undefined), {
    wire: 10250,
  });
});

t.test(
  'the error says that the leader runs C dqlite',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const leader = await startCNode({ directory: await temporaryDirectory(t) });
    t.teardown(() => leader.kill());
    const flags = [...balanced, '--join', leader.address];
    const relay = await startDaemon({ directory: await temporaryDirectory(t), flags, id: 2 });
    t.teardown(() => relay.kill());
    // A C leader promotes nobody, and a new spare does not know the members.
    await ensureRole(new Cluster([leader.address]), 2n, 'standby', undefined);
    await until(
      async () => (await leaderKnownBy(relay.address)) !== undefined,
      () => 'the relay knows the leader',
    );
    const tooOld = /the leader runs C dqlite/;
    await t.rejects(SqlConnection.open(relay.port, 'app'), tooOld);
    await t.rejects(through(t, [relay], dialWithNode, 2000), tooOld);
    t.equal(await new Cluster([relay.address]).leader(), leader.address);
  },
);
