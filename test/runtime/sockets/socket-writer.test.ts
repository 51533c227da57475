// Plan: both-nodes

import t from 'tap';
import { SocketWriter } from '../../../src/runtime/sockets/socket-writer.ts';
import { readStatically } from '../../../src/runtime/sockets/static-reads.ts';
import { noise, pair, until } from './socket-pair.ts';

t.test(
  'bytes that the kernel does not take at once are counted, and arrive in order',
  async (t) => {
    const { client, accepted } = await pair(t);
    const { socket } = readStatically(accepted, () => {});
    t.teardown(() => socket.destroy());
    let drained = 0;
    const writer = new SocketWriter(socket, () => drained++);
    client.pause();
    const sent = noise(8_000_000);
    for (let at = 0; at < sent.length; at += 100_000) writer.write(sent.subarray(at, at + 100_000));
    t.ok(writer.bufferedBytes > 0);
    t.equal(drained, 0);
    const pieces: Buffer[] = [];
    let length = 0;
    client.on('data', (bytes: Buffer) => {
      pieces.push(bytes);
      length += bytes.length;
    });
    client.resume();
    await until(() => length === sent.length);
    await until(() => writer.bufferedBytes === 0);
    t.equal(drained, 1);
    t.ok(Buffer.concat(pieces).equals(sent));
  },
);

t.test('writing to a client that has gone does not throw', async (t) => {
  const { client, accepted } = await pair(t);
  const { socket } = readStatically(accepted, () => {});
  socket.on('error', () => {});
  const writer = new SocketWriter(socket, () => {});
  const closed = new Promise((resolve) => socket.once('close', resolve));
  client.resetAndDestroy();
  await closed;
  writer.write(Buffer.from('too late'));
  t.equal(socket.destroyed, true);
});

t.test('a buffer may change after `write` has returned true', async (t) => {
  const { client, accepted } = await pair(t);
  client.pause();
  const { socket } = readStatically(accepted, () => {});
  t.teardown(() => socket.destroy());
  let isDrained = false;
  const writer = new SocketWriter(socket, () => {
    isDrained = true;
  });
  const sent: Buffer[] = [];
  const pieces: Buffer[] = [];
  client.on('data', (bytes) => pieces.push(bytes));
  client.pause();
  // The client is not reading, so after the kernel has buffered a few megabytes, a write has to
  // wait and the loop ends.
  while (writer.bufferedBytes === 0) {
    const bytes = Buffer.alloc(64 * 1024, 1 + (sent.length % 250));
    sent.push(Buffer.from(bytes));
    const taken = writer.write(bytes);
    if (taken) bytes.fill(0);
    t.equal(taken, writer.bufferedBytes === 0);
  }
  t.ok(sent.length > 1);
  const total = sent.reduce((sum, { length }) => sum + length, 0);
  client.resume();
  await until(() => pieces.reduce((sum, { length }) => sum + length, 0) === total);
  await until(() => isDrained);
  t.ok(Buffer.concat(pieces).equals(Buffer.concat(sent)));
});
