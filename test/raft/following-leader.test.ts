import t from 'tap';
import { readersRememberedMs } from '../../src/raft/following.ts';
import { stallsPerTimeout } from '../../src/raft/timing.ts';
import { TestSnapshotData } from './cluster.ts';
import { change, command, commands, metaAt } from './marked-entries.ts';
import { peer, SingleServer, withCommands } from './single-server.ts';

const serverWith = (setup = {}) => new SingleServer(withCommands(setup));
const quick = { electionTimeoutMs: 200, promiseMs: 100, heartbeatMs: 20 };
const wanted = { wantsStanding: true };

/** Returns a server that has just heard from server 2, the leader of term 3. */
function following(given = {}, fields = {}): SingleServer {
  const server = serverWith(given);
  server.append(4, 2, fields);
  return server;
}

t.test("the response to an older term's leader vouches for no entry and no round", (t) => {
  const server = serverWith();
  t.equal(server.append(3, 1, { term: 1 }).summary, 'reject 3 hint 4');
  t.has(server.sent[0].message, { term: 2, round: 0, hasReaders: false });
  t.equal(server.append(0, 0, { term: 1, entries: commands(1, 1) }).summary, 'accept 0');
  t.equal(server.install(9, 1, { term: 1 }).summary, 'discard; reject 9 hint 4');
  t.equal(server.raft.transition.leader, undefined);
  t.end();
});

t.test('a follower appends what is new, and truncates only at a conflict', (t) => {
  const heavy = command(4, 3, { weight: 100 });
  for (const [prev, entries, said, unappliedBytes] of [
    [[4, 2], commands(5, 3, 3), 'append 5,6; accept 6', 32],
    [[2, 1], commands(3, 2), 'accept 3', 16],
    [[2, 1], commands(3, 2, 2, 3), 'append 5; accept 5', 24],
    [[2, 1], commands(3, 3), 'truncate 3; append 3; accept 3', 8],
    [[3, 2], [heavy], 'truncate 4; append 4; accept 4', 108],
    [[4, 1], commands(5, 3), 'reject 4 hint 2', 16],
    [[6, 3], commands(7, 3), 'reject 6 hint 4', 16],
  ]) {
    const server = following({}, { leaderCommit: 2 });
    t.equal(server.append(...prev, { entries }).summary, said);
    t.same(
      [server.sent[0].message.round, server.raft.status().uncommittedBytes],
      [7, unappliedBytes],
    );
  }
  t.end();
});

t.test('a follower skips entries that its snapshot covers, even with a full disk', (t) => {
  for (const lacking of [false, true]) {
    const server = serverWith({ snapshot: metaAt(6, 2), entries: [] });
    server.step({ type: 'space', lacking });
    t.equal(server.append(2, 1).summary, 'accept 6');
    t.equal(server.append(6, 0).summary, 'accept 6');
    const fields = { entries: [...commands(5, 2), command(6, 0), command(7, 3)], leaderCommit: 6 };
    t.equal(server.append(4, 2, fields).summary, 'append 7; accept 7');
  }
  t.end();
});

t.test('a follower neither acknowledges nor applies entries before they are durable', (t) => {
  const server = following();
  server.isDiskStuck = true;
  const fields = { entries: commands(5, 3), leaderCommit: 9 };
  t.equal(server.append(4, 2, fields).summary, 'append 5; apply 1,2,3,4; accept 5');
  t.equal(server.append(4, 2, fields).summary, 'accept 4');
  t.equal(server.install(5, 3).summary, 'discard; accept 4');
  t.equal(server.step({ type: 'persisted', write: 2 }).summary, 'apply 5');
  t.end();
});

t.test('a follower with a full disk takes only entries that the cluster may need', (t) => {
  const barrier = { ...command(5, 3), type: 'barrier' };
  for (const [entries, leaderCommit, round, accepted] of [
    [commands(4, 2, 3, 3), 4, 7, 6],
    [commands(4, 2, 3, 3), 5, 7, 4],
    [commands(4, 2, 3, 3), 0, 0, 4],
    [[command(4, 2), barrier, change(6, 3), command(7, 3)], 9, 7, 6],
  ]) {
    const server = following();
    server.step({ type: 'space', lacking: true });
    server.append(3, 2, { entries, leaderCommit, round });
    t.has(server.sent[0].message, { lastIndex: accepted, lacksSpace: true });
    t.equal(server.raft.status().lastIndex, accepted);
  }
  t.end();
});

