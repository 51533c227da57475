import { PassThrough } from 'node:stream';
import t, { type Test } from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import { type Introduction, mayBeAt } from '../../../src/cluster/peers/introduction.ts';
import { peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import { PeerVetting, type VettingDependencies } from '../../../src/cluster/peers/peer-vetting.ts';
import type { Sender, Transition } from '../../../src/raft/events.ts';
import { placeWith, TestClock, turns } from './peer-world.ts';

/** Each server's response, keyed by address. A server without an entry does not respond. */
interface Responses {
  readonly [address: string]: { members: readonly Sender[]; leader?: Sender };
}

const server = (id: number, address = `10.0.0.${id}:9001`): Sender => ({
  id: BigInt(id) as ServerId,
  address,
});
const [a, b, c, d, e] = [1, 2, 3, 4, 5].map((id) => server(id)) as [
  Sender,
  Sender,
  Sender,
  Sender,
  Sender,
];
const limits = peerLimits(3000);

/**
 * Server 1's `PeerVetting` and a record of its decisions. The other servers respond according to
 * `responses`.
 */
class World {
  readonly clock = new TestClock();
  readonly admission: PeerVetting;
  readonly asked: string[] = [];
  readonly admitted: Sender[] = [];
  readonly refused: bigint[] = [];
  responses: Responses = {};

  constructor(t: Test, deps: Partial<VettingDependencies> = {}) {
    const respond = (address: string, signal: AbortSignal) =>
      new Promise<Responses[string]>((resolve, reject) => {
        const known = this.responses[address];
        if (known !== undefined) resolve(known);
        signal.addEventListener('abort', () => reject(new Error('no response')));
      });
    this.admission = new PeerVetting({
      self: a,
      join: [],
      limits,
      clock: this.clock,
      queries: {
        members: async (address, signal) => {
          this.asked.push(address);
          return (await respond(address, signal)).members;
        },
        leader: async (address, signal) => (await respond(address, signal)).leader,
        identity: () => Promise.reject(new Error('not asked here')),
      },
      moved: { cluster: undefined, hasMoved: async () => false },
      admit: ({ sender: { id } }, address) => void this.admitted.push({ id, address }),
      refused: ({ id }) => void this.refused.push(id),
      ...deps,
    });
    t.teardown(() => this.admission.close());
  }

  knows(members: readonly Sender[], state?: Transition['state']): this {
    this.admission.raftStateChanged(placeWith(members, state));
    return this;
  }

  async arrive(sender: Introduction): Promise<PassThrough> {
    const stream = new PassThrough();
    this.admission.arrived({ stream, sender, leftover: Buffer.alloc(0) });
    await turns(5);
    return stream;
  }

  async pass(durationMs: number): Promise<void> {
    for (let passed = 0; passed < durationMs; passed += 50) {
      this.clock.advance(50);
      await turns(2);
    }
  }
}

t.test('members are admitted at once, without questions to other servers', async (t) => {
  const world = new World(t).knows([a, b, c]);
  await world.arrive(b);
  t.same(world.admitted, [b]);
  // Server 2 must still be admitted after its removal, because a leader that removes itself keeps
  // sending messages until the removal is committed.
  world.knows([a, c]);
  await world.arrive(b);
  t.same(world.admitted, [b, b]);
  t.same(world.asked, []);
});

t.test('a leader refuses servers that are not members', async (t) => {
  const world = new World(t).knows([a, b, c], 'leader');
  const stream = await world.arrive(d);
  t.ok(stream.destroyed);
  t.same(world.refused, [d.id]);
  t.same(world.asked, []);
});

t.test('a server with the id 0, or with the id of this server, is refused', async (t) => {
  const world = new World(t).knows([a, b]);
  for (const id of [0, 1]) t.ok((await world.arrive(server(id, 'x:1'))).destroyed);
});

t.test(
  'a server that this server does not know is admitted when any member names it',
  async (t) => {
    const world = new World(t).knows([a, b, c]);
    // Server 2 is the leader, but it has failed and does not respond.
    world.responses = { [c.address]: { members: [a, b, c, d] } };
    await world.arrive(d);
    t.same(world.admitted, [d], 'without any delay');
    await world.arrive(d);
    t.same(world.admitted, [d, d]);
    t.same(world.asked, [b.address, c.address], 'the second connection needs no questions');
  },
);

t.test('when the known members do not name a new member, the leader is asked', async (t) => {
  const world = new World(t).knows([a, b]);
  world.responses = {
    [b.address]: { members: [a, b], leader: c },
    [c.address]: { members: [a, b, c, d], leader: c },
  };
  await world.arrive(d);
  t.same(world.admitted, [d]);
});

t.test('a server that the leader does not name is refused', async (t) => {
  const world = new World(t).knows([a, b, c]);
  const response = { members: [a, b, c], leader: b };
  world.responses = {
    [b.address]: response,
    [c.address]: response,
    [d.address]: { members: [a, d] },
  };
  t.ok((await world.arrive(d)).destroyed);
  t.same(world.refused, [d.id]);
  t.notOk(world.asked.includes(d.address), 'the refused server itself is not asked');
});

t.test('nothing is read from a server before it is admitted', async (t) => {
  const world = new World(t).knows([a, b]);
  const stream = await world.arrive(d);
  stream.write('unread');
  await turns();
  t.equal(stream.readableLength, 6);
  world.knows([a, b, d]);
  t.same(world.admitted, [d], 'now the log names the server');
});

t.test('when all members were replaced, the newcomer itself is asked after a while', async (t) => {
  const world = new World(t).knows([a, b, c]);
  // The cluster has replaced all the members that this server knows. One of them, `c`, is still
  // running and reports the old membership, because it has received no entries since it was demoted
  // to a spare.
  world.responses = { [c.address]: { members: [a, b, c] }, [d.address]: { members: [a, d, e] } };
  await world.arrive(d);
  await world.pass(limits.noLeaderTimeoutMs - 1000);
  t.same(world.admitted, []);
  t.notOk(world.asked.includes(d.address));
  await world.pass(5000);
  t.same(world.admitted, [d]);
});

t.test('a server that waits to be added asks each newcomer itself', async (t) => {
  const world = new World(t).knows([]);
  const spelled = server(1, 'one.example:9001');
  world.responses = {
    [d.address]: { members: [spelled, d] },
    [e.address]: { members: [b, e] },
  };
  await world.arrive(d);
  t.same(world.admitted, [d], 'the cluster may use another address for this server');
  await world.arrive(e);
  await world.pass(limits.askIntervalMs);
  t.same(world.refused, [e.id], 'the cluster of server 5 does not have this server');
});

t.test('a server that joins a cluster asks the servers of --join', async (t) => {
  const world = new World(t, { join: [b.address] }).knows([]);
  world.responses = { [b.address]: { members: [a, b, c], leader: c } };
  await world.arrive(c);
  t.same(world.admitted, [c]);
  t.notOk(world.asked.includes(c.address));
});

t.test(
  'a member may send another address than the configuration has: the latter is used',
  async (t) => {
    const world = new World(t).knows([a, b, c], 'leader');
    const [spelled, added, other] = ['two.example:1', 'three.example:1', 'other.example:1'];
    world.responses = {
      [spelled]: { members: [a, b, c] },
      // This member has just been added, and has no log yet.
      [added]: { members: [] },
      // This server belongs to another cluster, and was given this cluster's address by mistake.
      [other]: { members: [server(2, other), a] },
    };
    for (const sender of [server(2, spelled), server(3, added), server(2, other)]) {
      await world.arrive(sender);
      await world.pass(limits.askIntervalMs);
    }
    t.same(world.admitted, [b, c]);
    t.same(world.refused, [b.id]);
  },
);

t.test('unknown servers can hardly make this server connect to other addresses', async (t) => {
  const world = new World(t).knows([]);
  const none = ['127.0.0.1:22', '[::1]:22', 'localhost:22', '@name', a.address];
  for (const [i, address] of none.entries()) await world.arrive(server(100 + i, address));
  await world.pass(10_000);
  t.same(world.asked, [], 'it connects neither to itself nor to local addresses');

  const from = world.clock.now();
  for (let i = 0; i < 200; i++) {
    await world.arrive(server(1000 + i));
    await world.pass(50);
  }
  const intervals = (world.clock.now() - from) / limits.askIntervalMs;
  t.ok(world.asked.length > 0 && world.asked.length <= intervals + 1, `${world.asked.length}`);
});

t.test('the number of servers that wait for admission is limited', async (t) => {
  const world = new World(t, { limits: { ...limits, pendingNewcomers: 3 } }).knows([a, b]);
  const streams: PassThrough[] = [];
  for (const id of [10, 11, 12, 12, 13]) streams.push(await world.arrive(server(id)));
  t.same(
    streams.map(({ destroyed }) => destroyed),
    [true, false, true, false, false],
    'the newest three servers wait, each with its newest connection',
  );
});

t.test('a server is only the member that its certificate names', async (t) => {
  const world = new World(t).knows([a, b, c], 'leader');
  await world.arrive({ ...b, hosts: ['10.0.0.2'] });
  await world.arrive({ ...c, hosts: ['10.0.0.2'] });
  t.same(world.admitted, [b]);
  t.same(world.refused, [c.id]);

  // An impostor claims that member 3 has moved to the impostor's address, and responds accordingly.
  const moved = new World(t).knows([a, b, c], 'follower');
  moved.responses = { '10.0.0.2:9001': { members: [a, b, c], leader: a } };
  await moved.arrive({ id: c.id, address: '10.0.0.2:9001', hosts: ['10.0.0.2'] });
  await moved.pass(10_000);
  t.same(moved.admitted, []);
  t.same(moved.refused, [c.id]);
});

t.test('names in certificates are compared with addresses', (t) => {
  const fits = (address: string, ...hosts: string[]) => mayBeAt({ ...a, hosts }, address);
  t.ok(fits('db1.example.com:9001', 'DB1.example.com'));
  t.ok(fits('db1.example.com:9001', '*.example.com'));
  t.ok(fits('[fd00::1]:9001', '10.0.0.1', 'fd00::1'));
  t.ok(fits('127.0.0.1:9001', 'localhost'));
  t.ok(fits('@name', 'db1'), 'a unix socket has no host');
  t.ok(fits('db1:9001'), 'a certificate without hosts is for any member');
  t.notOk(fits('db2.example.com:9001', 'db1.example.com'));
  t.notOk(fits('a.db1.example.com:9001', '*.example.com'));
  t.notOk(fits('10.0.0.2:9001', 'localhost'));
  t.end();
});
