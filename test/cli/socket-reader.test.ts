import { once } from 'node:events';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { SocketReader } from '../../src/admin/socket-reader.ts';

function open(maxHeldBytes: number) {
  const stream = new PassThrough();
  return { stream, reader: new SocketReader(stream as unknown as Socket, maxHeldBytes) };
}

t.test('reads have the size asked for, however the bytes arrive', async (t) => {
  const text = 'abcdefghijklmnopqrstuvwxyz';
  for (const delivery of [1, 3, 7, 26]) {
    const { reader, stream } = open(8);
    for (let at = 0; at < text.length; at += delivery) stream.write(text.slice(at, at + delivery));
    stream.end();
    const read: string[] = [];
    for (const size of [0, 8, 1, 8, 7, 3]) read.push(String(await reader.read(size)));
    t.strictSame(read, ['', 'abcdefgh', 'i', 'jklmnopq', 'rstuvwx', 'undefined']);
  }
});

t.test('the socket is read only a little ahead of a slow caller', async (t) => {
  const { reader, stream } = open(8);
  const paused = once(stream, 'pause');
  for (let i = 0; i < 100; i++) stream.write('abcd');
  await paused;
  t.equal(stream.readableLength + stream.writableLength, 392);
  t.equal(String(await reader.read(6)), 'abcdab');
});

t.test("a waiting read fails with the socket's error", async (t) => {
  const { reader, stream } = open(8);
  const reading = reader.read(4);
  stream.destroy(new Error('reset'));
  await t.rejects(reading, /reset/);
});
