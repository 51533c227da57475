// Plan: both-nodes

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect, type SecureVersion, type TLSSocket } from 'node:tls';
import t, { type Test } from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { loadNativeAddon } from '../../../src/runtime/native/addon.ts';
import { clientReading } from '../../../src/runtime/sockets/client-reading.ts';
import type { Reading, StartReading } from '../../../src/runtime/sockets/reading.ts';
import { TlsWriter } from '../../../src/runtime/sockets/tls-writes.ts';
import { TlsAcceptor } from '../../../src/security/tls/tls-acceptor.ts';
import { noise, pair, until } from '../../runtime/sockets/socket-pair.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { testSeed } from '../../support/settings.ts';

t.setTimeout(300_000);

const authority = await TestAuthority.create(await temporaryDirectory(t));
const { texts } = await authority.issue('server', true);
const acceptor = new TlsAcceptor(texts);
const { addon, reason } = loadNativeAddon();

/**
 * The transport beneath a TLS client. It forwards the encrypted bytes, or holds them for the test
 * to send as it likes.
 */
class Network extends Duplex {
  readonly socket: Socket;
  #held: Buffer[] | undefined;

  constructor(socket: Socket) {
    super();
    this.socket = socket;
    socket.on('data', (bytes) => this.push(bytes) || socket.pause());
    socket.on('end', () => this.push(null));
    socket.on('error', () => {});
  }

  /** Returns the encrypted bytes that the client writes during `act`, without sending them. */
  async capture(act: (done: () => void) => void): Promise<Buffer> {
    const held: Buffer[] = [];
    this.#held = held;
    await new Promise<void>((resolve) => act(resolve));
    return Buffer.concat(held);
  }

  override _read(): void {
    this.socket.resume();
  }

