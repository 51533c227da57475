import t from 'tap';
import { id } from './cluster.ts';
import { fiveVoters, threeVoters } from './marked-entries.ts';
import { ScriptedCluster } from './scripted-cluster.ts';
import { type Setup, SingleServer } from './single-server.ts';

const leader = (setup?: Setup) => new SingleServer(setup).lead(1, 3);
/** Returns the servers to which the latest event has sent TimeoutNow. */
const named = ({ sent }: SingleServer) =>
  sent.filter(({ message }) => message.kind === 'timeoutNow').map(({ to }) => Number(to.id));
const isTransferring = (server: SingleServer) => server.raft.transition.transferring;
const hasLease = (server: SingleServer) => server.raft.leaderLeaseUntil > server.now;

t.test('only the leader transfers, and only to one voter that serves clients', async (t) => {
  t.same(new SingleServer().transfer(1).outcomes, ['notLeader']);
  t.same(new SingleServer({ roles: { 2: 'voter' } }).lead().transfer().outcomes, [
    'serverNotFound',
  ]);
  const server = leader({ roles: { ...threeVoters, 4: 'standby' } }).ack(3, {}, true);
  for (const to of [2, 4, 9, 3, 1, 1]) server.transfer(to);
  t.same(server.outcomes, [
    3,
    'badServerId',
    'badServerId',
    'badServerRole: a witness does not take over leadership',
    'pending',
    'serverNotLeader',
  ]);
});

t.test('the default target is the first fit voter with the longest log', async (t) => {
  const target = (prepare: (server: SingleServer) => SingleServer) => {
    const server = prepare(leader().propose()).transfer();
    return [1, 3].flatMap((peer) => named(server.ack(peer)));
  };
  t.same(
    target((server) => server),
    [1],
  );
  t.same(
    target((server) => server.ack(1)),
    [1],
  );
  t.same(
    target((server) => server.ack(3)),
    [3],
  );
  t.same(
    target((server) => server.ack(1, {}, true)),
    [3],
    'not a witness',
  );
  t.same(
    target((server) => server.ack(1, { lacksSpace: true })),
    [3],
  );
  t.same(
    target((server) => server.ack(3, { lacksSpace: true })),
    [1],
  );
  t.same(
    target((server) => server.ack(1).wait(999).ack(3, { lastIndex: 3 })),
    [1],
  );
  t.same(
    target((server) => server.ack(1).wait(1000).ack(3, { lastIndex: 3 })),
    [3],
    'not silent',
  );
});

t.test(
  'TimeoutNow follows a response of the target, and is repeated with heartbeats',
  async (t) => {
    const server = leader().transfer(3);
    t.same([server.recipients, named(server)], [[1, 3], []]);
    t.same(named(server.ack(1)), []);
    t.same(server.ack(3).sent[0]?.message, {
      kind: 'timeoutNow',
      term: 3,
      lastIndex: 3,
      lastTerm: 3,
    });
    t.same(named(server.tick()), [], 'the target has not responded again');
    t.same(named(server.ack(3)), []);
    t.same(named(server.tick()), [3]);
    t.same(named(server.propose().ack(3)), [3], 'at once if the log has grown');
  },
);

t.test('TimeoutNow waits until the target has every entry, and all are committed', async (t) => {
  t.same(named(leader().propose().ack(1).transfer(3).ack(3, { lastIndex: 3 })), []);
  const server = leader({ roles: fiveVoters }).propose().transfer(3);
  t.same(named(server.ack(3)), []);
  t.same(named(server.ack(1)), [3]);
});

t.test('a transfer fails after an election timeout', async (t) => {
  const server = leader().transfer(3);
  t.same(server.wait(999).ack(1).outcomes, ['pending']);
  t.same([server.tick(1).outcomes, server.status.lastIndex], [['transferFailed'], 3]);
  t.ok(hasLease(server.ack(1)));
});

