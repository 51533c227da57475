// Plan: both-nodes

import { once } from 'node:events';
import { request } from 'node:http';
import { connect, createServer } from 'node:net';
import t from 'tap';
import { requestStream } from '../../../src/runtime/native/request-stream.ts';

async function connected(t) {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect(server.address().port, '127.0.0.1');
  const [[remote]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
  server.close();
  t.teardown(() => remote.destroy());
  const send = () => request({ createConnection: () => requestStream(socket) }).end();
  return { socket, remote: remote.resume(), send };
}

t.test('a request succeeds although its socket has unread bytes, and then closes it', async (t) => {
  const { remote, send, socket } = await connected(t);
  const closed = once(socket, 'close');
  const body = 'x'.repeat(1_000_000);
  remote.end(`HTTP/1.1 200 OK\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
  const [response] = await once(send(), 'response');
  t.equal(Buffer.concat(await response.toArray()).length, body.length);
  await closed;
});

t.test('a request fails and closes its socket, whichever side gives up', async (t) => {
  for (const side of ['socket', 'remote', 'sent']) {
    const { remote, send, socket } = await connected(t);
    const sent = send();
    await once(remote, 'data');
    ({ socket, remote, sent })[side].destroy();
    await t.rejects(once(sent, 'response'), { code: 'ECONNRESET' });
    t.ok(socket.destroyed, side);
  }
});
