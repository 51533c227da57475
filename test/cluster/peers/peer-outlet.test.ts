// Plan: long

import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import t, { type Test } from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import { seededRandom } from '../../../src/base/random.ts';
import { type PeerLimits, peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import { PeerOutlet } from '../../../src/cluster/peers/peer-outlet.ts';
import { numberSetting } from '../../support/settings.ts';
import {
  type Accepted,
  append,
  encoded,
  itemsIn,
  listen,
  result,
  TestClock,
  turns,
  until,
  worldFor,
} from './peer-world.ts';

const limits = peerLimits(3000);

interface Opened {
  readonly outlet: PeerOutlet;
  readonly stream: Duplex;
  readonly clock: TestClock;
  readonly failures: Error[];
}

async function open(t: Test, stream: Duplex, some: Partial<PeerLimits> = {}): Promise<Opened> {
  const clock = new TestClock();
  const failures: Error[] = [];
  let isOpen = false;
  const outlet = new PeerOutlet(stream, { ...limits, ...some }, clock, {
    opened: () => {
      isOpen = true;
    },
    failed: (error) => void failures.push(error),
    silentSince: () => undefined,
  });
  t.teardown(() => outlet.destroy());
  await until(() => isOpen);
  return { outlet, stream, clock, failures };
}

function dial(t: Test, peer: Accepted, some?: Partial<PeerLimits>): Promise<Opened> {
  const [host, port] = peer.address.split(':');
  return open(t, connect(Number(port), host), some);
}

function noise(length: number, seed: number): Buffer {
  const random = seededRandom(seed);
  const bytes = Buffer.alloc(length);
  for (let i = 0; i < length; i++) bytes[i] = random.int(0, 255);
  return bytes;
}

/**
 * Writes until the kernel's buffer is full. Returns all bytes written, and the last write, which is
 * still pending.
 */
async function fill(outlet: PeerOutlet): Promise<{ sent: Buffer[]; pending: { done: boolean } }> {
  const sent: Buffer[] = [];
  for (;;) {
    const piece = noise(50_000, sent.length + 1);
    const parts = [piece.subarray(0, 8), piece.subarray(8, 20_000), piece.subarray(20_000)];
    const pending = { done: false };
    sent.push(piece);
    outlet.write(parts, () => {
      pending.done = true;
    });
    await turns(1);
    if (!pending.done) return { sent, pending };
  }
}

t.test('3000 buffers arrive unchanged, although the kernel takes fewer in one call', async (t) => {
  const peer = await listen(t);
  const { outlet } = await dial(t, peer);
  const buffers = Array.from({ length: 3000 }, (_, i) => noise(1 + (i % 300), i));
  const expected = Buffer.concat(buffers);
  let done = false;
  outlet.write(buffers, () => {
    done = true;
  });
  await until(() => done && peer.bytes().length >= expected.length);
  t.ok(peer.bytes().equals(expected));
});

t.test('a buffer longer than `writeBytes` arrives unchanged', async (t) => {
  const peer = await listen(t);
  const { outlet } = await dial(t, peer, { writeBytes: 100_000 });
  const long = noise(3_000_001, 1);
  let done = false;
  outlet.write([long], () => {
    done = true;
  });
  await until(() => done && peer.bytes().length >= long.length);
  t.ok(peer.bytes().equals(long));
  await outlet.writeWhole(long);
  await until(() => peer.bytes().length >= 2 * long.length);
  t.ok(peer.bytes().subarray(long.length).equals(long));
});

t.test('a write to a slow peer ends when the peer has read', async (t) => {
  const peer = await listen(t, '127.0.0.1', false);
  const { outlet, clock, failures } = await dial(t, peer);
  const { sent, pending } = await fill(outlet);
  t.equal(outlet.writing, true);
  clock.advance(limits.writeTimeoutMs - 1);
  await turns();
  t.equal(pending.done, false);
  const received: Buffer[] = [];
  peer.sockets[0]?.on('data', (chunk: Buffer) => void received.push(chunk));
  peer.sockets[0]?.resume();
  await until(() => pending.done);
  t.equal(outlet.writing, false);
  clock.advance(limits.writeTimeoutMs);
  t.same(failures, [], 'the time limit of the write has ended with the write');
  const expected = Buffer.concat(sent);
  await until(() => Buffer.concat(received).length >= expected.length);
  t.ok(Buffer.concat(received).equals(expected));
});

t.test('a peer that never reads fails the outlet once, after the time limit', async (t) => {
  const peer = await listen(t, '127.0.0.1', false);
  const { outlet, stream, clock, failures } = await dial(t, peer);
  const { pending } = await fill(outlet);
  const whole = t.rejects(outlet.writeWhole(Buffer.alloc(10)), /connection closed/);
  clock.advance(limits.writeTimeoutMs * 1.5);
  await turns();
  await whole;
  t.equal(failures.length, 1);
  t.match(failures[0]?.message, /nothing written/);
  t.equal(pending.done, false);
  t.equal(outlet.writing, false);
  t.equal(stream.destroyed, true);
});

t.test('an outlet that is destroyed during a write calls nothing any more', async (t) => {
  const peer = await listen(t, '127.0.0.1', false);
  const { outlet, failures } = await dial(t, peer);
  const { pending } = await fill(outlet);
  outlet.destroy();
  await turns();
  t.equal(pending.done, false);
  t.same(failures, []);
  outlet.write([Buffer.from('late')], () => t.fail('the outlet is destroyed'));
});

t.test('a write after the end of the stream fails the outlet once', async (t) => {
  const peer = await listen(t);
  const { outlet, stream, failures } = await dial(t, peer);
  stream.end();
  outlet.write([Buffer.from('late')], () => t.fail('the stream has ended'));
  t.same(failures, [], 'the failure is not reported inside the call');
  await until(() => failures.length > 0);
  await turns();
  t.equal(failures.length, 1);
});

t.test('a peer that resets the connection fails the outlet once', async (t) => {
  const peer = await listen(t);
  const { outlet, failures } = await dial(t, peer);
  await until(() => peer.sockets.length === 1);
  peer.sockets[0]?.resetAndDestroy();
  const piece = Buffer.alloc(1000);
  await until(() => {
    if (failures.length > 0) return true;
    if (!outlet.writing) outlet.write([piece, piece], () => {});
    return false;
  });
  await turns();
  t.equal(failures.length, 1);
});

t.test('a stream that is not a socket can be written', async (t) => {
  const chunks: Buffer[] = [];
  const stream = new Duplex({
    read() {},
    write(chunk, _encoding, taken) {
      chunks.push(chunk);
      setImmediate(taken);
    },
  });
  setImmediate(() => stream.emit('connect'));
  const { outlet } = await open(t, stream);
  let done = false;
  outlet.write([Buffer.from('one'), Buffer.from('two')], () => {
    done = true;
  });
  t.equal(outlet.writing, true);
  await until(() => done);
  t.equal(outlet.writing, false);
  t.equal(Buffer.concat(chunks).toString(), 'onetwo');
});

t.test('many writes that end at once do not call each other recursively', async (t) => {
  const peer = await listen(t);
  // Each byte is a write of its own, so even the smaller count would overflow the stack.
  const count = numberSetting('OUTLET_MESSAGES', { short: 2000, full: 2000, nightly: 20_000 });
  const world = worldFor(t, { writeBytes: 1, queuedMessages: count + 1 });
  const to = { id: 2n as ServerId, address: peer.address };
  world.peers.send({ to, message: append(1, 8) });
  // Wait for the first message to arrive in full, so that the expected length below can be computed
  // from the bytes received so far.
  await until(() => peer.bytes().length > 40 && itemsIn(peer.bytes()).length === 1);
  for (let i = 0; i < count; i++) world.peers.send({ to, message: result(i) });
  const length = peer.bytes().length + count * encoded(result(1)).length;
  await until(() => world.peers.status()[0]?.queuedBytes === 0);
  await until(() => peer.sockets[0]?.bytesRead === length);
  const terms = itemsIn(peer.bytes()).slice(1);
  t.equal(terms.length, count);
  t.ok(terms.every((item, i) => item.kind === 'appendEntriesResult' && item.term === i));
});