t.test('a late TimeoutNow extends the transfer, but is not repeated', async (t) => {
  const server = leader().transfer(3).wait(900);
  t.same(named(server.ack(3)), [3]);
  t.same(named(server.ack(3).tick(100)), []);
  t.same(server.tick(399).outcomes, ['pending']);
  t.same(server.tick(1).outcomes, ['transferFailed']);
  t.same(
    leader().transfer(3).ack(3).tick(999).outcomes,
    ['pending'],
    'an early one does not shorten it',
  );
});

t.test('a leader has no lease while its TimeoutNow may still be obeyed', async (t) => {
  const server = leader();
  t.same([hasLease(server), hasLease(server.transfer(3))], [true, false]);
  server.ack(3).wait(999).ack(1).tick(1);
  t.same([server.outcomes, server.status.lastIndex], [['transferFailed'], 4]);
  t.notOk(hasLease(server.ack(1)));
  t.notOk(hasLease(server.ack(3, { lastIndex: 3 })));
  t.ok(hasLease(server.ack(3)));
});

t.test(
  'a leader that has removed the target of a failed transfer still serves reads',
  async (t) => {
    const server = new SingleServer({ roles: { 1: 'voter', 2: 'voter' } }).lead(1);
    server.transfer(1).ack(1).wait(999).ack(1, { lastIndex: 3 }).tick(501);
    server.change({ kind: 'remove', id: id(1), force: true }).tick(1000);
    t.same(server.read().outcomes, ['transferFailed', 5, 5]);
  },
);

t.test('a witness hands over as soon as a responsive voter has caught up', async (t) => {
  const server = new SingleServer({ isWitness: true }).lead();
  t.notOk(isTransferring(server.ack(1, {}, true)));
  t.same(named(server.ack(3)), []);
  t.same(named(server.ack(3)), [3]);
  t.ok(isTransferring(server.wait(999).ack(1, {}, true)));
  t.notOk(isTransferring(server.tick(1)));
  t.same(server.outcomes, [], 'nobody has asked for it');
  t.ok(isTransferring(server.ack(3)), 'it tries again');
});

t.test('a witness keeps the leadership if no voter can take it', async (t) => {
  const witness = () => new SingleServer({ isWitness: true }).lead().ack(1, {}, true);
  t.notOk(isTransferring(witness().ack(3, {}, true)));
  const changing = witness().change({ kind: 'add', id: id(4), address: 's4' });
  t.same(
    [isTransferring(changing.ack(3)), changing.outcomes],
    [false, [4]],
    'a change comes first',
  );
  const silent = witness().ack(3).wait(999).ack(1, {}, true).tick(1);
  t.notOk(isTransferring(silent.tick(0)));
});

t.test(
  'a leader that leaves names a voter that has its whole log and serves clients',
  async (t) => {
    const leaving = () =>
      leader({ roles: fiveVoters }).change({ kind: 'remove', id: id(2), force: true });
    const server = leaving().ack(3, {}, true).ack(4).ack(5);
    t.same([server.state, named(server)], ['follower', [4]]);
    t.same(server.sent.at(-1)?.message, { kind: 'timeoutNow', term: 3, lastIndex: 4, lastTerm: 3 });
    const alone = leaving().ack(3, {}, true).ack(4, {}, true).ack(5, {}, true);
    t.same([alone.state, named(alone)], ['follower', []]);
  },
);

t.test('a voter takes over although the usual heartbeats are nearly too rare for it', async (t) => {
  const cluster = new ScriptedCluster();
  cluster.runLines('add-nodes 3 electionTimeoutMs=1000 heartbeatMs=600', 'campaign 1', 'stabilize');
  // The last heartbeat has just arrived, after a gap that makes its followers distrust it.
  cluster.runLines('live 3010');
  t.match(cluster.runLines('transfer 1 to=2', 'live 1000'), /\b2 now leader/);
});
