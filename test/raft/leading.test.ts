import t from 'tap';
import type { Change } from '../../src/raft/events.ts';
import { id } from './cluster.ts';
import { fiveVoters, threeVoters } from './marked-entries.ts';
import { quick, type Setup, SingleServer } from './single-server.ts';

const leader = (setup?: Setup) => new SingleServer(setup).lead(1, 3);
const leaseMs = (server: SingleServer) => server.raft.leaderLeaseUntil - server.now;
const promising = (promiseMs: number) => ({ standing: { promiseMs, admissionNonce: 0 } });
/** The response of a C server. */
const plain = { round: 0, standing: undefined };
const none = Number.NEGATIVE_INFINITY;

t.test('a new leader sends its barrier to the others, and then regular heartbeats', async (t) => {
  const server = new SingleServer().lead();
  t.same(server.recipients, [1, 3]);
  t.has(server.sent[0]?.message, { prevIndex: 2, entries: [{ index: 3, type: 'barrier' }] });
  t.same(server.tick(99).recipients, []);
  t.same(server.tick(1).recipients, [1, 3]);
  t.equal(leader({ quick }).timerMs, 40);
});

t.test('a leader announces its address and kind, even if it is being removed', async (t) => {
  const self = (setup: Setup) => new SingleServer(setup).lead().raft.transition.leader;
  t.strictSame(self({}), { id: 2n, address: 's2' });
  t.strictSame(self({ isWitness: true }), { id: 2n, address: 's2', isWitness: true });
  t.has(self({ formerRoles: threeVoters, roles: { 1: 'voter', 3: 'voter' } }), { address: 's2' });
});

t.test('a leader has a timer only while there are other members', async (t) => {
  const server = new SingleServer({ roles: { 2: 'voter' } }).lead();
  t.equal(server.timerMs, Number.POSITIVE_INFINITY);
  t.equal(server.change({ kind: 'add', id: id(3), address: 's3' }).timerMs, 100);
  t.has(server.wait(30).status.peers, [{ id: 3n, match: 0, next: 5 }]);
  t.equal(server.change({ kind: 'add', id: id(4), address: 's4' }).timerMs, 70);
  server.change({ kind: 'remove', id: id(3) }).change({ kind: 'remove', id: id(4) });
  t.equal(server.timerMs, Number.POSITIVE_INFINITY);
});

t.test('a change keeps the progress of the members, and of a server that is leaving', async (t) => {
  const server = leader().change({ kind: 'remove', id: id(3) });
  t.same(server.recipients, [1, 3]);
  t.has(server.status.peers, [{ id: 1n, match: 3 }]);
});

t.test('a leader steps down when no quorum has responded for an election timeout', async (t) => {
  const after = (ms: number) => leader().wait(300).ack(3).tick(ms);
  t.equal(after(999).state, 'leader');
  t.same([after(1000).state, after(1000).sent], ['follower', []]);
});

t.test(
  'a lease lasts for the shorter promise less a tenth, from when it was requested',
  async (t) => {
    const lease = (fields: Parameters<SingleServer['ack']>[1], setup?: Setup) =>
      leaseMs(new SingleServer(setup).lead().wait(10).ack(1, fields));
    t.same(
      [200, 400, 800].map((ms) => lease(promising(ms))),
      [170, 350, 350],
    );
    t.equal(lease({}, { quick }), 170);
    t.equal(lease({ standing: undefined }), -10, 'an older release promises nothing');
    t.equal(lease(plain), -10, 'nor does a C server');
    t.equal(lease({ round: 0 }), -10, 'nor does a response without a round');
    t.equal(lease({ round: 9 }), none, 'nor one with a round that has not begun');
    t.equal(lease({ lastIndex: 2 }), none, 'the barrier is not committed');
    t.equal(lease({}, { roles: fiveVoters }), none);
  },
);

t.test('a former leader notices another leader of its own term', async (t) => {
  t.has(leader().tick(1000).hear().raft.transition.contradiction, { leader: 's1', term: 3 });
});

