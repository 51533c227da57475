import assert from 'node:assert/strict';
import t from 'tap';
import { stalledShare } from '../../src/raft/batching.ts';
import { change, command, commands, metaAt } from './marked-entries.ts';
import { peer, SingleServer, withCommands } from './single-server.ts';

const serverWith = (setup = {}) => new SingleServer(withCommands(setup));
const withStandby = { 1: 'voter', 2: 'standby' };
const twoVoters = { 1: 'voter', 2: 'voter' };
const small = command(0, 0);
/** The response of C dqlite, which echoes no round. */
const plain = { round: 0 };
const asking = { standing: { promiseMs: 0, admissionNonce: 77 } };

/** Returns a leader that commits alone, and has sent its barrier, entry 5, to server 2. */
const leading = (given = {}) => serverWith({ roles: withStandby, ...given }).lead();

function pipelined(given = {}): SingleServer {
  const leader = leading(given);
  leader.accept(5);
  return leader;
}

t.test('a leader commits when an entry of its term is durable on a majority', (t) => {
  const leader = leading({ roles: twoVoters });
  t.equal(leader.accept(4).summary, '');
  t.equal(leader.accept(5).summary, 'apply 1,2,3,4,5');
  leader.isDiskStuck = true;
  leader.propose(command(0, 0, { weight: 100 }));
  t.same([leader.accept(6).summary, leader.raft.status().uncommittedBytes], ['', 100]);
  t.equal(leader.step({ type: 'persisted', write: 3 }).summary, 'apply 6');
  t.same([leader.effects.apply[0].ticket, leader.raft.status().uncommittedBytes], [0, 0]);
  t.end();
});

t.test('a leader applies what its followers have stored, before its own write ends', (t) => {
  const leader = serverWith().lead();
  leader.isDiskStuck = true;
  leader.propose(small);
  leader.accept(6);
  t.equal(leader.accept(6, { from: peer(3) }).summary, 'apply 6');
  t.end();
});

t.test("only a member's response in the leader's own term counts", (t) => {
  const leader = leading({ roles: twoVoters });
  t.equal(leader.accept(5, { term: 2 }).summary, '');
  t.equal(leader.accept(5, { from: peer(9) }).summary, '');
  t.equal(leader.accept(5, { term: 4 }).summary, '');
  t.has(leader.raft.status(), { state: 'follower', term: 4, commitIndex: 0 });
  t.equal(leader.accept(5, { term: 4 }).summary, '');
  t.end();
});

t.test('a rejection acknowledges nothing, however stale it is', (t) => {
  for (const rejected of [1, 4, 5, 6]) {
    const leader = pipelined({ roles: twoVoters });
    leader.propose(small);
    leader.reject(rejected, 6);
    t.same([leader.follower.match, leader.raft.status().commitIndex], [5, 5]);
  }
  t.end();
});

t.test("a message commits nothing beyond its entries, and states the leader's abilities", (t) => {
  const leader = leading({ maxMessageEntries: 1 });
  t.equal(leader.reject(4, 1).summary, '2 <- 1/1 [2]');
  t.has(leader.sent[0].message, {
    term: 3,
    leaderCommit: 2,
    hasShortLease: true,
    wantsStanding: true,
  });
  t.end();
});

t.test('messages share a round for a thousandth of the election timeout', (t) => {
  const leader = pipelined();
  const rounds = [0.5, 0.5, 0.5].map((ms) => {
    leader.now += ms;
    leader.propose(small);
    return leader.sent[0].message.round;
  });
  t.same(rounds, [1, 2, 2]);
  t.end();
});

t.test('the pipeline is limited by the size of a message and of the window', (t) => {
  for (const [limits, sent] of [
    [{ maxMessageEntries: 2 }, '2 <- 5/3 [6,7]; 2 <- 7/3 [8]'],
    [{ maxMessageBytes: 16 }, '2 <- 5/3 [6,7]; 2 <- 7/3 [8]'],
    [{ maxInflightBytes: 16 }, '2 <- 5/3 [6,7]'],
    [{ maxMessageEntries: 1, maxInflightMessages: 2 }, '2 <- 5/3 [6]; 2 <- 6/3 [7]'],
  ]) {
    t.equal(
      pipelined(limits).propose(small, small, small).summary,
      `append 6,7,8; ${sent}; apply 6,7,8`,
    );
  }
  t.end();
});

