import assert from 'node:assert/strict';
import t from 'tap';
import { maxShownTerms } from '../../src/raft/replication.ts';
import { logShareOfSnapshot } from '../../src/raft/snapshots.ts';
import { change, command, commands, metaAt } from './marked-entries.ts';
import { peer, SingleServer, withCommands } from './single-server.ts';

const serverWith = (setup = {}) => new SingleServer(withCommands(setup));
const withStandby = { 1: 'voter', 2: 'standby' };
const twoVoters = { 1: 'voter', 2: 'voter' };
const small = command(0, 0);
const plain = { round: 0 };

/** A follower whose log is empty after the snapshot 4/2. */
class Applier extends SingleServer {
  constructor(options = {}) {
    super(withCommands({ snapshot: metaAt(4, 2), entries: [], ...options }));
  }

  /** Commits a command, and returns the index of the snapshot that this causes. */
  add(marks = {}): number | undefined {
    const { lastIndex } = this.raft.status();
    const entries = [command(lastIndex + 1, 2, marks)];
    const leaderCommit = lastIndex + 1;
    const [, at] =
      /snapshot (\d+)/.exec(this.append(lastIndex, 2, { entries, leaderCommit }).summary) ?? [];
    return at && Number(at);
  }

  /** Appends commands one at a time until a snapshot starts, and returns its index. */
  addUntilSnapshot(): number | undefined {
    for (let count = 0; count < 30; count++) {
      const at = this.add();
      if (at !== undefined) return at;
    }
  }

  taken(at?: number, sizeBytes?: number): string {
    return this.step({ type: 'snapshotTaken', meta: at && metaAt(at, 2), sizeBytes }).summary;
  }
}

t.test('a snapshot is due after enough entries or bytes, one at a time', (t) => {
  for (const [threshold, first, second] of [
    [{ snapshotThreshold: 3 }, 7, 10],
    // An entry counts toward the bytes as soon as it arrives, before it is applied.
    [{ snapshotThresholdBytes: 24 }, 6, 8],
  ]) {
    const server = new Applier({ ...threshold, snapshotTrailing: 1 });
    t.equal(server.addUntilSnapshot(), first);
    t.equal(server.add(), undefined);
    t.equal(server.taken(first), '');
    t.has(server.raft.status(), { snapshotIndex: first, firstIndex: first });
    t.equal(server.addUntilSnapshot(), second);
  }
  t.end();
});

t.test('the next snapshot waits until the log has a share of the size of the last', (t) => {
  const server = new Applier({ snapshotThreshold: 1 });
  server.taken(server.addUntilSnapshot(), 32 / logShareOfSnapshot);
  server.add();
  t.equal(server.step({ type: 'snapshotWanted' }).summary, 'snapshot 6/2');
  server.taken();
  t.equal(server.addUntilSnapshot(), 8);
  t.end();
});

t.test('a requested snapshot needs a new entry, unless it replaces damaged files', (t) => {
  const server = new Applier();
  t.equal(server.step({ type: 'snapshotWanted' }).summary, '');
  t.equal(server.add(), 5);
  server.taken(5);
  t.equal(server.add(), undefined);
  t.equal(server.step({ type: 'snapshotWanted' }).summary, 'snapshot 6/2');
  server.taken(6);
  t.equal(server.step({ type: 'filesDamaged' }).summary, 'snapshot 6/2');
  t.equal(server.taken(6), '');
  t.equal(serverWith().step({ type: 'filesDamaged' }).summary, '');
  t.end();
});

t.test('a failed snapshot is retried after a quarter of either threshold', (t) => {
  for (const [threshold, failedAt, retriedAt] of [
    [{ snapshotThreshold: 12 }, 16, 19],
    [{ snapshotThreshold: 2 }, 6, 7],
    [{ snapshotThresholdBytes: 64 }, 11, 13],
  ]) {
    const server = new Applier(threshold);
    t.equal(server.addUntilSnapshot(), failedAt);
    t.equal(server.taken(), '');
    t.equal(server.addUntilSnapshot(), retriedAt);
  }
  t.end();
});

