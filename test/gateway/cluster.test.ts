import t from 'tap';
import type { ServerId } from '../../src/base/ids.ts';
import type { Role } from '../../src/protocol/log.ts';
import { selfAddress, selfId } from '../support/fake-consensus.ts';
import { frame, request, text, uint64 } from '../support/wire.ts';
import { Harness, show } from './harness.ts';

t.test('members of every role answer LEADER and CLUSTER', async (t) => {
  const responses: { [role in Role]?: string } = {};
  for (const role of ['voter', 'standby', 'spare'] as const) {
    const servers = [
      { id: selfId, address: selfAddress, role },
      { id: 2n as ServerId, address: 'b:2', role: 'voter' },
    ] as const;
    const harness = new Harness({ configuration: { servers }, following: true });
    harness.consensus.become({ leader: { id: 2n as ServerId, address: 'b:2' } });
    const client = harness.connect();
    client.send(request.leader(), request.cluster(0), request.cluster(1), request.cluster(2));
    responses[role] = show(await client.next());
    t.equal(client.messages[0]?.readUInt32LE(0), 1 + (1 + 2) + (1 + 1));
    client.messages.shift();
    t.strictSame(await client.next(), { kind: 'servers', servers });
    t.equal(show(await client.next()), 'failure 1005 unrecognized cluster format');
  }
  const named = 'server 2 b:2';
  t.strictSame(responses, { voter: named, standby: named, spare: named });
});

t.test('a leader that makes itself a spare names its successor', async (t) => {
  const others = [
    { id: 2n as ServerId, address: 'b:2', role: 'voter' },
    { id: 3n as ServerId, address: 'c:3', role: 'voter' },
  ] as const;
  const harness = new Harness();
  const client = harness.connect();
  const servers = [{ id: selfId, address: selfAddress, role: 'spare' }, ...others] as const;
  harness.consensus.become({ configuration: { servers }, transferring: true });
  client.send(request.leader());
  await harness.settle();
  t.equal(client.messages.length, 0, 'the answer waits while this server still leads');

  harness.leaderOfVoters = { id: 3n as ServerId, address: 'c:3' };
  harness.consensus.become({
    state: 'follower',
    leader: undefined,
    ready: false,
    transferring: false,
  });
  t.equal(show(await client.next()), 'server 3 c:3');

  harness.leaderOfVoters = undefined;
  t.equal(await client.ask(request.leader()), 'server 0 ', 'the voters know no leader either');
});

t.test('LEADER waits for a new leader, up to a limit', async (t) => {
  const servers = [
    { id: selfId, address: selfAddress, role: 'voter' },
    { id: 2n as ServerId, address: 'b:2', role: 'voter' },
  ] as const;
  const leader = { id: 2n as ServerId, address: 'b:2' };
  const limits = { leaderWaitMs: 1000 };
  const harness = new Harness({ configuration: { servers }, limits, following: true });
  harness.consensus.become({ leader });
  const client = harness.connect();
  t.equal(await client.ask(request.leader()), 'server 2 b:2');

  harness.consensus.become({ leader: undefined });
  client.send(request.leader());
  await harness.advance(999);
  t.equal(client.messages.length, 0);
  harness.consensus.become({ leader });
  t.equal(show(await client.next()), 'server 2 b:2');

  harness.consensus.become({ leader: undefined });
  client.send(request.leader());
  await harness.advance(1000);
  t.equal(show(await client.next()), 'server 0 ');
  client.send(request.leader());
  t.equal(show(await client.next()), 'server 0 ', 'the limit counts from the loss of the leader');

  harness.consensus.lead();
  harness.consensus.become({ transferring: true });
  client.send(request.leader());
  await harness.settle();
  t.equal(client.messages.length, 0);
  harness.consensus.become({ transferring: false });
  t.equal(show(await client.next()), `server 1 ${selfAddress}`);
});

t.test('the clients of a server that serves no databases go to the next leader', async (t) => {
  const servers = [
    { id: selfId, address: selfAddress, role: 'voter' },
    { id: 2n as ServerId, address: 'b:2', role: 'voter' },
  ] as const;
  const harness = new Harness({ configuration: { servers } });
  const client = await harness.open();
  harness.machine.stop('its databases are wrong');
  t.match(await client.exec('SELECT 1'), /^failure 10 /, 'nobody else can lead');
  t.match(await client.ask(request.open('test.db', 0n)), /^failure 10 /);

  harness.consensus.become({ transferring: true });
  client.send(request.open('test.db', 0n));
  await harness.settle();
  t.equal(client.messages.length, 0, 'the answer waits for the next leader');
  const leader = { id: 2n as ServerId, address: 'b:2' };
  harness.consensus.become({ state: 'follower', leader, ready: false, transferring: false });
  t.match(show(await client.next()), /^failure 10250 /);
  t.match(await client.ask(request.open('test.db', 0n)), /^failure 10250 /);
});

