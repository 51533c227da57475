import { once } from 'node:events';
import { connect, type TLSSocket } from 'node:tls';
import t, { type Test } from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { readTls, TlsWriter } from '../../src/runtime/sockets/tls-connection.ts';
import { TlsAcceptor } from '../../src/security/tls/tls-acceptor.ts';
import { TestAuthority } from '../support/certificates.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { noise, pair, until } from './socket-pair.ts';

const authority = await TestAuthority.create(await temporaryDirectory(t));
const { texts } = await authority.issue('server', true);
const acceptor = new TlsAcceptor(texts);

/** Both ends of a TLS connection whose handshake is over. */
async function tlsPair(t: Test): Promise<{ client: TLSSocket; accepted: TLSSocket }> {
  const { accepted, client: socket } = await pair(t);
  const client = connect({ socket, ca: texts.ca, cert: texts.cert, key: texts.key });
  // Bytes that arrive together with the end of the handshake must not be lost.
  client.write('first ');
  const secured = await new Promise<TLSSocket>((resolve, reject) => {
    acceptor.accept(accepted, (secure) => resolve(secure), reject);
  });
  t.teardown(() => {
    client.destroy();
    secured.destroy();
  });
  return { client, accepted: secured };
}

function writerFor(socket: TLSSocket, drained = () => {}): TlsWriter {
  const writer = TlsWriter.for(socket, drained);
  if (writer === undefined) throw new Error('this Node.js cannot write TLS directly');
  return writer;
}

t.test('all bytes arrive in order, with pauses at random', async (t) => {
  const { accepted, client } = await tlsPair(t);
  const random = seededRandom(5);
  const pieces: Buffer[] = [];
  let length = 0;
  let isPaused = false;
  const reading = readTls(accepted, (bytes) => {
    if (isPaused) t.fail('a paused connection is not read');
    pieces.push(bytes);
    length += bytes.length;
    if (random.int(0, 3) > 0) return;
    reading.pause();
    isPaused = true;
    setImmediate(() => {
      isPaused = false;
      reading.resume();
    });
  });
  const sent = noise(1_000_000);
  for (let at = 0; at < sent.length; at += 9973) client.write(sent.subarray(at, at + 9973));
  await until(() => length === sent.length + 6);
  t.ok(Buffer.concat(pieces).equals(Buffer.concat([Buffer.from('first '), sent])));
});

t.test('answers arrive in order, also when the client does not read', async (t) => {
  const { accepted, client } = await tlsPair(t);
  let drained = 0;
  const writer = writerFor(accepted, () => drained++);
  client.pause();
  const sent = noise(8_000_000);
  for (let at = 0; at < sent.length; at += 100_000) {
    const bytes = Buffer.from(sent.subarray(at, at + 100_000));
    if (writer.write(bytes)) bytes.fill(0);
  }
  t.ok(writer.bufferedBytes > 0);
  writer.end();
  const pieces: Buffer[] = [];
  client.on('data', (bytes: Buffer) => pieces.push(bytes));
  client.resume();
  await once(client, 'end');
  t.ok(Buffer.concat(pieces).equals(sent));
  t.equal(writer.bufferedBytes, 0);
  t.equal(drained, 1);
});

t.test('another owner gets all bytes that were not received', async (t) => {
  const { accepted, client } = await tlsPair(t);
  let first = '';
  const reading = readTls(accepted, (bytes) => {
    first += bytes.toString();
    reading.pause();
  });
  await until(() => first !== '');
  client.write('second');
  await new Promise((resolve) => setTimeout(resolve, 20));
  const socket = reading.handOver();
  let rest = '';
  socket.on('data', (bytes: Buffer) => {
    rest += bytes.toString();
  });
  socket.resume();
  client.end(' third');
  await once(socket, 'end');
  t.strictSame([first, rest], ['first ', 'second third']);
});

t.test('writing to a client that has gone does not throw', async (t) => {
  const { accepted, client } = await tlsPair(t);
  readTls(accepted, () => {});
  const writer = writerFor(accepted);
  accepted.on('error', () => {});
  client.destroy();
  for (let i = 0; i < 3; i++) writer.write(noise(100_000));
  await once(accepted, 'close');
  writer.write(Buffer.from('too late'));
  writer.end();
  t.ok(accepted.destroyed);
});
