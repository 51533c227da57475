import { PassThrough } from 'node:stream';
import t from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import type { Introduction } from '../../../src/cluster/peers/introduction.ts';
import { MovedMembers } from '../../../src/cluster/peers/moved-members.ts';
import { peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import type { Sender, Transition } from '../../../src/raft/events.ts';
import { placeWith, TestClock, turns, worldFor } from './peer-world.ts';

const cluster = 'c1';
const limits = peerLimits(3000);
const server = (id: number, address = `10.0.0.${id}:9001`): Sender => ({
  id: BigInt(id) as ServerId,
  address,
});
const [a, b, c] = [server(1), server(2), server(3)];

/**
 * Sets up server 1's view of the cluster. `responses` holds the running servers, keyed by address.
 */
function worldWith(
  responses: Readonly<Record<string, Introduction>>,
  list: readonly string[] = [],
  rules = {},
) {
  const clock = new TestClock();
  const asked: string[] = [];
  const moved = new MovedMembers({
    self: a,
    warn: () => {},
    listed: async () => list,
    rules: () => rules,
    limits,
    clock,
    queries: {
      identity: async (address) => {
        asked.push(address);
        const found = responses[address];
        if (found === undefined) throw new Error('no response');
        return found;
      },
    },
  });
  moved.cluster = cluster;
  moved.raftStateChanged(placeWith([a, b, c]));
  return { clock, moved, asked };
}

t.test(
  'a member has moved when it answers at its new address, and not at the old one',
  async (t) => {
    const there = { ...server(2, 'new:1'), cluster };
    t.ok(await worldWith({ 'new:1': there }).moved.hasMoved(there));
    const another = { ...server(4, b.address), cluster };
    t.ok(await worldWith({ 'new:1': there, [b.address]: another }).moved.hasMoved(there));
    t.ok(
      await worldWith({ 'new:1': there, [b.address]: there }).moved.hasMoved(there),
      'one server may have two names',
    );

    t.notOk(await worldWith({}).moved.hasMoved(there), 'nobody answers');
    t.notOk(await worldWith({ 'new:1': { ...there, id: c.id } }).moved.hasMoved(there));
    t.notOk(await worldWith({ 'new:1': { ...there, cluster: 'c2' } }).moved.hasMoved(there));
    t.notOk(await worldWith({ 'new:1': there }).moved.hasMoved({ ...there, id: 9n as ServerId }));
    const original = { ...b, cluster };
    t.notOk(
      await worldWith({ 'new:1': there, [b.address]: original }).moved.hasMoved(there),
      'a copy of its data directory was started',
    );
  },
);

t.test('a clone stays refused while its original restarts', async (t) => {
  const clone = { ...server(2, 'new:1'), cluster };
  const running = { 'new:1': clone, [b.address]: { ...b, cluster } };
  const { moved } = worldWith(running);
  t.notOk(await moved.hasMoved(clone));
  delete running[b.address];
  t.notOk(await moved.hasMoved(clone));
  moved.raftStateChanged(placeWith([a, clone, c]));
  moved.raftStateChanged(placeWith([a, b, c]));
  t.ok(await moved.hasMoved(clone), 'until a leader has accepted that address');
});

t.test('a certificate that names another member proves nothing', async (t) => {
  const there = { ...server(2, '10.0.0.9:9001'), cluster };
  const { moved } = worldWith({ [there.address]: there });
  t.ok(await moved.hasMoved({ ...there, hosts: ['10.0.0.9'] }));
  t.notOk(await moved.hasMoved({ ...there, hosts: ['10.0.0.9', '10.0.0.3'] }));
});

t.test('an outdated copy may connect once the search has found it in the list', async (t) => {
  const copy = { ...server(2, 'new:1'), cluster, lineage: [{ starts: 1 }] };
  const milestones = { 2: { address: b.address, starts: 5, run: 7, index: 9 } };
  const { clock, moved } = worldWith({ 'new:1': copy }, ['new:1'], { milestones });
  t.notOk(await moved.hasMoved(copy));
  clock.advance(limits.searchIntervalMs);
  await turns(10);
  t.ok(await moved.hasMoved(copy));
});

t.test('without a leader, members are looked for in the list', async (t) => {
  const there = { ...server(2, 'new:1'), cluster };
  const { asked, clock, moved } = worldWith({ 'new:1': there }, [a.address, 'new:1', 'none:1']);
  const pass = async () => {
    clock.advance(limits.searchIntervalMs);
    await turns(10);
  };
  await turns(5);
  await pass();
  t.equal(moved.addressOf(b), 'new:1');
  t.equal(moved.addressOf(c), c.address);
  t.notOk(asked.includes(a.address));

  const led: Transition = { ...placeWith([a, b, c]), leader: b };
  moved.raftStateChanged(led);
  await pass();
  const before = asked.length;
  await pass();
  t.equal(asked.length, before, 'with a leader nobody is looked for');

  moved.raftStateChanged({
    ...led,
    configuration: placeWith([a, server(2, 'newer:1'), c]).configuration,
  });
  t.equal(moved.addressOf(server(2, 'newer:1')), 'newer:1', 'the configuration is newer');
});

t.test('a member that has got the old address of another is still where it was found', (t) => {
  const { moved } = worldWith({});
  moved.found(b.id, 'new:1');
  // The configuration now lists server 3 at server 2's old address, and server 2 at server 3's.
  // Raft swaps them like this when server 3 restarts at server 2's address (see `move` in
  // src/raft/events.ts).
  const [second, third] = [server(2, c.address), server(3, b.address)];
  moved.raftStateChanged(placeWith([a, second, third]));
  t.equal(moved.addressOf(second), 'new:1');
  moved.found(b.id, second.address);
  t.equal(moved.addressOf(second), second.address);
  t.end();
});

t.test('a server does not listen to messages for the former owner of its address', async (t) => {
  const { peers, warnings } = worldFor(t, {}, { self: a });
  peers.useCluster(cluster);
  peers.raftStateChanged(placeWith([a, b, c]));
  const arrive = (sender: Introduction): PassThrough => {
    const stream = new PassThrough();
    peers.adopt(stream, sender, Buffer.alloc(0));
    return stream;
  };
  t.ok(arrive({ ...b, cluster, meant: c.id }).destroyed);
  t.strictSame(warnings, ['refused a server']);
  t.notOk(arrive({ ...b, cluster, meant: a.id }).destroyed);
  t.notOk(arrive({ ...c, cluster }).destroyed, 'an older version does not say whom it means');
});
