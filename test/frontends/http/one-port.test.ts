// Plan: both-nodes

import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { until, untilLogged } from '../../support/until.ts';

const daemon = await daemonFor(t);
const head = 'GET /api/status HTTP/1.1\r\nhost: localhost\r\n';

t.test('the port for clients speaks HTTP, too', async (t) => {
  const { port } = daemon;
  const client = await SqlConnection.open(port, 'app');
  const socket = connect(port, '127.0.0.1');
  t.teardown(() => socket.destroy());
  let received = '';
  socket.on('data', (bytes) => {
    received += bytes;
  });
  for (let responses = 1; responses <= 2; responses++) {
    // The first byte selects the protocol, even if it arrives on its own.
    socket.write(head.slice(0, 1));
    await new Promise((resolve) => setImmediate(resolve));
    socket.write(`${head.slice(1)}\r\n`);
    await until(
      () => received.split('"dataDir"').length === responses + 1,
      () => received,
    );
  }
  t.match(received, /^HTTP\/1.1 200 OK/);
  t.match(received, '"connections":2');
  t.same(await client.query('SELECT 1'), [[1n]]);
  client.close();
});

t.test('with --no-http it does not', async (t) => {
  const daemon = await daemonFor(t, ['--no-http']);
  const socket = connect(daemon.port, '127.0.0.1').resume();
  socket.on('error', () => {});
  socket.write(`${head}\r\n`);
  await new Promise((resolve) => socket.once('close', resolve));
  await untilLogged(daemon, 'speaks HTTP, which --no-http disables');
});

t.test('a client with TLS is refused by a server without a certificate', async (t) => {
  const socket = connectTls({ port: daemon.port, host: '127.0.0.1', rejectUnauthorized: false });
  const error = await new Promise((resolve) => socket.once('error', resolve));
  t.ok(error);
  await untilLogged(daemon, 'speaks TLS, but this server has no certificate');
});