t.test('a message that no correct leader sends is ignored, along with its term', (t) => {
  const undecodable = { ...command(5, 3, { extension: 255 }), type: 'change' };
  for (const entries of [[command(6, 3)], [command(5, 3), command(5, 3)], [command(5, 4)]]) {
    t.equal(serverWith().append(4, 2, { entries }).summary, 'ignore');
  }
  const server = serverWith();
  t.equal(server.append(4, 2, { entries: [undecodable] }).summary, 'ignore');
  t.equal(server.install(9, 4).summary, 'ignore; discard');
  t.same([server.raft.term, server.raft.status().lastIndex], [2, 4]);
  t.end();
});

t.test('a second leader of a term is ignored while the first one is alive', (t) => {
  const from = peer(3);
  for (const server of [following(), serverWith().lead()]) {
    const { leader } = server.raft.transition;
    server.tick(999);
    t.equal(server.append(4, 2, { from }).summary, 'ignore');
    t.equal(server.install(9, 3, { from }).summary, 'ignore; discard');
    t.same(server.raft.transition.leader, leader);
    t.equal(server.append(4, 2, { from, term: 4 }).summary, 'accept 4');
    t.has(server.raft.transition, { state: 'follower', term: 4, leader: from });
  }
  t.end();
});

t.test('after the first leader of a term, a second one is followed only by a clean log', (t) => {
  for (const [entries, said, leader] of [
    [[], 'accept 4', peer(3)],
    [commands(5, 3), 'withdraw', undefined],
  ]) {
    for (const campaigns of [false, true]) {
      const server = following({}, { entries });
      server.now += 1000;
      if (campaigns) server.tick(1000);
      t.equal(server.append(4, 2, { from: peer(3) }).summary, said);
      t.has(server.raft.transition, { state: 'follower' });
      t.same(server.raft.transition.leader, leader);
    }
  }
  t.end();
});

t.test('a server withdraws from a leader that contradicts a committed entry', (t) => {
  for (const [contradict, said] of [
    [(server) => server.append(3, 3).summary, 'withdraw'],
    [(server) => server.append(2, 1, { entries: commands(3, 1) }).summary, 'withdraw'],
    [(server) => server.install(3, 3).summary, 'withdraw; discard'],
  ]) {
    const server = serverWith({ committedBefore: { index: 3, term: 2 }, inquiryMs: 50 });
    t.equal(contradict(server), said);
    t.has(server.raft.transition, { term: 3, contradiction: { leader: 's2', term: 3 } });
    t.match(server.raft.transition.contradiction.why, /entry 3 /);
    t.same([server.raft.nextDeadline, server.raft.status().lastIndex], [Infinity, 4]);
  }
  t.end();
});

t.test("a later snapshot's change of members can contradict a committed entry", (t) => {
  const meta = metaAt(9, 3);
  const moved = {
    servers: meta.configuration.servers.map((one) => ({ ...one, address: `m${one.id}` })),
  };
  for (const [configurationIndex, configuration, said] of [
    [1, moved, /^install/],
    [2, moved, /^withdraw/],
    [3, moved, /^withdraw/],
    [3, meta.configuration, /^install/],
    [4, moved, /^install/],
  ]) {
    const server = serverWith({ committedBefore: { index: 3, term: 2 } });
    const data = new TestSnapshotData({ index: 9, commands: 0 });
    const snapshot = { meta: { ...meta, configuration, configurationIndex }, data };
    t.match(server.install(9, 3, { snapshot }).summary, said);
  }
  t.end();
});

