// Plan: both-nodes

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import t from 'tap';
import type { ServerId, Term } from '../../../src/base/ids.ts';
import { peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import { PeerQueue } from '../../../src/cluster/peers/peer-queue.ts';
import {
  DescriptorReceiver,
  DescriptorSender,
} from '../../../src/cluster/raft-thread/peer-handover.ts';
import { borrowSocket, lendSocket } from '../../../src/cluster/raft-thread/peer-relay.ts';
import { encodePeerMessage } from '../../../src/protocol/peer-codec.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { connectedChannels } from '../../runtime/rpc/channels.ts';
import {
  adopt,
  append,
  dataOf,
  dialling,
  encoded,
  heartbeat,
  itemsIn,
  listen,
  messagesIn,
  meta,
  pass,
  result,
  turns,
  until,
  worldFor,
} from './peer-world.ts';

t.test('an attempt to connect fails after the time limit', async (t) => {
  const { dial, streams } = dialling();
  const world = worldFor(t, {}, { dial });
  world.peers.send({
    to: { id: 2n as ServerId, address: '127.0.0.1:21510' },
    message: heartbeat(1),
  });
  world.clock.advance(peerLimits(3000).connectTimeoutMs);
  t.same(world.unreachable, [2n]);
  t.ok(streams[0]?.destroyed);
});

t.test(
  'a link that was stable connects again at once; a link that breaks early waits',
  async (t) => {
    const { dial, streams } = dialling();
    const world = worldFor(t, {}, { dial });
    const to = { id: 2n as ServerId, address: '127.0.0.1:21510' };
    world.peers.send({ to, message: heartbeat(1) });
    streams[0]?.emit('connect');
    world.clock.advance(1000);
    streams[0]?.destroy(new Error('reset'));
    await until(() => world.unreachable.length === 1);
    t.equal(streams.length, 2, 'without a pause');
    streams[1]?.emit('connect');
    streams[1]?.destroy(new Error('reset'));
    await until(() => world.unreachable.length === 2);
    t.equal(streams.length, 2, 'the second link was open for too short a time');
  },
);

t.test('when the address of a peer changes, the link connects to the new address', async (t) => {
  const { dial, streams, addresses } = dialling();
  const world = worldFor(t, {}, { dial });
  const id = 2n as ServerId;
  world.peers.send({ to: { id, address: '127.0.0.1:21510' }, message: heartbeat(1) });
  streams[0]?.emit('connect');
  world.peers.send({ to: { id, address: 'localhost:21510' }, message: heartbeat(1) });
  t.same(addresses, ['127.0.0.1:21510', 'localhost:21510']);
  t.ok(streams[0]?.destroyed);
});

t.test('links connect to host names, IPv6 addresses and abstract unix sockets', async (t) => {
  const world = worldFor(t);
  let id = 2n;
  for (const host of ['localhost', '::1', `@dqlited-peers-${process.pid}`]) {
    const peer = await listen(t, host);
    const to = { id: id++ as ServerId, address: peer.address };
    world.peers.send({ to, message: heartbeat(1) });
    await until(() => peer.bytes().length > 40 && messagesIn(peer.bytes()).length === 1);
    t.same(messagesIn(peer.bytes()), ['appendEntries'], host);
  }
});

t.test('the messages of one turn arrive in order, with every heartbeat', async (t) => {
  const peer = await listen(t);
  const world = worldFor(t);
  const to = { id: 2n as ServerId, address: peer.address };
  const sent = [result(1), append(1, 8), heartbeat(1), append(1, 4096), heartbeat(1)];
  for (const message of sent) world.peers.send({ to, message });
  await until(() => peer.bytes().length > 4096 && messagesIn(peer.bytes()).length === 5);
  t.same(messagesIn(peer.bytes()), ['appendEntriesResult', ...Array(4).fill('appendEntries')]);
});

t.test('only the newest heartbeat waits for a peer that takes nothing', async (t) => {
  const queue = new PeerQueue({ queuedBytes: 1 << 20, queuedMessages: 100 });
  for (let i = 0; i < 5; i++) queue.push(heartbeat(1, i), true);
  t.same(queue.take(1 << 20), encodePeerMessage(heartbeat(1, 4)));
});

for (const reads of ['at once', 'late']) {
  t.test(`long and short messages arrive unchanged at a peer that reads ${reads}`, async (t) => {
    const peer = await listen(t, '127.0.0.1', false);
    const world = worldFor(t, { queuedBytes: 1 << 28 });
    const to = { id: 2n as ServerId, address: peer.address };
    const chunks: Buffer[] = [];
    const read = (socket: Socket | undefined) =>
      socket?.on('data', (chunk) => void chunks.push(chunk)).resume();
    world.peers.send({ to, message: heartbeat(1) });
    await until(() => peer.sockets.length === 1);
    if (reads === 'at once') read(peer.sockets[0]);

    const sent = [heartbeat(1)];
    for (let round = 0; round < 30; round++) {
      const sizes = Array.from(
        { length: 1 + ((round * 7) % 40) },
        (_, i) => 8 + 8 * ((i * 97) % 700),
      );
      if (round % 10 === 5) sizes.push(3 * peerLimits(3000).writeBytes + 8);
      const entries = sizes.map((size, i) => ({
        ...append(1, size).entries[0],
        data: Buffer.alloc(size, round * 41 + i),
      })) as (typeof sent)[0]['entries'];
      const message = { ...heartbeat(1), entries };
      sent.push(message);
      world.peers.send({ to, message });
      if (round % 3 === 0) await turns(1);
    }
    await turns(20);
    if (reads === 'late') read(peer.sockets[0]);
    const wanted = Buffer.concat(sent.map(encoded));
    await until(() => chunks.reduce((sum, { length }) => sum + length, 0) > wanted.length);
    t.ok(Buffer.concat(chunks).subarray(-wanted.length).equals(wanted));
  });
}

t.test(
  'messages for a peer that does not read are dropped at the limit, and Raft is told',
  async (t) => {
    const peer = await listen(t, '127.0.0.1', false);
    const queuedBytes = 1 << 20;
    const world = worldFor(t, { queuedBytes });
    const to = { id: 2n as ServerId, address: peer.address };
    let max = 0;
    for (let i = 0; i < 400; i++) {
      world.peers.send({ to, message: append(1, 64 * 1024) });
      max = Math.max(max, world.peers.status()[0]?.queuedBytes ?? 0);
      await turns(1);
    }
    t.ok(max <= queuedBytes, `${max} bytes`);
    t.ok(world.unreachable.length > 0);

    await pass(world, peerLimits(3000).writeTimeoutMs * 1.5);
    await until(() => peer.sockets.length === 2);
    t.match(world.peers.status()[0]?.lastError, /nothing written|no response/);
  },
);

t.test('a link to a peer that does not respond connects again', async (t) => {
  const peer = await listen(t);
  const world = worldFor(t);
  const to = { id: 2n as ServerId, address: peer.address };
  world.peers.send({ to, message: heartbeat(1) });
  await until(() => peer.bytes().length > 40);
  await pass(world, peerLimits(3000).silenceTimeoutMs * 1.5);
  await until(() => peer.sockets.length === 2);
  t.same(world.unreachable, [2n]);
  t.match(world.peers.status()[0]?.lastError, /no response/);
});

t.test('a link stays open while the peer responds, or owes no response', async (t) => {
  const peer = await listen(t);
  const world = worldFor(t);
  const to = { id: 2n as ServerId, address: peer.address };
  const inbound = new PassThrough();
  adopt(world, inbound, to);
  for (let i = 0; i < 10; i++) {
    world.peers.send({ to, message: heartbeat(1) });
    await pass(world, 3000);
    inbound.write(encoded(result(1)));
    await until(() => world.received.length === i + 1);
  }
  world.peers.send({ to, message: result(1) });
  await pass(world, 100_000);
  t.equal(peer.sockets.length, 1);
  t.same(world.unreachable, []);
});

t.test('after a snapshot the newest of the waiting messages are sent', async (t) => {
  const peer = await listen(t);
  const world = worldFor(t);
  const to = { id: 2n as ServerId, address: peer.address, role: 'voter' } as const;
  const chunks = Array.from({ length: 50 }, (_, i) => Buffer.alloc(65_537, i));
  const sending = world.peers.sendSnapshot(to, 1 as Term, { meta, data: dataOf(chunks) });
  for (let i = 0; i < 5; i++) world.peers.send({ to, message: heartbeat(1, i) });
  world.peers.send({ to, message: append(1, 8) });
  world.peers.send({ to, message: result(1) });
  t.equal(await sending, true);
  await until(
    () => peer.bytes().length > 0 && messagesIn(peer.bytes()).includes('appendEntriesResult'),
  );

  const items = itemsIn(peer.bytes());
  const bytes = Buffer.concat(
    items.flatMap((item) => (item.kind === 'snapshotChunk' ? [item.bytes] : [])),
  );
  t.equal(Buffer.compare(bytes, Buffer.concat(chunks)), 0);
  t.same(
    items.map(({ kind }) => kind).filter((kind) => kind !== 'snapshotChunk'),
    ['installSnapshot', 'appendEntries', 'appendEntriesResult'],
  );
});

t.test('rejecting a pre-vote of the receiver does not abort its snapshot', async (t) => {
  const peer = await listen(t);
  const world = worldFor(t);
  const to = { id: 2n, address: peer.address, role: 'voter' };
  const sending = world.peers.sendSnapshot(to, 1, { meta, data: dataOf([Buffer.alloc(64)]) });
  const message = { kind: 'requestVoteResult', term: 2, granted: false, preVote: true, denial: 0 };
  world.peers.send({ to, message });
  t.equal(await sending, true);
});

t.test(
  'a snapshot ends early after a message of a newer term, or by `abandonSnapshots`',
  async (t) => {
    const peer = await listen(t, '127.0.0.1', false);
    const world = worldFor(t);
    const to = { id: 2n as ServerId, address: peer.address, role: 'voter' } as const;
    const chunks = Array.from({ length: 500 }, () => Buffer.alloc(65_536));
    const sending = world.peers.sendSnapshot(to, 1 as Term, { meta, data: dataOf(chunks) });
    await until(() => peer.sockets.length === 1);
    await turns(200);
    world.peers.send({ to, message: result(2) });
    t.equal(await sending, false);

    const again = world.peers.sendSnapshot(to, 2 as Term, { meta, data: dataOf(chunks) });
    await turns(200);
    world.peers.abandonSnapshots();
    t.equal(await again, false);
  },
);

t.test(
  'sending a snapshot fails when the peer refuses, or when the data cannot be read',
  async (t) => {
    const { dial, streams } = dialling();
    const world = worldFor(t, {}, { dial });
    const to = { id: 2n as ServerId, address: '127.0.0.1:21510', role: 'voter' } as const;
    const refused = world.peers.sendSnapshot(to, 1 as Term, { meta, data: dataOf([]) });
    streams[0]?.destroy(new Error('refused'));
    t.equal(await refused, false);

    const unreadable = {
      ...dataOf([], 10),
      chunks: async function* () {
        yield Buffer.alloc(5);
        throw new Error('EIO');
      },
    };
    const failing = world.peers.sendSnapshot(to, 1 as Term, { meta, data: unreadable });
    world.clock.advance(1000);
    streams[1]?.emit('connect');
    t.equal(await failing, false);
    t.ok(streams[1]?.destroyed, 'the peer must not wait for the rest');
  },
);

t.test('a socket moves to another thread without losing bytes', async (t) => {
  const sender = new DescriptorSender();
  const sockets = new Map<number, Socket>();
  const receiver = new DescriptorReceiver(sender.address, () => sender.confirmed());
  t.teardown(() => {
    sender.close();
    receiver.close();
  });
  t.equal(await sender.works(), true);

  for (const host of ['127.0.0.1', `@dqlited-handover-${process.pid}`]) {
    sockets.clear();
    const peer = await listen(t, host, false);
    const endpoint = host.startsWith('@')
      ? { path: `\0${host.slice(1)}` }
      : { host, port: Number(peer.address.split(':')[1]) };
    const client = await connectTo(endpoint, {});
    t.teardown(() => client.destroy());
    client.write('before ');
    await until(() => peer.sockets.length === 1);
    const accepted = peer.sockets[0];
    if (accepted === undefined) throw new Error('no connection was accepted');
    accepted.read(0);
    await until(() => accepted.readableLength > 0);
    t.equal(String(sender.send(7, accepted)), 'before ');
    receiver.take(7, (socket) => sockets.set(7, socket));
    await until(() => accepted.destroyed && sockets.has(7));
    const moved = sockets.get(7);
    client.write('after');
    const [bytes] = await once(moved ?? client, 'data');
    t.equal(String(bytes), 'after');
    moved?.write('answer');
    const [response] = await once(client, 'data');
    t.equal(String(response), 'answer');
    moved?.destroy();
    await once(client, 'close');
  }
});

t.test('a relayed connection loses no bytes, and limits how many are on their way', async (t) => {
  const peer = await listen(t, '127.0.0.1', false);
  const client = connect(Number(peer.address.split(':')[1]));
  t.teardown(() => client.destroy());
  await until(() => peer.sockets.length === 1);
  const [main, raft] = connectedChannels(t);
  const accepted = peer.sockets[0] as Socket;
  const stream = borrowSocket(raft, lendSocket(main, accepted));
  const sent = Buffer.alloc(16 * 1024 * 1024, 'x');
  client.write(sent);
  await turns(500);
  t.ok(accepted.bytesRead < 1.5 * 1024 * 1024, `${accepted.bytesRead} bytes`);
  let received = 0;
  for await (const bytes of stream) {
    received += (bytes as Buffer).length;
    if (received === sent.length) break;
  }
  t.equal(received, sent.length);
  await once(client, 'close');
});