t.test("a leader's snapshot overrides a local one, whether that fails or ends later", (t) => {
  const server = new Applier();
  server.step({ type: 'filesDamaged' });
  server.taken();
  server.install(6, 2);
  t.equal(server.step({ type: 'snapshotWanted' }).summary, '');
  t.equal(server.add(), 7);
  server.install(9, 2);
  server.taken(7);
  t.equal(server.raft.snapshot.index, 9);
  t.end();
});

t.test('no snapshot is taken in the middle of a transaction', (t) => {
  const server = new Applier({ snapshotThreshold: 1 });
  t.equal(server.add({ isPartial: true }), undefined);
  t.equal(server.step({ type: 'filesDamaged' }).summary, '');
  t.equal(server.install(9, 2).summary, 'install 9; accept 9; snapshot 9/2');
  t.end();
});

t.test('a snapshot waits until its entries are durable, and has their configuration', (t) => {
  const leader = serverWith({ snapshotThreshold: 6 }).lead();
  leader.isDiskStuck = true;
  leader.propose(small);
  leader.accept(6);
  t.equal(leader.accept(6, { from: peer(3) }).summary, 'apply 6');
  leader.step({ type: 'change', ticket: 1, change: { kind: 'add', id: 4n, address: 's4' } });
  leader.step({ type: 'persisted', write: 3 });
  t.same(leader.effects.takeSnapshot, metaAt(6, 3));
  t.end();
});

t.test('a long backlog gets a snapshot between its start and its last two thresholds', (t) => {
  for (const [count, at] of [
    [9, 13],
    [10, 9],
    [25, 9],
    [26, 10],
    [40, 24],
  ]) {
    const entries = commands(5, ...Array(count).fill(2));
    const server = new Applier({ entries, snapshotThresholdBytes: 80, snapshotThreshold: 1 });
    server.append(4 + count, 2, { leaderCommit: 4 + count });
    t.equal(server.effects.takeSnapshot.index, at);
  }
  t.end();
});

/** Returns a leader with the snapshot 4/2, which it has begun to send to server 2. */
function shipping({ roles = withStandby, ...options } = {}, response = {}): SingleServer {
  const given = { snapshot: metaAt(4, 2, roles), entries: [], snapshotTimeoutMs: 5000 };
  const leader = serverWith({ ...given, ...options }).lead();
  assert.equal(leader.reject(4, 2, response).summary, 'ship 4 to 2');
  return leader;
}

const shipped = (leader, whole, to = 2n) =>
  leader.step({ type: 'snapshotShipped', to, whole }).summary;
const keepalive = (leader, term = 3, from = 2n) =>
  leader.step({ type: 'snapshotKeepalive', peer: from, term }).summary;

t.test('during a snapshot, a follower gets only heartbeats, which it may reject', (t) => {
  const leader = shipping();
  t.equal(leader.propose(small).summary, 'append 6; apply 6');
  t.equal(leader.tick(100).summary, '2 <- 6/3 []');
  t.equal(leader.reject(2, 0).summary, '');
  t.equal(leader.accept(3, { lacksSpace: true }).summary, '');
  t.equal(leader.accept(3).summary, '');
  t.equal(leader.follower.state, 'snapshot');
  t.equal(leader.accept(6, plain).summary, '2 <- 4/2 [5,6]');
  t.has(leader.follower, { state: 'probe', match: 4 });
  t.end();
});

t.test('a follower needs a snapshot unless the log has its next entry and its last term', (t) => {
  const given = { snapshot: metaAt(4, 2, withStandby), entries: commands(3, 2, 2) };
  t.equal(serverWith(given).lead().reject(4, 3, plain).summary, '2 <- 3/2 [4,5]');
  for (const lastIndex of [0, 2]) {
    const leader = serverWith(given).lead();
    t.equal(leader.reject(4, lastIndex).summary, 'ship 4 to 2');
    leader.accept(3);
    t.equal(leader.tick(100).summary, '2 <- 5/3 []', 'a late response does not end the transfer');
  }
  t.end();
});

