// Plan: long, both-nodes

import { connect as dial } from 'node:net';
import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';
import { failureOf, SqlConnection } from '../../support/sql-connection.ts';
import { frame, handshake, request, WireConnection } from '../../support/wire.ts';

/** Resolves when the server has closed the connection. */
async function closed(wire: WireConnection): Promise<boolean> {
  return (await wire.receive()).kind === 'closed';
}

/** Opens a connection and sends only a LEADER request. */
async function asking(port: number): Promise<WireConnection> {
  const wire = await WireConnection.connect(port);
  wire.send(Buffer.concat([handshake, request.leader()]));
  await wire.receive();
  return wire;
}

t.test('with too many connections, the server closes those without a request', async (t) => {
  const { port } = await daemonFor(t, ['--max-connections', '5']);
  const client = await SqlConnection.open(port, 'app');
  const withRequest = await asking(port);
  const silent: WireConnection[] = [];
  // The server accepts 64 additional connections.
  for (let i = 0; i < 3 + 64; i++) silent.push(await WireConnection.connect(port));
  const [first, second, third] = silent as [WireConnection, WireConnection, WireConnection];
  second.send(handshake);
  third.send(Buffer.concat([handshake, request.leader().subarray(0, 9)]));

  const others: SqlConnection[] = [];
  for (const oldest of [first, second, third]) {
    others.push(await SqlConnection.open(port, 'app'));
    t.ok(await closed(oldest));
  }
  for (const other of [client, ...others]) t.same(await other.query('SELECT 1'), [[1n]]);
  withRequest.send(request.cluster());
  t.equal((await withRequest.receive()).kind, 'message');
  for (const other of [client, ...others]) other.close();
  for (const wire of [withRequest, ...silent]) wire.destroy();
});

t.test('at --max-connections clients get an error, but another server can join', async (t) => {
  const { port, address } = await daemonFor(t, ['--max-connections', '2']);
  const clients = [await SqlConnection.open(port, 'app'), await SqlConnection.open(port, 'app')];
  await t.rejects(SqlConnection.open(port, 'app'), {
    code: 14,
    message: 'too many connections: see --max-connections',
  });
  const withoutDatabase: WireConnection[] = [];
  for (let i = 0; i < 100; i++) withoutDatabase.push(await asking(port));
  t.ok(await closed(withoutDatabase[0] as WireConnection), 'the oldest connection is closed');

  // The new server becomes ready once the leader has added it and sent it the log.
  const server = await daemonFor(t, ['--id', '2', '--join', address]);
  t.ok(server.running);
  for (const client of clients) t.same(await client.query('SELECT 1'), [[1n]]);
  for (const wire of withoutDatabase) wire.destroy();
  for (const client of clients) client.close();
});

t.test('a client whose message is too large can read the error', async (t) => {
  const { port } = await daemonFor(t, ['--max-message-size', '65536']);
  // Like most clients, this client reads only after it has written its whole request.
  const socket = dial(port, '127.0.0.1').pause();
  const sql = 'x'.repeat(50 * 2 ** 20);
  const opening = Buffer.concat([handshake, request.open('app')]);
  const message = request.execSql(sql);
  await new Promise((resolve) => socket.write(Buffer.concat([opening, message]), resolve));
  const received: Buffer[] = [];
  socket.on('data', (bytes) => received.push(bytes)).resume();
  await new Promise((resolve, reject) => socket.once('end', resolve).once('error', reject));
  const responses = Buffer.concat(received);
  const failure = failureOf(responses.subarray(24));
  t.equal(
    failure.message,
    `the message is too large: ${message.length} bytes, and --max-message-size allows 65536`,
  );
  t.equal(failure.code, 18);
});

t.test('incomplete messages of forty clients stay within --max-client-memory', async (t) => {
  const { port } = await daemonFor(t, ['--max-client-memory', String(8 * 2 ** 20)]);
  const clients: SqlConnection[] = [];
  for (let i = 0; i < 40; i++) clients.push(await SqlConnection.open(port, 'app'));
  const part = Buffer.concat([frame(8, Buffer.alloc(0), 0, 2 ** 20), Buffer.alloc(2 ** 20)]);
  for (const { wire } of clients) wire.send(part);
  // Only seven of these 1 MiB messages fit in 8 MiB once their headers are counted, so 33 of the 40
  // clients must be rejected.
  let refused = 0;
  while (refused < 33) {
    const responses = clients.map(({ wire }) => wire.receive(1));
    for (const response of await Promise.all(responses)) {
      if (response.kind !== 'message') continue;
      t.match(failureOf(response.bytes.subarray(8)), { code: 7, message: /--max-client-memory/ });
      refused++;
    }
  }
  const other = await SqlConnection.open(port, 'app');
  t.same(await other.query('SELECT 1'), [[1n]]);
  for (const client of [other, ...clients]) client.close();
});