  override _write(bytes: Buffer, _: unknown, done: () => void): void {
    if (this.#held === undefined) this.socket.write(bytes);
    else this.#held.push(Buffer.from(bytes));
    done();
  }
}

/**
 * Returns both ends of an established TLS connection, and their underlying sockets. The client has
 * sent "first ".
 */
async function tlsPair(t: Test, maxVersion: SecureVersion = 'TLSv1.3') {
  const { accepted: below, client: socket } = await pair(t);
  const network = new Network(socket.setNoDelay());
  const client = connect({ socket: network, ...texts, maxVersion });
  client.on('error', () => {});
  // Bytes that arrive together with the end of the handshake must not be lost.
  client.write('first ');
  const accepted = await new Promise<TLSSocket>((resolve, reject) => {
    acceptor.accept(below, (secure) => resolve(secure), reject);
  });
  t.teardown(() => {
    client.destroy();
    accepted.destroy();
  });
  const recordOf = (text: string) => network.capture((done) => client.write(text, done));
  return { client, network, accepted, below, recordOf };
}

/**
 * Returns a connection that is being read. `received` returns the bytes after "first " as a string.
 */
async function readPair(t: Test, startReading: StartReading, onReceived = (_all: string) => {}) {
  const ends = await tlsPair(t);
  let text = '';
  const received = () => text.slice('first '.length);
  const reading = startReading(ends.accepted, (bytes) => {
    text += bytes.toString('latin1');
    if (received() !== '') onReceived(received());
  });
  const errors: Error[] = [];
  ends.accepted.on('error', (error) => errors.push(error));
  const closed = new Promise((resolve) => ends.accepted.once('close', resolve));
  await until(() => text === 'first ');
  return { ...ends, reading, received, errors, closed };
}

function writerFor(reading: Reading, drained = () => {}): TlsWriter {
  const writer = TlsWriter.for(reading, drained);
  if (writer === undefined) throw new Error('this Node.js cannot write TLS directly');
  return writer;
}

/** Calls `look` until it returns true, without yielding to the event loop. */
function spinUntil(look: () => boolean): void {
  for (const end = performance.now() + 30_000; !look() && performance.now() < end; );
}

t.test('reading through Node', (t) => suite(t, clientReading(undefined)));
t.test('reading with the addon', { skip: addon === undefined && reason }, async (t) => {
  const startReading = clientReading(addon);
  await suite(t, startReading);

  await t.test('the addon serves TLS 1.3, and leaves TLS 1.2 to Node', async (t) => {
    for (const version of ['TLSv1.2', 'TLSv1.3'] as const) {
      const { accepted, client } = await tlsPair(t, version);
      let text = '';
      const reading = startReading(accepted, (bytes) => {
        text += bytes.toString();
      });
      client.write('second');
      await until(() => text === 'first second');
      t.equal(reading.tlsRecords !== undefined, version === 'TLSv1.3');
    }
  });

  await t.test('the addon leaves a connection alone after Node has freed it', async (t) => {
    const { accepted, client } = await tlsPair(t);
    const finished = accepted.getFinished();
    t.throws(() => new addon.TlsRecords(client.getFinished(), -1), /no such TLS connection/);
    const records = new addon.TlsRecords(finished, -1);
    t.throws(() => new addon.TlsRecords(finished, -1), /no such TLS connection/);
    await once(accepted.destroy(), 'close');
    // Wait one more event loop turn, in which Node.js frees the TLS connection.
    await new Promise((resolve) => setImmediate(resolve));
    t.equal(records.send(Buffer.from('too late')), -1);
    t.equal(records.decrypt(noise(100), 0, 100, Buffer.alloc(100)), 0);
  });

  await t.test('records that arrive together are received together', async (t) => {
    const calls: string[] = [];
    const { network, recordOf } = await readPair(t, startReading, (all) => calls.push(all));
    network.socket.write(Buffer.concat([await recordOf('header'), await recordOf('body')]));
    await until(() => calls.length > 0);
    t.strictSame(calls, ['headerbody']);
  });

  await t.test('`readNow` decrypts what has arrived, and notices close_notify', async (t) => {
    const { client, network, reading, received, recordOf } = await readPair(t, startReading);
    network.socket.write(await recordOf('now'));
    let now = '';
    spinUntil(() => {
      now += reading.readNow()?.toString();
      return now !== '';
    });
    t.equal(now, 'now');
    network.socket.write(await recordOf('later'));
    await until(() => received() !== '');
    t.equal(received(), 'later');

    network.socket.write(await network.capture((done) => client.end(done)));
    spinUntil(() => reading.readNow() === undefined);
    t.equal(reading.readNow(), undefined);
  });

  await t.test('`readNow` does not overtake bytes that were read for another call', async (t) => {
    const streams = ['', ''];
    let isFirstCall = true;
    // Whichever connection is served first, its handler sends more data on the other connection and
    // reads it with `readNow`, as a long statement does when it checks for an interrupt.
    const serving = (own: number) => (all: string) => {
      streams[own] += all;
      if (!isFirstCall) return;
      isFirstCall = false;
      const other = 1 - own;
      pairs[other].network.socket.write(records[other][1]);
      spinUntil(() => {
        streams[other] += pairs[other].reading.readNow()?.toString();
        return streams[other].includes('two');
      });
    };
    const pairs = [
      await readPair(t, startReading, serving(0)),
      await readPair(t, startReading, serving(1)),
    ];
    const records: Buffer[][] = [];
    for (const { recordOf } of pairs) records.push([await recordOf('one'), await recordOf('two')]);
    for (const [i, { network }] of pairs.entries()) network.socket.write(records[i][0]);
    await until(() => !isFirstCall);
    t.strictSame(streams.toSorted(), ['one', 'onetwo']);
  });
});

/** The tests that every socket reading implementation must pass. */
async function suite(t: Test, startReading: StartReading): Promise<void> {
  await t.test('each of eight connections gets its own bytes, with pauses at random', async (t) => {
    const random = seededRandom(testSeed + 4);
    const sent = noise(400_000);
    const all = Array.from({ length: 8 }, async (_, i) => {
      const { accepted, client } = await tlsPair(t);
      const pieces: Buffer[] = [];
      let length = 0;
      let isPaused = false;
      const reading = startReading(accepted, (bytes) => {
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
      const own = sent.subarray(i * 1000);
      for (let at = 0; at < own.length; at += 9973) client.write(own.subarray(at, at + 9973));
      await until(() => length >= own.length + 'first '.length);
      return Buffer.concat(pieces).equals(Buffer.concat([Buffer.from('first '), own]));
    });
    t.ok((await Promise.all(all)).every((equal) => equal));
  });

  await t.test('a record may arrive byte by byte', async (t) => {
    const { network, received, recordOf } = await readPair(t, startReading);
    for (const byte of await recordOf('slowly')) {
      network.socket.write(Buffer.from([byte]));
      await new Promise((resolve) => setImmediate(resolve));
    }
    await until(() => received() !== '');
    t.equal(received(), 'slowly');
  });

  await t.test('a paused connection leaves the bytes of its client in the kernel', async (t) => {
    const { client, network, reading, received } = await readPair(t, startReading);
    reading.pause();
    const megabyte = Buffer.alloc(2 ** 20, 'x');
    let sentBytes = 0;
    while (network.socket.writableLength < 4 * megabyte.length) {
      await new Promise((resolve) => client.write(megabyte, resolve));
      sentBytes += megabyte.length;
    }
    t.equal(received(), '');
    const socket = reading.handOver();
    socket.on('data', (bytes: Buffer) => {
      sentBytes -= bytes.length;
    });
    socket.resume();
    await until(() => sentBytes === 0);
  });

  await t.test('a request that arrives together with close_notify is answered', async (t) => {
    const ends = await readPair(t, startReading, (all) => {
      // Respond in a microtask, because the server likewise sends short responses only after it has
      // served all the requests of the current event loop turn.
      queueMicrotask(() => writer.write(Buffer.from(`answer to ${all}`)));
    });
    const { client, network, errors, closed } = ends;
    const writer = writerFor(ends.reading);
    let responses = '';
    client.on('data', (bytes: Buffer) => {
      responses += bytes.toString();
    });
    const ended = once(client, 'end');
    network.socket.write(await network.capture((done) => client.end('last', done)));
    await Promise.all([ended, closed]);
    t.equal(responses, 'answer to last');
    t.strictSame(errors, []);
  });

  await t.test('an end without close_notify closes the socket behind the last bytes', async (t) => {
    const { network, received, recordOf, closed } = await readPair(t, startReading);
    network.socket.end(await recordOf('last'));
    await closed;
    t.equal(received(), 'last');
  });

  await t.test('a reset closes the socket with an error', async (t) => {
    const { network, errors, closed } = await readPair(t, startReading);
    network.socket.resetAndDestroy();
    await closed;
    t.match(errors, [{ message: /ECONNRESET/ }]);
  });

  await t.test('a damaged record closes the socket, and is not received', async (t) => {
    const { network, received, recordOf, errors, closed } = await readPair(t, startReading);
    const damaged = await recordOf('damaged');
    damaged[8] ^= 1;
    // Bypass the TLS client so that it does not react to the alert. The server must close the
    // connection on its own.
    const alerted = once(network.socket.removeAllListeners('data'), 'data');
    network.socket.write(Buffer.concat([damaged, await recordOf('behind it')]));
    await Promise.all([alerted, closed]);
    t.equal(received(), '');
    t.match(errors, [{ message: /bad record mac/ }]);
  });

  for (const side of ['accepted', 'below'] as const) {
    await t.test(`after the ${side} socket is destroyed its descriptor is free`, async (t) => {
      const old = await readPair(t, startReading);
      const writer = writerFor(old.reading);
      old[side].destroy();
      t.equal(old.reading.tlsRecords?.send(Buffer.from('too late')) ?? -1, -1);
      await old.closed;
      old.network.socket.destroy();
      // The next connection reuses the descriptor, and the old reader must not touch it.
      const next = await readPair(t, startReading);
      old.reading.pause();
      writer.write(Buffer.from('too late'));
      next.client.write('next');
      await until(() => next.received() !== '');
      t.equal(next.received(), 'next');
    });
  }

  await t.test('another owner gets all bytes that were not received', async (t) => {
    const { client, reading, received } = await readPair(t, startReading);
    reading.pause();
    await new Promise((resolve) => client.write('second', resolve));
    const socket = reading.handOver();
    let rest = '';
    socket.on('data', (bytes: Buffer) => {
      rest += bytes.toString();
    });
    socket.resume();
    client.end(' third');
    await once(socket, 'end');
    t.strictSame([received(), rest], ['', 'second third']);
  });

  await t.test('writing to a client that has gone does not throw', async (t) => {
    const { accepted, network, reading, closed } = await readPair(t, startReading);
    const writer = writerFor(reading);
    network.socket.destroy();
    for (let i = 0; i < 3; i++) writer.write(noise(10_000));
    await closed;
    writer.write(Buffer.from('too late'));
    writer.end();
    t.ok(accepted.destroyed);
  });

  await t.test('responses arrive in order, also when the client does not read', async (t) => {
    const { client, network, reading } = await readPair(t, startReading);
    let drained = 0;
    const writer = writerFor(reading, () => drained++);
    const random = seededRandom(testSeed + 8);
    const source = noise(200_000);
    const [sent, got] = [createHash('sha256'), createHash('sha256')];
    let missingBytes = 0;
    client.on('data', (bytes: Buffer) => {
      got.update(bytes);
      missingBytes -= bytes.length;
    });
    const write = (length: number) => {
      const from = random.int(0, 100_000);
      const bytes = Buffer.from(source.subarray(from, from + length));
      sent.update(bytes);
      missingBytes += length;
      if (writer.write(bytes)) bytes.fill(0);
    };
    // The client cannot read until the event loop runs, so each round fills the kernel's buffers in
    // the middle of a record.
    for (let round = 1; round <= 3; round++) {
      await new Promise((resolve) => setImmediate(resolve));
      while (writer.bufferedBytes === 0) write(random.int(1, 60_000));
      write(100_000);
      write(10);
      await until(() => missingBytes === 0 && writer.bufferedBytes === 0);
      t.equal(drained, round);
    }
    // The last bytes must be flushed even though no later write follows.
    await new Promise((resolve) => setImmediate(resolve));
    while (writer.bufferedBytes === 0) write(50_000);
    await until(() => missingBytes === 0);
    write(10);
    writer.end();
    await once(client, 'end');
    t.equal(got.digest('hex'), sent.digest('hex'));
    t.equal(network.socket.errored, null);
  });
}