t.test('a snapshot goes only to a follower that is responsive and has space', (t) => {
  for (const [prevent, said] of [
    [(leader) => leader.tick(999).summary, 'ship 4 to 2'],
    [(leader) => leader.tick(1000).summary, ''],
    [(leader) => leader.step({ type: 'unreachable', peer: 2n }).summary, ''],
    [(leader) => leader.reject(5, 2, { lacksSpace: true }).summary, ''],
  ]) {
    const leader = shipping();
    prevent(leader);
    t.equal(shipped(leader, false), said);
    t.equal(leader.tick(100).summary, '2 <- 5/3 []');
  }
  t.end();
});

t.test('followers that need a snapshot at once get it one event after another', (t) => {
  const roles = { ...withStandby, 3: 'standby' };
  const leader = serverWith({ roles, snapshot: metaAt(4, 2, roles) }).lead();
  for (const from of [peer(2), peer(3)]) leader.reject(4, 1, { from });
  t.equal(leader.step({ type: 'logRemoved', index: 4 }).summary, 'ship 4 to 2; 2 <- 1/1 []');
  t.equal(leader.tick(0).summary, 'ship 4 to 3; 3 <- 1/1 []');
  t.end();
});

t.test('a follower has a time limit to store a snapshot, which keepalives extend', (t) => {
  for (const [signal, limitMs] of [
    [() => {}, 4000],
    [(leader) => keepalive(leader), 5000],
    [(leader) => keepalive(leader, 2), 4000],
    [(leader) => keepalive(leader, 3, 9n), 4000],
    [(leader) => shipped(leader, false, 9n), 4000],
  ]) {
    const leader = shipping();
    keepalive(leader);
    leader.tick(60_000);
    shipped(leader, true);
    leader.tick(1000);
    signal(leader);
    const states = [limitMs - 1, 1].map((ms) => {
      leader.tick(ms);
      return leader.follower.state;
    });
    t.same(states, ['snapshot', 'probe']);
  }
  t.end();
});

t.test('news of a snapshot that is not being sent changes nothing', (t) => {
  const leader = shipping();
  leader.accept(4);
  leader.now += 50;
  t.equal(keepalive(leader) + shipped(leader, false), '');
  t.has(leader.follower, { state: 'pipeline', heardAt: 2000 });
  const follower = new Applier();
  t.equal(keepalive(follower, 2) + shipped(follower, true), '');
  t.equal(follower.raft.neededFrom, undefined);
  t.end();
});

t.test('a silent voter counts as alive only during a snapshot without keepalives', (t) => {
  for (const [signal, limitMs] of [
    [(leader) => shipped(leader, true), 5000],
    [(leader) => keepalive(leader), 1000],
    [(leader) => leader.accept(4).summary, 1000],
  ]) {
    const leader = shipping({ roles: twoVoters });
    leader.tick(2000);
    signal(leader);
    const states = [limitMs - 100, 100].map((ms) => {
      leader.tick(ms);
      return leader.raft.transition.state;
    });
    t.same(states, ['leader', 'follower']);
  }
  t.end();
});

t.test('a leader keeps the entries after a shipped snapshot, within limits', (t) => {
  for (const [then, neededFrom] of [
    [(leader) => leader.tick(60_000).summary, 4],
    [(leader) => leader.accept(5).summary, 5],
    [(leader) => leader.propose(small).summary, 4],
    [(leader) => leader.propose(small, small).summary, undefined],
    [(leader) => leader.step({ type: 'space', lacking: true }).summary, undefined],
    [(leader) => [leader.tick(1000).summary, shipped(leader, false)], undefined],
    [(leader) => [leader.tick(1000).summary, shipped(leader, true), leader.tick(4999).summary], 4],
    [
      (leader) => [leader.tick(1000).summary, shipped(leader, true), leader.tick(5000).summary],
      undefined,
    ],
    [
      (leader) => [
        shipped(leader, true),
        leader.tick(1).summary,
        leader.accept(4).summary,
        leader.tick(4999).summary,
      ],
      4,
    ],
  ]) {
    const leader = shipping({ catchUpBytes: 16 });
    then(leader);
    t.equal(leader.raft.neededFrom, neededFrom);
  }
  t.end();
});