t.test('the commit index from before a restart counts if it is later and in the log', (t) => {
  for (const [index, term, prev, said] of [
    [3, 2, 4, 'reject 4 hint 3'],
    [4, 1, 4, 'reject 4 hint 3'],
    [4, 2, 4, 'withdraw'],
    [2, 1, 3, 'withdraw'],
  ]) {
    const server = following({ committedBefore: { index, term } }, { leaderCommit: 3 });
    t.equal(server.append(prev, 3).summary, said);
  }
  t.end();
});

t.test('a compacted entry cannot have a later term than the snapshot, unless that is 1', (t) => {
  for (const [snapshotTerm, prevTerm, said] of [
    [2, 2, 'accept 6'],
    [2, 3, 'withdraw'],
    [1, 3, 'accept 6'],
  ]) {
    const server = serverWith({ snapshot: metaAt(6, snapshotTerm), entries: [] });
    t.equal(server.append(4, prevTerm).summary, said);
  }
  t.end();
});

t.test('a snapshot replaces the log only if the log lacks its last entry', (t) => {
  for (const [index, term, said, lastIndex] of [
    [9, 3, 'install 9; accept 9', 9],
    [3, 3, 'install 3; accept 3', 3],
    [4, 2, 'discard; apply 3,4; accept 4', 4],
    [2, 0, 'discard; accept 2', 4],
    [1, 1, 'discard; accept 1', 4],
  ]) {
    const server = following({}, { leaderCommit: 2 });
    t.equal(server.install(index, term).summary, said);
    const commitIndex = Math.max(index, 2);
    t.has(server.raft.status(), { lastIndex, commitIndex, appliedIndex: commitIndex });
  }
  t.end();
});

t.test('a snapshot makes its sender the leader', (t) => {
  const server = serverWith();
  server.install(9, 3);
  t.has(server.raft.transition, { term: 3, leader: peer(2) });
  t.equal(server.raft.status().uncommittedBytes, 0);
  t.equal(server.sent[0].message.standing, undefined);
  t.end();
});

t.test('a server that awaits admission takes a snapshot only from a leader it knows', (t) => {
  const server = serverWith({ awaitsAdmission: true });
  t.equal(server.install(9, 3).summary, 'discard');
  server.append(8, 3, wanted);
  const { admissionNonce } = server.sent[0].message.standing;
  t.ok(admissionNonce > 0);
  t.equal(server.install(9, 3, { term: 4 }).summary, 'discard');
  t.equal(server.install(9, 3).summary, 'install 9; accept 9');
  t.has(server.sent[0].message.standing, { admissionNonce });
  server.append(20, 3, { term: 4 });
  t.equal(server.install(12, 3, { term: 4 }).summary, 'install 12; accept 12');
  t.equal(server.sent[0].message.standing, undefined, 'an older leader cannot decode it');
  t.end();
});

t.test('a follower tells a leader that asks how long it withholds its vote', (t) => {
  for (const [options, fields, promiseMs] of [
    [{ promiseMs: 400.5, maxPromiseMs: 5000 }, { hasShortLease: true }, 400],
    [{ promiseMs: 400, maxPromiseMs: 5000 }, {}, 1000],
    [{ promiseMs: 400 }, {}, 400],
    [{ quick }, { timeoutStep: 1 }, 100],
  ]) {
    const server = following(options, { ...wanted, ...fields });
    t.strictSame(server.sent[0].message.standing, { promiseMs, admissionNonce: 0 });
  }
  t.equal(following().sent[0].message.standing, undefined);
  const leader = serverWith().lead();
  leader.append(1, 1, { ...wanted, term: 2 });
  t.equal(leader.sent[0].message.standing.promiseMs, 0);
  t.end();
});

t.test("a leader's message restarts the election timer, and ends doubts about it", (t) => {
  const server = following({ inquiryMs: 50 });
  const timeoutMs = server.raft.nextDeadline;
  t.ok(timeoutMs >= 1000);
  server.step({ type: 'disconnected', peer: 2n });
  server.now = 500;
  server.append(4, 2);
  t.same([server.raft.nextDeadline, server.raft.transition.leader], [500 + timeoutMs, peer(2)]);
  t.end();
});

