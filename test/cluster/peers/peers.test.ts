import { totalmem } from 'node:os';
import { PassThrough } from 'node:stream';
import t from 'tap';
import type { ServerId, Term } from '../../../src/base/ids.ts';
import { introduction } from '../../../src/cluster/peers/peer-dial.ts';
import { peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import {
  adopt,
  append,
  dataOf,
  encoded,
  itemsIn,
  listen,
  messagesIn,
  placeWith,
  recording,
  result,
  snapshotHeader,
  turns,
  until,
  withoutGarbage,
  worldFor,
} from './peer-world.ts';

const counts = {
  'v111/conn000_1-2': {
    appendEntries: 92,
    appendEntriesResult: 10,
    requestVoteResult: 1,
    timeoutNow: 1,
  },
  'v111/conn001_2-1': { appendEntries: 10, appendEntriesResult: 92, requestVote: 1 },
  'v111/conn002_1-3': { appendEntries: 9, installSnapshot: 1 },
  'head/conn000_1-2': undefined,
  'head/conn001_2-1': undefined,
  'head/conn002_1-3': undefined,
  'head/conn006_2-1': undefined,
};

for (const [name, expected] of Object.entries(counts)) {
  t.test(`the recorded stream ${name} is decoded, in pieces of any size`, async (t) => {
    const { id, address, rest } = recording(name);
    for (const pieceBytes of [7, 1000, rest.length]) {
      const world = worldFor(t);
      const stream = new PassThrough();
      adopt(world, stream, { id: id as ServerId, address }, rest.subarray(0, 5));
      for (let at = 5; at < rest.length; at += pieceBytes) {
        stream.write(rest.subarray(at, at + pieceBytes));
      }
      const items = itemsIn(recording(name).all).filter(({ kind }) => kind !== 'snapshotChunk');
      await until(() => world.received.length === items.length);

      const seen: Record<string, number> = {};
      for (const { message } of world.received) seen[message.kind] = (seen[message.kind] ?? 0) + 1;
      if (expected !== undefined) t.match(seen, expected);
      t.same(world.warnings, []);
      t.same(
        world.received.map(({ message }) => message.kind),
        items.map(({ kind }) => kind),
      );
    }
  });
}

t.test('snapshots of both C versions reach the store unchanged', async (t) => {
  for (const [name, sizeBytes] of [
    ['v111/conn002_1-3', 267880],
    ['head/conn002_1-3', 16448],
  ] as const) {
    const { id, address, rest } = recording(name);
    const world = worldFor(t, { snapshotQueuedBytes: 10_000 });
    const stream = new PassThrough();
    adopt(world, stream, { id: id as ServerId, address });
    stream.write(rest);
    await until(() =>
      world.received.some(
        ({ message }) => message.kind === 'timeoutNow' || message.kind === 'installSnapshot',
      ),
    );
    const [stored] = world.stored;
    t.equal(stored?.bytes.length, sizeBytes);
    t.ok(stored !== undefined && rest.includes(stored.bytes), 'the bytes are those on the wire');
    t.equal(stored?.meta.index, 64);
    t.equal(stored?.meta.configuration.servers.length, 2);
    t.same(world.arriving, [1]);
  }
});

t.test(
  'the sent bytes are those of a C server, except for bytes that C servers leave undefined',
  async (t) => {
    const { all, id, address, rest } = recording('head/conn000_1-2');
    const peer = await listen(t);
    const world = worldFor(t, {}, { self: { id: id as ServerId, address } });
    const to = { id: 2n as ServerId, address: peer.address };
    const ownBytes = introduction({ id: id as ServerId, address }, to.id).length;
    let expectedBytes = ownBytes;
    for (const item of itemsIn(all)) {
      world.peers.send({ to, message: item });
      expectedBytes += encoded(item).length;
      await until(() => peer.bytes().length >= expectedBytes);
    }
    const ours = peer.bytes();
    t.ok(ours.subarray(0, 8).equals(all.subarray(0, 8)), 'the handshake');
    const theirBytes = all.length - rest.length;
    // Start comparing at byte 12, after CONNECT's length field. The lengths differ because our
    // message has extra data after the address, which C servers ignore.
    t.ok(ours.subarray(12, theirBytes).equals(all.subarray(12, theirBytes)), 'CONNECT');
    t.ok(withoutGarbage(ours.subarray(ownBytes)).equals(withoutGarbage(rest)), 'messages');
  },
);

/** Builds a frame with an arbitrary header and payload. */
function frame(
  type: number,
  header: Buffer,
  payload = Buffer.alloc(0),
  headerBytes = header.length,
): Buffer {
  const preamble = Buffer.alloc(16);
  preamble.writeUInt32LE(type, 0);
  preamble.writeBigUInt64LE(BigInt(headerBytes), 8);
  return Buffer.concat([preamble, header, payload]);
}

function entryOf(type: number, sizeBytes: number): Buffer {
  const header = Buffer.alloc(48 + 16);
  header.writeUInt32LE(1, 0);
  header.writeUInt32LE(1, 32);
  header.writeUInt32LE(1, 40);
  header[48] = type;
  header.writeUInt32LE(sizeBytes, 52);
  return header;
}

const invalidMessages: { readonly [input: string]: Buffer } = {
  'a header of no bytes': frame(1, Buffer.alloc(0)),
  'a header beyond 4 MiB': frame(1, Buffer.alloc(0), Buffer.alloc(0), 4 * 1024 * 1024 + 8),
  'a header of 2^63 bytes': frame(1, Buffer.alloc(0), Buffer.alloc(0), Number.MAX_SAFE_INTEGER),
  'type 0': frame(0, Buffer.alloc(24)),
  'type 7': frame(7, Buffer.alloc(24)),
  'a vote request of 24 bytes': frame(3, Buffer.alloc(24)),
  'a vote request of 48 bytes': frame(3, Buffer.alloc(48)),
  'a vote result of 8 bytes': frame(4, Buffer.alloc(8)),
  'a TimeoutNow of 32 bytes': frame(6, Buffer.alloc(32)),
  'an entry of type 4': frame(1, entryOf(4, 8), Buffer.alloc(8)),
  'an entry of length 5': frame(1, entryOf(1, 5), Buffer.alloc(8)),
  'an entry of length 0': frame(1, entryOf(1, 0)),
  'an entry of 501 MiB': frame(1, entryOf(1, 501 * 1024 * 1024)),
  'more entries than the header holds': frame(1, Buffer.alloc(48, 0xff)),
  'a configuration that cannot be decoded': frame(5, Buffer.alloc(56, 1)),
  'a term beyond 2^53': frame(6, Buffer.alloc(24, 0xff)),
  'a request of a client': Buffer.from('0100000000000000000000000000000000000000', 'hex'),
};

t.test('an invalid message closes its connection, and no other', async (t) => {
  const world = worldFor(t, { warningIntervalMs: 0 });
  const good = new PassThrough();
  adopt(world, good, { id: 2n as ServerId, address: 'b:1' });
  for (const [input, bytes] of Object.entries(invalidMessages)) {
    const bad = new PassThrough();
    adopt(world, bad, { id: 3n as ServerId, address: 'c:1' }, encoded(result(1)));
    const before = world.received.length;
    bad.write(bytes);
    await turns(5);
    t.ok(bad.destroyed, input);
    good.write(encoded(result(1)));
    await until(() => world.received.length > before);
    t.equal(world.received.at(-1)?.from, 2n, input);
  }
  t.equal(world.warnings.length, Object.keys(invalidMessages).length);
});

t.test(
  'a peer that keeps sending invalid messages gets one warning in each interval',
  async (t) => {
    const world = worldFor(t, { warningIntervalMs: 10_000 });
    for (let i = 0; i < 100; i++) {
      const bad = new PassThrough();
      adopt(world, bad, { id: 3n as ServerId, address: 'c:1' }, frame(7, Buffer.alloc(8)));
      await turns(2);
      world.clock.advance(200);
    }
    t.equal(world.warnings.length, 2);
  },
);

t.test('a new connection of a server replaces the one before', async (t) => {
  const world = worldFor(t);
  const [older, newer] = [new PassThrough(), new PassThrough()];
  for (const stream of [older, newer]) {
    adopt(world, stream, { id: 2n as ServerId, address: 'b:1' });
  }
  newer.write(encoded(result(1)));
  await until(() => world.received.length === 1);
  t.ok(older.destroyed);
  t.notOk(newer.destroyed);
  t.same(world.disconnected, [], 'the server is still connected');
  newer.write(encoded(result(2)));
  newer.end();
  await until(() => world.disconnected.length === 1);
  t.equal(world.received.length, 2, 'the last message is received before the end');
  t.same(world.disconnected, [2n]);
});

t.test('a snapshot may be larger than the memory of the machine', async (t) => {
  const world = worldFor(t);
  const stream = new PassThrough();
  adopt(world, stream, { id: 2n as ServerId, address: 'b:1' });
  stream.write(encoded({ ...snapshotHeader, dataSize: 2 * totalmem() }));
  await until(() => stream.destroyed || world.arriving.length > 0);
  t.equal(stream.destroyed, false);
});

t.test('a snapshot that is too large is refused before its data arrive', async (t) => {
  const world = worldFor(t, { snapshotBytes: 1000 });
  const stream = new PassThrough();
  adopt(world, stream, { id: 2n as ServerId, address: 'b:1' });
  stream.write(encoded({ ...snapshotHeader, dataSize: 1001 }));
  await until(() => stream.destroyed);
  t.same(world.stored, []);
  t.same(world.arriving, []);
});

t.test(
  'when incomplete messages are using too much memory, the leader keeps its connection',
  async (t) => {
    const size = 2 * 1024 * 1024;
    const world = worldFor(t, { unfinishedBytes: 2.5 * size });
    const members = [2, 3, 4].map((id) => ({ id: BigInt(id) as ServerId, address: `m${id}:1` }));
    const leader = members[1];
    world.peers.raftStateChanged({ ...placeWith(members), leader });
    const streams = members.map((member) => {
      const stream = new PassThrough();
      world.peers.adopt(stream, member, Buffer.alloc(0));
      return stream;
    });
    const message = encoded(append(1, size + 1024));
    for (const stream of streams) {
      stream.write(message.subarray(0, size));
      await turns();
    }
    t.equal(streams.filter(({ destroyed }) => destroyed).length, 1);
    t.notOk(streams[1]?.destroyed);
    streams[1]?.write(message.subarray(size));
    await until(() => world.received.length === 1);
    t.equal(world.received[0]?.from, leader?.id);
  },
);

t.test('between `pauseReading` and `resumeReading` no message is received', async (t) => {
  const world = worldFor(t);
  const [early, late] = [new PassThrough(), new PassThrough()];
  adopt(world, early, { id: 2n as ServerId, address: 'b:1' });
  world.peers.pauseReading();
  adopt(world, late, { id: 3n as ServerId, address: 'c:1' }, encoded(result(1)));
  for (let i = 0; i < 10; i++) early.write(encoded(result(1)));
  await turns();
  t.equal(world.received.length, 0);
  world.peers.resumeReading();
  await until(() => world.received.length === 11);
});

t.test('when the disk is slow, an arriving snapshot is not collected in memory', async (t) => {
  let step: () => void = () => {};
  const world = worldFor(
    t,
    { snapshotQueuedBytes: 1000 },
    {
      store: {
        receiveSnapshot: async (meta, content) => {
          const chunks = typeof content === 'function' ? content([]) : content;
          for await (const _chunk of chunks) await new Promise<void>((resolve) => (step = resolve));
          return { meta, data: dataOf([]) };
        },
      },
    },
  );
  const stream = new PassThrough({ highWaterMark: 1000 });
  adopt(world, stream, { id: 2n as ServerId, address: 'b:1' });
  stream.write(encoded({ ...snapshotHeader, dataSize: 100_000 }));
  let refused = 0;
  for (let i = 0; i < 100; i++) {
    if (!stream.write(Buffer.alloc(1000))) refused++;
    await turns(1);
  }
  t.ok(refused > 0, 'the stream is paused');
  stream.write(encoded(result(1)));
  while (world.received.length < 2) {
    step();
    await turns(1);
  }
  t.same(
    world.received.map(({ message }) => message.kind),
    ['installSnapshot', 'appendEntriesResult'],
  );
});

t.test('when a connection ends in the middle of a snapshot, the store gets an error', async (t) => {
  let failed: unknown;
  const world = worldFor(
    t,
    {},
    {
      store: {
        receiveSnapshot: async (_meta, content) => {
          const chunks = typeof content === 'function' ? content([]) : content;
          try {
            for await (const chunk of chunks) void chunk;
            throw new Error('the snapshot looks complete');
          } catch (error) {
            failed = error;
            throw error;
          }
        },
      },
    },
  );
  const stream = new PassThrough();
  adopt(world, stream, { id: 2n as ServerId, address: 'b:1' });
  stream.write(encoded({ ...snapshotHeader, dataSize: 100 }));
  stream.write(Buffer.alloc(50));
  await turns();
  stream.destroy();
  await until(() => failed !== undefined);
  t.match(failed, { message: /middle of a snapshot/ });
  t.same(world.received, []);
});

t.test('a server that receives and stores a snapshot sends keepalives', async (t) => {
  const leader = await listen(t);
  let store: () => void = () => {};
  const world = worldFor(
    t,
    {},
    {
      store: {
        receiveSnapshot: async (meta) => {
          await new Promise<void>((resolve) => (store = resolve));
          return { meta, data: dataOf([]) };
        },
      },
    },
  );
  const stream = new PassThrough();
  adopt(world, stream, { id: 2n as ServerId, address: leader.address });
  const { term } = snapshotHeader;
  stream.write(encoded({ ...snapshotHeader, kind: 'offerSnapshot', offer: 7 }));
  for (let signs = 1; signs <= 6; signs++) {
    if (signs === 4) stream.write(encoded({ kind: 'endSnapshot', term, checksum: 0n }));
    if (signs > 1) world.clock.advance(peerLimits(3000).keepaliveMs);
    await until(() => leader.bytes().length > 40 && messagesIn(leader.bytes()).length === signs);
  }
  store();
  await until(() => world.received.length === 1);
  const { length } = messagesIn(leader.bytes());
  world.clock.advance(5000);
  await turns();
  t.equal(messagesIn(leader.bytes()).length, length, 'then it is silent');
  t.ok(messagesIn(leader.bytes()).every((kind) => kind === 'lackingPages'));
});

t.test(
  'a transfer ends with the term of its leader, even if the connection stays open',
  async (t) => {
    const leader = await listen(t);
    const world = worldFor(t, {}, { store: { receiveSnapshot: () => new Promise(() => {}) } });
    const stream = new PassThrough();
    adopt(world, stream, { id: 2n as ServerId, address: leader.address });
    stream.write(encoded({ ...snapshotHeader, kind: 'offerSnapshot', offer: 7 }));
    await until(() => world.arriving.length > 0);
    const configuration = {
      servers: [{ id: 2n as ServerId, address: leader.address, role: 'voter' as const }],
    };
    const place = {
      state: 'follower',
      leader: undefined,
      ready: false,
      transferring: false,
      configuration,
    } as const;
    world.peers.raftStateChanged({ ...place, term: snapshotHeader.term });
    t.notOk(stream.destroyed);
    world.peers.raftStateChanged({ ...place, term: (snapshotHeader.term + 1) as Term });
    t.ok(stream.destroyed);
  },
);