t.test('a late response neither extends nor shortens a lease', async (t) => {
  t.equal(leaseMs(leader().tick().ack(1, { round: 1 })), 260);
  t.equal(leaseMs(leader().tick().ack(1).ack(1, { round: 1 })), 360);
  t.equal(leaseMs(leader().tick().ack(1, promising(0)).ack(1, { round: 1 })), 260);
});

t.test('the time that the machine is suspended counts against the lease', async (t) => {
  const server = leader();
  server.suspendedMs = 50;
  t.equal(leaseMs(server.tick(0)), 310);
  t.equal(leaseMs(server.tick().ack(1)), 360);
});

t.test('a read needs a leader that has committed its barrier', async (t) => {
  t.same(new SingleServer().read().outcomes, ['notLeader']);
  const server = new SingleServer().lead().read();
  t.same([server.outcomes, server.sent], [['pending'], []]);
  t.same(server.ack(1).outcomes, [3]);
});

t.test('a read within the lease completes without a message', async (t) => {
  const server = leader().tick(300).wait(59).read();
  t.same([server.outcomes, server.sent], [[3], []]);
  t.same(server.propose().ack(1, { round: 1 }).outcomes, [3], 'and only once');
  t.same(
    [server.wait(1).read().outcomes, server.recipients],
    [
      [3, 'pending'],
      [1, 3],
    ],
  );
});

t.test('without a lease, a read waits for a round that began after it', async (t) => {
  const unpromised = promising(0);
  const server = new SingleServer().lead().ack(1, unpromised).read();
  t.same(server.recipients, [1, 3]);
  t.same(server.read().sent, [], 'one round at a time');
  t.same(server.propose().ack(1, { ...unpromised, round: 1 }).outcomes, ['pending', 'pending']);
  t.same(server.ack(1, unpromised).outcomes, [3, 'pending']);
  t.same(server.ack(1, unpromised).outcomes, [3, 4]);
  t.same(server.ack(1, unpromised).sent, []);
});

t.test('a C server confirms a read with one response more than it owed', async (t) => {
  const server = new SingleServer().lead().ack(1, plain).tick().read();
  t.same(server.ack(1, plain).outcomes, ['pending']);
  t.same([server.ack(1, plain).outcomes, server.status.lastIndex], [[3], 3]);
});

t.test(
  'a voter that has stopped echoing rounds confirms a read by storing a barrier',
  async (t) => {
    const roles = { ...threeVoters, 4: 'standby' } as const;
    const changed = (peer = 1) => leader({ roles }).ack(4).wait(400).ack(peer, plain);
    const server = changed();
    t.equal(server.status.lastIndex, 3);
    t.equal(server.read().tick().status.lastIndex, 4, 'one is enough');
    t.same(server.ack(1, plain).outcomes, [3]);
    t.equal(changed().wait(999).read().status.lastIndex, 4);
    for (const [why, other] of Object.entries({
      'the read is over': changed(3).ack(3, promising(0)).read().ack(1).ack(3, plain),
      'a standby': changed(4).read(),
      'a silent voter': changed().wait(1000).ack(3, { round: 1 }).read(),
      'a transfer': changed().transfer(3).read(),
      'a full disk': changed().step({ type: 'space', lacking: true }).read(),
    })) {
      t.same([other.state, other.status.lastIndex], ['leader', 3], why);
    }
  },
);

t.test('writes need space on the leader and on a quorum', async (t) => {
  const flags = (...full: number[]) => {
    const server = leader({ roles: { ...threeVoters, 4: 'standby' } });
    for (const peer of full) {
      if (peer === 2) server.step({ type: 'space', lacking: true });
      else server.ack(peer, { lacksSpace: true });
    }
    const all = ['lacksSpace', 'refusesWrites', 'shouldHandOver'] as const;
    return all.filter((flag) => server.raft.transition[flag]);
  };
  t.same([flags(4), flags(1), flags(1, 3)], [[], [], ['refusesWrites']]);
  t.same(flags(2), ['lacksSpace', 'refusesWrites', 'shouldHandOver']);
  t.same(flags(2, 1), ['lacksSpace', 'refusesWrites']);
  const cutOff = leader().tick(950).tick(50).raft.transition;
  t.same([cutOff.state, cutOff.refusesWrites], ['leader', undefined], 'silence is no full disk');
  const { transition } = new SingleServer().step({ type: 'space', lacking: true }).raft;
  t.same([transition.lacksSpace, transition.refusesWrites], [true, undefined]);
});