t.test('only the leader answers LOGS', async (t) => {
  const harness = new Harness();
  const client = harness.connect();
  const logs = [
    { id: 1n, lastIndex: 9, lag: 0, answeredMs: 0, followedMs: 0, problem: '' },
    {
      id: 2n,
      lastIndex: 4,
      lag: 5,
      answeredMs: 10,
      followedMs: 20_000,
      problem: 'its disk is full',
    },
  ];
  harness.memberLogs = logs;
  client.send(frame(16, uint64(1), 128));
  t.strictSame(await client.next(), { kind: 'logs', logs });
  t.equal(await client.ask(frame(16, uint64(2), 128)), 'failure 1005 unrecognized cluster format');
  harness.consensus.loseLeadership();
  t.equal(await client.ask(frame(16, uint64(1), 128)), 'failure 10250 not leader');
});

t.test('DESCRIBE returns the weight that WEIGHT has set, also on a follower', async (t) => {
  const client = new Harness({ following: true, failureDomain: 7n }).connect();
  client.send(request.weight(3), request.describe(0), request.describe(1));
  t.equal(show(await client.next()), 'empty');
  t.equal(show(await client.next()), 'metadata 7 3');
  t.equal(show(await client.next()), 'failure 15 bad format version');
});

t.test('membership requests become changes of Raft, and return its outcome', async (t) => {
  const harness = new Harness();
  const client = harness.connect();
  const responses: string[] = [];
  const ask = async (bytes: Buffer) => {
    client.send(bytes);
    responses.push(show(await client.next()));
  };
  await ask(request.add(4, 'd:4'));
  await ask(request.assign(4, 1));
  await ask(frame(13, uint64(4)));
  await ask(request.remove(4));
  await ask(frame(13, Buffer.concat([uint64(4), uint64(2)]), 128));
  await ask(frame(14, uint64(4), 128));
  await ask(request.transfer(0));
  await ask(request.transfer(1));
  t.strictSame(harness.consensus.changes, [
    { kind: 'add', id: 4n, address: 'd:4' },
    { kind: 'assign', id: 4n, role: 'standby' },
    { kind: 'assign', id: 4n, role: 'voter' },
    { kind: 'remove', id: 4n },
    { kind: 'assign', id: 4n, role: 'spare', force: true },
    { kind: 'remove', id: 4n, force: true },
  ]);
  t.strictSame(harness.consensus.transfers, [undefined, 1n]);
  t.strictSame(new Set(responses), new Set(['empty']));
  await ask(request.transfer(2));
  t.equal(responses.at(-1), 'failure 1 leadership transfer failed', 'another server leads');

  responses.length = 0;
  await ask(request.add(0, 'd:4'));
  await ask(request.assign(4, 3));
  harness.consensus.refusal = 'changeInProgress';
  await ask(request.remove(4));
  harness.consensus.refusal = 'transferFailed';
  await ask(request.transfer(2));
  harness.consensus.loseLeadership();
  for (const bytes of [
    request.add(4, 'd:4'),
    request.assign(4, 9),
    request.remove(0),
    request.transfer(0),
  ]) {
    await ask(bytes);
  }
  t.strictSame(responses, [
    'failure 1 server ID is not valid',
    'failure 1 server role is not valid',
    'failure 5 a configuration change is already in progress',
    'failure 1 leadership transfer failed',
    ...Array.from({ length: 4 }, () => 'failure 10250 not leader'),
  ]);
});

t.test('CONNECT hands over the connection, with the bytes that follow it', async (t) => {
  const harness = new Harness();
  const client = harness.connect();
  const rest = Buffer.from('raft from here on');
  client.send(frame(11, Buffer.concat([uint64(9), text('peer:9')])), rest);
  t.match(client.peer, { id: 9n, address: 'peer:9' });
  t.ok(client.peer?.rest.equals(rest));
  t.equal(harness.gateway.sessionCount, 0);
  client.send(request.leader());
  t.equal(client.messages.length, 0);
});