t.test('entries that are sent when a heartbeat is due replace it', (t) => {
  const leader = pipelined();
  t.equal(leader.tick(100).summary, '2 <- 5/3 []');
  leader.now += 100;
  t.equal(leader.propose(small).summary, 'append 6; 2 <- 5/3 [6]; apply 6');
  t.end();
});

t.test('a heartbeat repeats the probe, without entries once the follower is silent', (t) => {
  const leader = leading();
  t.equal(leader.reject(4, 2).summary, '2 <- 2/1 [3,4,5]');
  t.equal(leader.propose(small).summary, 'append 6; apply 6');
  t.equal(leader.tick(1000).summary, '2 <- 2/1 [3,4,5]');
  t.equal(leader.tick(100).summary, '2 <- 2/1 []');
  t.equal(leader.accept(2).summary, '2 <- 2/1 [3,4,5,6]');
  t.end();
});

t.test('a leader backs up by the hint, or else in doubling strides', (t) => {
  const entries = [change(1, 1, withStandby), ...commands(2, ...Array(19).fill(2))];
  const leader = leading({ entries });
  const prevAfter = (rejected, hint) =>
    leader.reject(rejected, hint).summary && leader.sent[0].message.prevIndex;
  t.same(
    [prevAfter(20, 19), prevAfter(19, 18), prevAfter(19, 3), prevAfter(17, 30), prevAfter(13, 11)],
    [19, 17, '', 13, 11],
  );
  t.equal(prevAfter(11, 10), 0);
  t.end();
});

t.test('a rejection in the pipeline makes the leader resend from the match', (t) => {
  const leader = pipelined();
  leader.propose(small);
  leader.propose(small);
  t.equal(leader.reject(6, 5).summary, '2 <- 5/3 [6,7]');
  t.equal(leader.follower.state, 'probe');
  t.end();
});

t.test('a follower has lost entries if it rejects acknowledged ones twice in a row', (t) => {
  const leader = pipelined();
  t.equal(leader.reject(5, 2).summary, '');
  leader.accept(5);
  t.equal(leader.reject(5, 2).summary, '');
  t.has(leader.follower, { state: 'pipeline', match: 5, lostEntries: false });
  t.equal(leader.reject(5, 2).summary, '2 <- 2/1 [3,4,5]');
  t.has(leader.follower, { state: 'probe', match: 0, lostEntries: true });
  t.end();
});

t.test('the commit index does not fall when a follower loses entries', (t) => {
  const leader = pipelined({ roles: twoVoters });
  leader.propose(small);
  leader.accept(6);
  leader.reject(6, 5);
  leader.reject(6, 5);
  leader.accept(5);
  t.same([leader.follower.match, leader.raft.status().commitIndex], [5, 6]);
  t.end();
});

t.test('a follower cannot acknowledge more than the leader has', (t) => {
  const leader = leading();
  leader.accept(9);
  t.has(leader.follower, { state: 'pipeline', match: 5, next: 6 });
  t.end();
});

t.test("C dqlite's last index is trusted only once it has an entry of the term", (t) => {
  const leader = leading({ maxMessageEntries: 2 });
  leader.propose(small, small, small);
  t.equal(leader.reject(4, 1, plain).summary, '2 <- 1/1 [2,3]');
  t.equal(leader.accept(2, plain).summary, '');
  t.equal(leader.accept(8, plain).summary, '2 <- 3/2 [4,5]');
  t.equal(leader.accept(8, plain).summary, '2 <- 5/3 [6,7]; 2 <- 7/3 [8]');
  t.equal(leader.follower.match, 5);
  leader.accept(7, plain);
  t.equal(leader.follower.match, 7);
  t.end();
});

t.test('C dqlite gets extra heartbeats for lost responses, while it is alive', (t) => {
  const leader = leading();
  leader.tick(100);
  leader.accept(5, plain);
  const beats = [100, 100, 700, 100].map((ms) => leader.tick(ms).sent.length);
  t.same(beats, [1, 2, 2, 1]);
  t.end();
});