const removal: Change = { kind: 'remove', id: id(3) };
const tooFew = (counted: string, advice: string) =>
  `noMajorityLeft: only ${counted} are needed; ${advice} first`;

t.test('only a change that takes a vote waits for the remaining voters', async (t) => {
  const waits = (change: Change) =>
    leader({ roles: { ...threeVoters, 4: 'standby' } })
      .wait(1)
      .change(change).status.lastIndex === 3;
  t.ok(waits(removal));
  t.ok(waits({ kind: 'assign', id: id(3), role: 'standby' }));
  t.ok(waits({ kind: 'replace', id: id(3), by: id(5) }));
  t.notOk(waits({ ...removal, force: true }));
  t.notOk(waits({ kind: 'remove', id: id(4) }));
  t.notOk(waits({ kind: 'move', id: id(3), address: 'elsewhere' }));
  t.notOk(waits({ kind: 'add', id: id(5), address: 's5' }));
});

t.test(
  'a voter is removed once a quorum of the others has responded with every entry',
  async (t) => {
    const server = leader().propose().wait(1).change(removal);
    t.equal(server.ack(3).ack(1, { lastIndex: 3 }).status.lastIndex, 4);
    t.equal(server.ack(1).status.lastIndex, 5);
  },
);

t.test(
  'a removal is refused once the missing voters are silent for an election timeout',
  async (t) => {
    const server = leader().wait(600).ack(3).change(removal);
    t.same(server.tick(399).outcomes, ['pending']);
    t.same(server.tick(1).outcomes, [
      tooFew('1 of the 2 remaining voters is ready and 2', 'start server 1 at s1'),
    ]);
    const large = leader({ roles: fiveVoters })
      .wait(300)
      .ack(4)
      .wait(300)
      .change(removal)
      .ack(1)
      .ack(3);
    t.same(large.tick(699).outcomes, ['pending']);
    t.same(large.tick(1).outcomes, [
      tooFew('2 of the 4 remaining voters are ready and 3', 'start servers 4 at s4 and 5 at s5'),
    ]);
  },
);

t.test('a voter that lags, has lost entries or awaits admission does not remain', async (t) => {
  const unadmitted = { standing: { promiseMs: 400, admissionNonce: 7 } };
  for (const [before, response] of [
    [3, { lastIndex: 3 }],
    [4, { rejected: 4 }],
    [4, unadmitted],
  ] as const) {
    const server = leader().propose().ack(1, { lastIndex: before }).wait(1).change(removal);
    t.same(server.wait(500).ack(3).wait(499).ack(1, response).outcomes, ['pending']);
    t.same(server.tick(1).outcomes, [
      tooFew('1 of the 2 remaining voters is ready and 2', 'let server 1 at s1 catch up'),
    ]);
  }
});

t.test('the status of a leader describes each other member', async (t) => {
  const server = leader({ roles: { 1: 'voter', 2: 'voter', 3: 'spare' } });
  const { status, now } = server.propose().tick().ack(1).tick();
  t.has(status, { state: 'leader', heardAt: now, clusterCommit: 4, suspected: undefined });
  t.has(status.peers, [
    { id: 1n, state: 'pipeline', match: 4, heardAt: now - 100, followedAt: now, responseMs: 100 },
    { id: 3n, state: 'idle', address: 's3', role: 'spare' },
  ]);
  t.equal(status.peers.length, 2);
});

t.test('the status of a follower tells what it has heard from the leader', async (t) => {
  const server = new SingleServer().hear({ leaderCommit: 9 }).wait(10).tick(0);
  const { clusterCommit, commitIndex, heardAt, peers, suspected, votes } = server.status;
  t.same([clusterCommit, commitIndex, heardAt], [9, 2, server.now - 10]);
  t.same([peers, suspected, votes], [[], undefined, []]);
  t.equal(server.disconnect().status.suspected, 1n);
});
