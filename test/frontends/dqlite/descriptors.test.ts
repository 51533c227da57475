// Plan: long

import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { connect } from 'node:net';
import t from 'tap';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonCommand, daemonFor, errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { freePort, startServer } from '../../support/server-process.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';

const limit = 300;
const onLinux = { skip: process.platform !== 'linux' && 'needs prlimit' };

/** Sends a request, on a new connection unless `agent` keeps one. Resolves to the status and body. */
function http({ port }, path, body, agent = false) {
  const options = { host: '127.0.0.1', port, path, agent, method: body ? 'POST' : 'GET' };
  return new Promise((resolve, reject) => {
    const read = async (response) => resolve(`${response.statusCode} ${await response.toArray()}`);
    request(options, read).on('error', reject).end(body);
  });
}

/** Starts a server under a low limit on open files. */
async function limitedServer(t, flags = []) {
  const [directory, port] = [await temporaryDirectory(t), await freePort()];
  const plain = daemonCommand({ directory, port, flags });
  const args = [`--nofile=${limit}`, plain.command, ...plain.args];
  const server = await startServer({ ...plain, command: 'prlimit', args });
  t.teardown(() => server.kill());
  return server;
}

const freeDescriptors = ({ processId }) => limit - readdirSync(`/proc/${processId}/fd`).length;

t.test('a server without descriptors refuses only new clients', onLinux, async (t) => {
  const server = await limitedServer(t);
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  await http(server, '/app', 'CREATE TABLE t (v)', agent);
  const clients = [];
  const fill = async () => {
    for (;;) clients.push(await SqlConnection.open(server.port, 'app'));
  };
  await t.rejects(fill, { code: 14, message: /limit on open files/ });
  t.ok(clients.length > limit / 3, `${clients.length} clients`);
  const flood = Array.from({ length: limit }, () =>
    connect(server.port, '127.0.0.1').on('error', () => {}),
  );
  await Promise.all(flood.map((socket) => once(socket, 'connect')));
  for (let i = 0; i < 20; i++) {
    t.match(
      await http(server, '/app', 'INSERT INTO t VALUES (randomblob(1000000))', agent),
      /^200/,
    );
  }
  t.ok(freeDescriptors(server) > limit / 6);
  // Files that the server has closed, and silent connections, may have made room for a few more.
  await t.rejects(fill);
  t.match(await http(server, '/app', 'SELECT 1'), /^503 .*limit on open files/);
  t.match(await http(server, '/readyz?verbose'), /^200 .*limit of 300 open files/s);
  t.match(await http(server, '/livez'), /^200/);
  t.match((await dqlited(['status', '--servers', server.address])).out, 'connections_exhausted');

  const peer = await daemonFor(t, ['--id', '2', '--join', server.address]);
  await new Cluster([server.address]).assign(2n, 'voter').catch(() => {});
  await until(
    async () => (await http(peer, '/readyz')).startsWith('200'),
    () => 'a new member follows the full leader',
  );
  t.same(await clients[0].query('SELECT count(*) FROM t'), [[20n]]);

  for (const client of clients) client.close();
  for (const socket of [...flood, agent]) socket.destroy();
  await until(
    async () => (await http(peer, '/app', 'DELETE FROM t')).startsWith('200'),
    () => 'the leader serves new clients again',
  );
  t.same(errorLines(server), []);
});

t.test("one client's forwarded sessions leave a follower its reserve", onLinux, async (t) => {
  const leader = await daemonFor(t);
  const follower = await limitedServer(t, ['--id', '2', '--join', leader.address]);
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  t.teardown(() => agent.destroy());
  let fewest = limit;
  // Each database gets its own connection to the leader, which then stays in a pool.
  for (let i = 0; i < limit; i++) {
    const response = await http(follower, `/db${i}`, 'CREATE TABLE t (v)', agent);
    if (!response.startsWith('200')) t.fail(response);
    fewest = Math.min(fewest, freeDescriptors(follower));
  }
  t.ok(fewest > limit / 10, `${fewest} descriptors were left`);
});