t.test('a follower with a full disk is offered one entry per heartbeat', (t) => {
  const leader = pipelined({ roles: twoVoters });
  leader.propose(small, small);
  t.equal(leader.accept(5, { lacksSpace: true }).summary, '');
  t.equal(leader.raft.transition.refusesWrites, true);
  t.equal(leader.tick(100).summary, '2 <- 5/3 [6]');
  t.equal(leader.accept(6).summary, 'apply 6; 2 <- 6/3 [7]');
  t.end();
});

t.test('a silent follower is not mistaken for one with a full disk', (t) => {
  const leader = leading({ roles: twoVoters });
  leader.now += 50;
  leader.accept(5);
  leader.tick(950);
  leader.tick(60);
  t.same(
    [leader.raft.transition.state, leader.raft.transition.refusesWrites],
    ['leader', undefined],
  );
  t.end();
});

t.test('a leader learns from a response whether its sender is a witness', (t) => {
  const leader = pipelined();
  t.equal(leader.follower.isWitness, false);
  leader.accept(5, { from: { ...peer(2), isWitness: true } });
  t.equal(leader.follower.isWitness, true);
  t.end();
});

t.test('a spare gets messages only during its own promotion', (t) => {
  const leader = leading({ roles: { 1: 'voter', 2: 'spare', 3: 'spare' } });
  t.equal(leader.tick(100).summary, '');
  const promotion = { kind: 'assign', id: 3n, role: 'voter' };
  t.equal(leader.step({ type: 'change', ticket: 1, change: promotion }).summary, '3 <- 4/2 [5]');
  t.end();
});

t.test('a removed server still gets the entry that removes it', (t) => {
  const removal = { type: 'change', ticket: 1, change: { kind: 'remove', id: 2n } };
  t.equal(pipelined().step(removal).summary, 'append 6; 2 <- 5/3 [6]; apply 6');
  t.end();
});

t.test('a leader echoes a nonce once per response, when the follower has the barrier', (t) => {
  const leader = pipelined();
  t.equal(leader.accept(5, asking).summary, 'append 6; 2 <- 5/3 [6]; apply 6');
  t.equal(leader.sent[0].message.admits, undefined);
  t.equal(leader.accept(6, asking).summary, '2 <- 6/3 []');
  t.equal(leader.sent[0].message.admits, 77);
  leader.tick(100);
  t.equal(leader.sent[0].message.admits, undefined);
  t.end();
});

t.test('a leader echoes a nonce as soon as the barrier commits', (t) => {
  const leader = pipelined();
  leader.isDiskStuck = true;
  for (const at of [5, 6]) leader.accept(at, asking);
  leader.tick(100);
  t.equal(leader.sent[0].message.admits, undefined);
  leader.step({ type: 'persisted', write: 3 });
  t.equal(leader.sent[0].message.admits, 77);
  t.end();
});

t.test('only the response of the target lets a transfer go ahead', (t) => {
  const leader = serverWith().lead();
  leader.accept(5);
  leader.step({ type: 'transfer', ticket: 1, to: 2n });
  const kinds = [3, 2].map((n) => {
    leader.accept(5, { from: peer(n) });
    return leader.sent.map(({ message }) => message.kind);
  });
  t.same(kinds, [[], ['timeoutNow']]);
  t.end();
});

t.test("a follower's promise gives the leader a lease", (t) => {
  const leader = leading({ roles: twoVoters });
  leader.accept(5, { standing: { promiseMs: 1000, admissionNonce: 0 } });
  t.equal(leader.raft.leaderLeaseUntil, 2900);
  t.end();
});

t.test('a follower that commits do not need gets batches, unless it has readers', (t) => {
  for (const [hasReaders, sent] of [
    [false, ''],
    [true, '2 <- 5/3 [6]; '],
  ]) {
    const leader = leading({ batchIntervalMs: 50 });
    leader.accept(5, { hasReaders });
    leader.accept(5, { hasReaders: !hasReaders });
    t.equal(leader.propose(small).summary, `append 6; ${sent}apply 6`);
  }
  t.end();
});

