import t from 'tap';
import { index, term } from './cluster.ts';
import { SingleServer } from './single-server.ts';

const nonce = 2 ** 30;
const unadmitted = () => new SingleServer({ awaitsAdmission: true });
const isWaiting = (server: SingleServer) => server.raft.transition.awaitsAdmission === true;
const asking = (admissionNonce: number) => ({ standing: { promiseMs: 400, admissionNonce } });
/** Returns the nonces that the latest event has echoed. */
const echoes = ({ sent }: SingleServer) =>
  sent.flatMap(({ message }) => (message.kind === 'appendEntries' && message.admits) || []);

t.test('a server that has lost state votes only after a leader has echoed its nonce', async (t) => {
  const server = unadmitted().hear({ admits: nonce - 1, leaderCommit: 2 });
  t.has(server.sent[0]?.message, { standing: { admissionNonce: nonce } });
  t.notOk(server.wait(1000).grants());
  t.notOk(server.grants({ preVote: false, disruptLeader: true }));
  server.isDiskStuck = true;
  t.same(server.hear({ admits: nonce }).sent, [], 'the admission is written first');
  t.ok(server.step({ type: 'persisted', write: 2 }).wait(1000).grants());
});

t.test('under an older leader, a server votes once it has what was first expected', async (t) => {
  const older = { wantsStanding: undefined };
  const entry = { index: index(3), term: term(2), type: 'barrier', data: Buffer.alloc(8) } as const;
  for (const first of [{ prevIndex: 3 }, { leaderCommit: 3 }]) {
    const server = unadmitted().hear({ ...older, ...first });
    t.ok(isWaiting(server.hear(older)));
    t.notOk(isWaiting(server.hear({ ...older, leaderCommit: 9, entries: [entry] })));
  }
  const server = unadmitted();
  server.isDiskStuck = true;
  server.hear({ ...older, leaderCommit: 3, entries: [entry] }).timeoutNow({ term: 3 });
  t.ok(isWaiting(server.step({ type: 'persisted', write: 2 })), 'that leader is deposed');
  t.notOk(isWaiting(server.hear(older)), 'its successor expects no more');
  const empty = new SingleServer({ awaitsAdmission: true, entries: [], vote: { term: 0 } });
  t.ok(isWaiting(empty.hear({ ...older, term: 2, prevIndex: 0, prevTerm: 0 })));
});

t.test('a leader admits a server that has a barrier which the others have committed', async (t) => {
  const server = new SingleServer().lead(1, 3).ack(3, asking(7));
  t.same(echoes(server.ack(3, asking(7))), []);
  t.same([server.status.lastIndex, server.status.commitIndex], [4, 3]);
  t.same(echoes(server.ack(1)), [7]);
  t.same(echoes(server.tick()), [], 'once for each response');
  t.same(echoes(server.ack(3, asking(7))), [7]);
  t.same([echoes(server.ack(3)), server.status.lastIndex], [[], 4]);
  t.equal(server.ack(3, asking(8)).status.lastIndex, 5, 'it has lost its state again');
  t.same(echoes(server.ack(1)), [], 'it lacks the new barrier');
});

t.test('a server that awaits admission gives the leader no quorum, lease or read', async (t) => {
  const server = new SingleServer().lead(1, 3).tick(500).ack(3, asking(7)).read();
  t.same(server.ack(3, asking(7)).outcomes, ['pending']);
  t.ok(server.raft.leaderLeaseUntil < server.now);
  t.equal(server.tick(499).state, 'leader');
  t.equal(server.tick().state, 'follower');
});
