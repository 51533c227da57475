import { PassThrough } from 'node:stream';
import t from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import { peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import {
  adopt,
  dialling,
  heartbeat,
  messagesIn,
  result,
  turns,
  until,
  worldFor,
} from './peer-world.ts';

t.test('the pauses between failed attempts to connect grow up to a limit', async (t) => {
  const { dial, streams } = dialling();
  const world = worldFor(t, {}, { dial });
  const to = { id: 2n as ServerId, address: '127.0.0.1:21510' };
  const pauses: number[] = [];
  world.peers.send({ to, message: heartbeat(1) });
  for (let attempt = 1; attempt <= 12; attempt++) {
    streams.at(-1)?.destroy(new Error('refused'));
    await until(() => world.unreachable.length === attempt);
    world.peers.send({ to, message: heartbeat(1) });
    const failedAt = world.clock.now();
    while (streams.length === attempt) world.clock.advance(1);
    pauses.push(world.clock.now() - failedAt);
  }
  const bound = (attempt: number) => Math.min(20 * 2 ** attempt, 1000);
  const outside = pauses.filter((pause, i) => pause > bound(i) || pause < bound(i) / 2);
  t.same(outside, [], `${pauses}`);
  t.equal(world.peers.status()[0]?.lastError, 'refused');
});

t.test('a link connects at once when its peer has connected', async (t) => {
  const { dial, streams } = dialling();
  const world = worldFor(t, {}, { dial });
  const to = { id: 2n as ServerId, address: '127.0.0.1:21510' };
  for (let attempt = 1; attempt <= 8; attempt++) {
    world.peers.send({ to, message: heartbeat(1) });
    while (streams.length < attempt) world.clock.advance(1);
    streams.at(-1)?.destroy(new Error('refused'));
    await until(() => world.unreachable.length === attempt);
  }
  world.peers.send({ to, message: heartbeat(1) });
  t.equal(streams.length, 8, 'the link waits before it tries again');
  adopt(world, new PassThrough(), to);
  t.equal(streams.length, 9);
  streams.at(-1)?.destroy(new Error('refused'));
  await until(() => world.unreachable.length === 9);
  world.peers.send({ to, message: heartbeat(1) });
  adopt(world, new PassThrough(), to);
  t.equal(streams.length, 9, 'the next connection of the peer changes nothing');
});

t.test('a peer that listens a moment later gets the newest message of each kind', async (t) => {
  const { dial, streams } = dialling();
  const world = worldFor(t, {}, { dial });
  const to = { id: 2n as ServerId, address: '127.0.0.1:21510' };
  for (const message of [heartbeat(1), result(1), heartbeat(2)]) world.peers.send({ to, message });
  streams[0]?.destroy(new Error('refused'));
  await until(() => world.unreachable.length === 1);
  world.clock.advance(20);
  const written: Buffer[] = [];
  const [, second] = streams;
  t.ok(second, 'the link connects again');
  if (second === undefined) return;
  second._write = (bytes, _encoding, done) => {
    written.push(bytes);
    done();
  };
  second.emit('connect');
  await turns();
  t.same(messagesIn(Buffer.concat(written)), ['appendEntriesResult', 'appendEntries']);
});

t.test('a link to a dead peer does not connect for ever', async (t) => {
  const { dial, streams } = dialling();
  const world = worldFor(t, {}, { dial });
  world.peers.send({
    to: { id: 2n as ServerId, address: '127.0.0.1:21510' },
    message: heartbeat(1),
  });
  for (let second = 0; second < 20; second++) {
    streams.at(-1)?.destroy(new Error('refused'));
    await turns(5);
    world.clock.advance(1000);
  }
  t.equal(streams.length, 1 + peerLimits(3000).retriesWithMessages);
  t.equal(world.peers.status()[0]?.outbound, 'idle');
});