t.test('a batch waits for its interval, or for a heartbeat', (t) => {
  const leader = pipelined({ batchIntervalMs: 60, maxMessageEntries: 1, maxInflightMessages: 1 });
  leader.now += 20;
  leader.propose(small);
  t.equal(leader.raft.nextDeadline, 2060);
  leader.now += 20;
  leader.propose(small);
  t.equal(leader.tick(20).summary, '2 <- 5/3 [6]');
  t.equal(leader.raft.nextDeadline, 2100);
  t.equal(leader.accept(6).summary, '2 <- 6/3 [7]', 'the rest of the batch does not wait again');
  leader.accept(7);
  leader.propose(small);
  t.equal(leader.tick(40).summary, '2 <- 7/3 [8]');
  t.end();
});

t.test('events that commit nothing do not delay the batch for a stalled commit', (t) => {
  const leader = serverWith({ batchIntervalMs: 50 }).lead();
  for (const from of [peer(2), peer(3)]) leader.accept(5, { from });
  leader.now += 20;
  t.equal(leader.propose(small).summary, 'append 6; 2 <- 5/3 [6]');
  t.same(
    [leader.tick(50 * stalledShare - 1).summary, leader.tick(1).summary],
    ['', '3 <- 5/3 [6]'],
  );
  t.end();
});

/** Returns a leader that has evicted its log, and has started to read entry 3 for server 2. */
function reading(given = {}): SingleServer {
  const leader = leading({ logMemoryBytes: 0, maxMessageEntries: 1, ...given });
  assert.equal(leader.reject(4, 2).summary, 'read 3 for 2');
  return leader;
}

const read = (leader, from, entries) =>
  leader.step({ type: 'entriesRead', to: 2n, from, entries }).summary;

t.test('evicted entries are read once, and sent as far as the read reaches', (t) => {
  const leader = reading();
  t.equal(leader.tick(2000).summary, '2 <- 2/1 []');
  t.equal(read(leader, 2, commands(2, 1, 2)), '');
  t.equal(read(leader, 3, commands(3, 2, 2)), '2 <- 2/1 [3]');
  t.equal(read(leader, 3, []), '');
  t.equal(leader.accept(3).summary, 'read 5 for 2; 2 <- 3/2 [4]');
  t.end();
});

t.test('entries before those that were read need another read', (t) => {
  const leader = reading();
  read(leader, 3, commands(3, 2, 2));
  t.equal(leader.reject(2, 1).summary, 'read 1 for 2');
  t.end();
});

t.test('a read that nobody waits for is dropped', (t) => {
  const leader = pipelined();
  t.equal(read(leader, 3, []), '');
  t.equal(leader.step({ type: 'entriesRead', to: 9n, from: 3, entries: [] }).summary, '');
  t.equal(read(serverWith(), 3, []), '');
  t.end();
});

t.test('a probe whose entries were evicted is repeated without them', (t) => {
  const leader = leading({ logMemoryBytes: 0 });
  t.equal(leader.tick(100).summary, '2 <- 4/2 []');
  t.equal(leader.accept(4).summary, 'read 5 for 2');
  t.end();
});

t.test('beyond its base, the log stays in memory only until the followers have it', (t) => {
  const leader = leading({ baseLogMemoryBytes: 0 });
  t.match(
    leader.reject(4, 2).summary,
    /^2 <- 2\/1 \[3/,
    'a lagging follower is served from memory',
  );
  leader.accept(5);
  t.ok(leader.raft.committed(5, 1000, 0).onDisk, 'and then the log is evicted');
  t.end();
});

t.test('a failed read asks for a snapshot, and is retried after a heartbeat', (t) => {
  const leader = reading();
  t.equal(read(leader, 3, []), 'snapshot 5/3');
  t.equal(leader.tick(100).summary, '2 <- 2/1 []');
  t.equal(leader.tick(1).summary, 'read 3 for 2');
  read(leader, 3, []);
  leader.propose(small);
  t.equal(leader.step({ type: 'snapshotTaken', meta: metaAt(5, 3, withStandby) }).summary, '');
  t.end();
});

t.test('if entries under the snapshot cannot be read, the snapshot is sent', (t) => {
  const leader = reading({ snapshot: metaAt(3, 2, withStandby) });
  t.equal(read(leader, 3, []), 'ship 3 to 2; 2 <- 1/1 []');
  t.end();
});