t.test('a follower catches up from the log, although the leader took another snapshot', (t) => {
  const leader = shipping({ snapshotTrailing: 0 });
  const taken = (at) =>
    leader.step({ type: 'snapshotTaken', meta: metaAt(at, 3, withStandby) }).summary;
  leader.propose(small, small);
  taken(6);
  t.equal(leader.accept(4).summary, '2 <- 4/2 [5,6,7]');
  leader.accept(7);
  t.equal(leader.raft.neededFrom, 7);
  taken(7);
  t.equal(leader.raft.neededFrom, undefined);
  t.end();
});

t.test('the follower that is furthest behind decides what is kept, if it is still there', (t) => {
  for (const ahead of [2, 3]) {
    const leader = shipping({ roles: { ...withStandby, 3: 'standby' } });
    leader.reject(4, 2, { from: peer(3) });
    leader.accept(5, { from: peer(ahead) });
    t.equal(leader.raft.neededFrom, 4);
    leader.propose(small);
    leader.step({ type: 'snapshotTaken', meta: metaAt(6, 3, withStandby) });
    leader.step({ type: 'logRemoved', index: 5 });
    t.equal(leader.raft.neededFrom, 5);
  }
  t.end();
});

t.test("before a snapshot, a leader shows the follower's log its latest term starts", (t) => {
  const entries = [change(1, 1, withStandby), ...commands(2, 2, 1, 2, 1, 2, 2, 1, 2)];
  const starts = ['1/1', '2/2', '3/1', '4/2', '5/1', '6/2'].slice(-maxShownTerms);
  const probes = starts.map((start) => `2 <- ${start} []`).join('; ');
  const given = { entries, snapshot: metaAt(9, 2, withStandby), snapshotTrailing: 0 };
  t.equal(serverWith(given).lead().reject(9, 6).summary, `ship 9 to 2; ${probes}`);
  t.equal(serverWith(given).lead().reject(9, 6, plain).summary, 'ship 9 to 2');
  const leader = serverWith(given).lead();
  leader.reject(9, 6);
  leader.accept(5);
  t.equal(shipped(leader, false), 'ship 9 to 2; 2 <- 6/2 []');
  leader.step({ type: 'unreachable', peer: 2n });
  t.equal(shipped(leader, false), '');
  t.end();
});

t.test('an empty server gets a snapshot instead of entries that it may not decode', (t) => {
  const standing = { promiseMs: 0, admissionNonce: 0 };
  const whole = '2 <- 0/0 [1,2,3,4]';
  for (const [roles, snapshotIndex, extension, response, said] of [
    [withStandby, 3, 0, plain, whole],
    [withStandby, 3, 1, plain, 'ship 3 to 2'],
    [withStandby, 2, 1, plain, 'snapshot 4/3'],
    [withStandby, 2, 1, {}, whole],
    [withStandby, 2, 2, {}, 'snapshot 4/3'],
    [withStandby, 2, 2, { standing }, 'ship 2 to 2'],
    [withStandby, 0, 2, { standing }, whole],
    [twoVoters, 2, 1, plain, whole],
  ]) {
    const entries = [change(1, 1, roles), command(2, 1), command(3, 1, { extension })];
    const snapshot = snapshotIndex > 0 ? metaAt(snapshotIndex, 1, roles) : undefined;
    const start = () => serverWith({ entries, snapshot }).lead();
    t.equal(start().reject(3, 0, response).summary, said);
    t.equal(start().reject(3, 1, response).summary, '2 <- 1/1 [2,3,4]');
  }
  t.end();
});

t.test('an empty server waits for only one new snapshot', (t) => {
  const entries = [change(1, 1, withStandby), command(2, 1, { extension: 1 })];
  const leader = serverWith({ entries }).lead();
  t.equal(leader.reject(2, 0, plain).summary, 'snapshot 3/3');
  leader.propose(small);
  t.equal(
    leader.step({ type: 'snapshotTaken', meta: metaAt(3, 3, withStandby) }).summary,
    'ship 3 to 2',
  );
  t.end();
});