t.test('a follower learns the address of a leader that is not in its configuration', (t) => {
  const server = serverWith();
  for (const from of [peer(8), { id: 8n, address: 'moved' }, { id: 9n, address: 'moved' }]) {
    server.now += 1000;
    server.append(4, 2, { from });
    t.same(server.raft.transition.leader, from);
  }
  t.end();
});

t.test('after each message from the leader, a paused follower postpones its election', (t) => {
  const server = serverWith({ quick });
  for (const _pause of [1, 2]) {
    server.append(4, 2, { timeoutStep: 1 });
    server.tick(5000);
    t.equal(server.raft.transition.state, 'follower');
  }
  t.end();
});

t.test('after a message from a leader, a candidate gives way to a rival again', (t) => {
  const server = serverWith();
  const rival = { candidate: 3n, lastIndex: 9, lastTerm: 3, preVote: true, term: 4 };
  for (const _election of [1, 2]) {
    server.append(4, 2);
    server.tick(2000);
    server.receive(3, 'requestVote term=3', rival);
    t.equal(server.raft.transition.state, 'follower');
  }
  t.end();
});

t.test('only a slow message from a trusted leader delays the election', (t) => {
  for (const [from, before, isDelayed] of [
    [2n, undefined, true],
    [3n, undefined, false],
    [2n, { type: 'disconnected', peer: 2n }, false],
  ]) {
    const server = serverWith({ quick });
    server.now = 2000;
    server.append(4, 2, { timeoutStep: 1 });
    const stretch = (server.raft.nextDeadline - 2000) / 200;
    if (before) server.step(before);
    const deadline = server.raft.nextDeadline;
    server.now += 150;
    server.step({ type: 'messageArriving', peer: from });
    t.equal(
      Math.round(server.raft.nextDeadline),
      Math.round(isDelayed ? 2000 + 150 * stallsPerTimeout * stretch : deadline),
    );
  }
  for (const server of [serverWith(), serverWith().lead()]) {
    t.equal(server.step({ type: 'messageArriving', peer: 2n }).summary, '');
  }
  t.end();
});

t.test('an arriving message does not cut a postponement short', (t) => {
  const server = following({ quick }, { timeoutStep: 1 });
  server.tick(5000);
  server.step({ type: 'messageArriving', peer: 2n });
  t.equal(server.raft.nextDeadline, 5040);
  t.end();
});

t.test('an arriving snapshot counts as a heartbeat, unless its sender cannot lead', (t) => {
  const leading = () => serverWith().lead();
  for (const [server, term, leader] of [
    [serverWith(), 1, undefined],
    [serverWith(), 2, 2n],
    [leading(), 3, 1n],
    [leading(), 4, 2n],
  ]) {
    server.step({ type: 'snapshotArriving', from: peer(2), term });
    t.equal(server.raft.transition.leader?.id, leader);
  }
  t.end();
});

t.test('an entry that a read reports as committed is applied once the log has it', (t) => {
  const server = following();
  const hear = (index, term) =>
    server.step({ type: 'committed', ticket: 1, entry: { index, term } }).summary;
  t.equal(hear(2, 1), 'apply 1,2');
  t.same(server.effects.settle, [{ ticket: 1, outcome: 'done', index: 2 }]);
  t.equal(hear(4, 3), '');
  t.equal(hear(3, 2), '');
  t.equal(
    server.append(3, 2, { entries: commands(4, 3) }).summary,
    'truncate 4; append 4; apply 3; accept 4; apply 4',
  );
  hear(5, 3);
  server.append(4, 3, { entries: commands(5, 3, 3), leaderCommit: 6 });
  t.equal(server.raft.status().commitIndex, 6);
  t.end();
});

t.test('for a while after a read, a follower asks a recent leader not to batch', (t) => {
  const server = following();
  server.step({ type: 'committed', ticket: 1, entry: { index: 1, term: 1 } });
  for (const [now, hasShortLease, hasReaders] of [
    [0, false, false],
    [readersRememberedMs - 1, true, true],
    [readersRememberedMs, true, false],
  ]) {
    server.now = now;
    server.append(4, 2, { hasShortLease });
    t.equal(server.sent[0].message.hasReaders, hasReaders);
  }
  t.end();
});
