import t from 'tap';
import type { RaftStart } from '../../src/raft/raft.ts';
import { idleLogBytes } from '../../src/raft/raft.ts';
import { released } from '../../src/raft/released-entry.ts';
import { plainFormat } from '../../src/raft/state-format.ts';
import { id, index, instant, term } from './cluster.ts';
import { entryAt, metaAt, type Roles } from './marked-entries.ts';
import { bootstrapped, peer, SingleServer } from './single-server.ts';

const serverOf = (roles: Roles, setup = {}) => new SingleServer(bootstrapped(roles, setup));
const alone: Roles = { 1: 'voter' };
const three: Roles = { 1: 'voter', 2: 'voter', 3: 'voter' };
const silent = { inquiryMs: Number.POSITIVE_INFINITY };
const inTerm2 = { vote: { term: term(2), votedFor: undefined } };

function grantsPreVote(server: SingleServer): boolean {
  const [response] = server.receive(3, 'requestVote term=9 last=9 lastTerm=8 preVote=yes').sent;
  return response?.message.kind === 'requestVoteResult' && response.message.granted;
}

t.test('only a server that has never had a leader votes and campaigns at once', (t) => {
  const cases: [Partial<RaftStart>, boolean, number, number[]][] = [
    [{}, true, 100, []],
    [inTerm2, false, 2000, [2, 3]],
    [{ entries: [entryAt(1, three), entryAt(2)] }, false, 2000, [2, 3]],
    [{ awaitsAdmission: true }, false, 2000, []],
  ];
  for (const [start, votes, deadline, asked] of cases) {
    const server = serverOf(three, { ...silent, ...start });
    t.strictSame([grantsPreVote(server), Math.ceil(server.raft.nextDeadline)], [votes, deadline]);
    const polling = serverOf(three, start);
    t.equal(polling.raft.nextDeadline === 0, asked.length > 0);
    t.strictSame(polling.tickAt(0).recipients, asked);
  }
  t.end();
});

t.test('the only voter leads at once, unless the voter that it removed may still lead', (t) => {
  const removal = [entryAt(1, three), entryAt(2, alone)];
  for (const [entries, state] of [
    [[entryAt(1, alone)], 'leader'],
    [removal, 'follower'],
  ] as const) {
    const server = serverOf(alone, { ...silent, ...inTerm2, entries });
    t.equal(server.raft.nextDeadline === 0, state === 'leader');
    server.tickAt(0);
    t.equal(server.raft.transition.state, state);
  }
  t.end();
});

t.test('a server campaigns only if it is a voter, or was one before an uncommitted change', (t) => {
  const standby: Roles = { 1: 'standby', 2: 'voter' };
  const after = (roles: Roles) => ({ entries: [entryAt(1, roles), entryAt(2, standby)] });
  for (const [options, start, campaigns] of [
    [{}, after(three), true],
    [{}, after(standby), false],
    [{}, after({ 2: 'voter' }), false],
    [{}, { awaitsAdmission: true }, false],
    [{ minLastTerm: term(1) }, {}, true],
    [{ minLastTerm: term(2) }, {}, false],
  ] as const) {
    const server = serverOf(three, { ...options, ...start });
    server.tickAt(2000);
    t.equal(server.raft.transition.state, campaigns ? 'preCandidate' : 'follower');
  }
  t.end();
});

t.test('an election lasts less than two election timeouts', (t) => {
  const server = serverOf(alone);
  server.isDiskStuck = true;
  const terms = [0, 1999, 2000].map((now) => server.tickAt(now).raft.term);
  t.strictSame(terms, [2, 2, 3]);
  t.end();
});

t.test('a leader counts as silent if the next term begins half a promise after it', (t) => {
  const silentAfter = (...messages: [number, string][]) => {
    const server = serverOf(three);
    server.receive(2, 'appendEntries term=2');
    for (const [now, line] of messages) {
      server.now = now;
      server.receive(3, line);
    }
    return server.step({ type: 'space', lacking: true }).effects.transition?.silentLeader;
  };
  t.equal(silentAfter([500, 'timeoutNow term=3']), 2n);
  t.equal(silentAfter([499, 'timeoutNow term=3'], [1000, 'timeoutNow term=4']), undefined);
  t.equal(silentAfter([1000, 'requestVote term=2 last=1 lastTerm=1']), undefined);
  t.end();
});

t.test('a new term neither lengthens nor shortens the promise to the old leader', (t) => {
  const server = serverOf(three, { promiseMs: 300, maxPromiseMs: 1000 });
  server.receive(2, 'appendEntries term=2 lease=short');
  server.step({ type: 'disconnected', peer: id(2) });
  server.receive(3, 'timeoutNow term=3');
  const [response] = server.receive(2, 'appendEntries term=2', { wantsStanding: true }).sent;
  t.has(response?.message, { standing: { promiseMs: 300 } });
  server.now = 299;
  t.notOk(grantsPreVote(server));
  server.now = 300;
  t.ok(grantsPreVote(server));
  t.end();
});

t.test('an outdated candidate does not hurry a server that has lost no leader', (t) => {
  for (const hearsOfTerm of [false, true]) {
    const server = serverOf(three, { ...silent, ...inTerm2 });
    if (hearsOfTerm) server.receive(3, 'timeoutNow term=3');
    server.now = 1000;
    server.receive(3, 'requestVote term=4 preVote=yes');
    t.equal(Math.ceil(server.raft.nextDeadline), 2000);
  }
  t.end();
});

t.test('a paused server postpones its election in a term that has had no leader', (t) => {
  const quick = { electionTimeoutMs: 400, promiseMs: 300, heartbeatMs: 50 };
  const server = serverOf(three, { quick });
  server.receive(2, 'appendEntries term=2 timeoutStep=1');
  server.receive(3, 'timeoutNow term=3');
  server.tickAt(5000);
  t.strictSame([server.raft.transition.state, server.raft.nextDeadline], ['follower', 5100]);
  t.end();
});

t.test('the log starts with the trailing entries that are still on the disk', (t) => {
  const entries = [1, 2, 3, 4, 5, 6].map((at) => entryAt(at));
  const start = { snapshot: metaAt(5, 1, three), entries };
  const server = serverOf(three, { snapshotTrailing: 3, ...start });
  const firstAfterRemoval = (upTo: number) => {
    server.step({ type: 'logRemoved', index: index(upTo) });
    return server.raft.status().firstIndex;
  };
  t.strictSame([0, 3, 6].map(firstAfterRemoval), [3, 4, 6]);
  t.end();
});

t.test('an idle server keeps only the end of its log in memory', (t) => {
  const large = [2, 3].map((at) => ({ ...entryAt(at), data: Buffer.alloc(0.75 * idleLogBytes) }));
  const server = serverOf(alone, { entries: [entryAt(1, alone), ...large] }).lead();
  const onDisk = () => [2, 3].map((at) => server.raft.committed(index(at), 8, instant(0)).onDisk);
  t.strictSame(onDisk(), [false, false]);
  server.step({ type: 'idle' });
  t.strictSame(onDisk(), [true, false]);
  t.end();
});

t.test('a long command is applied from its beginning and the place of its rest', (t) => {
  const rest = { segment: { path: '1-2' }, batchAt: 8, batchBytes: 64, restAt: 40 };
  const stub = { head: Buffer.alloc(8), rest };
  const long = { ...released(entryAt(2), plainFormat), stub };
  const older = [entryAt(1, three), long] as RaftStart['older'];
  const server = serverOf(three, { older, entries: [] });
  const { effects } = server.receive(2, 'appendEntries term=2 prev=2 prevTerm=1 commit=2');
  t.strictSame(
    effects.apply.map((applied) => applied.rest),
    [undefined, rest],
  );
  t.end();
});

t.test('a server writes and reports its admission once', (t) => {
  const server = serverOf(three, { awaitsAdmission: true });
  const append = (prev: number, more: object) => {
    const line = `appendEntries term=2 prev=${prev} prevTerm=${prev} entries=2`;
    const { effects } = server.receive(2, line, { wantsStanding: true, ...more });
    return [effects.persist?.isAdmitted, server.raft.transition.awaitsAdmission];
  };
  t.strictSame(append(1, {}), [false, true]);
  t.strictSame(append(1, { admits: 2 ** 31 - 1 }), [true, undefined]);
  t.strictSame(append(2, {}), [false, undefined]);
  t.end();
});

t.test('a snapshot from the leader is written, even if the term stays', (t) => {
  const { effects } = serverOf(three, inTerm2).install(9, 1, { term: 2 });
  t.equal(effects.persist?.snapshot?.meta.index, 9);
  t.end();
});

t.test('a heartbeat is answered at once while only entries are being written', (t) => {
  const server = serverOf(three, inTerm2);
  server.isDiskStuck = true;
  server.receive(2, 'appendEntries term=2 prev=1 prevTerm=1 entries=2');
  const { effects } = server.receive(2, 'appendEntries term=2 prev=2 prevTerm=2');
  t.strictSame([effects.persist, effects.send.length], [undefined, 1]);
  t.end();
});

t.test('two followers that need the snapshot get it in two steps', (t) => {
  const roles: Roles = { 1: 'voter', 2: 'standby', 3: 'standby' };
  const leader = serverOf(roles, { snapshotTrailing: 0 }).lead();
  for (const from of [2, 3]) leader.receive(from, 'appendEntriesResult term=2 rejected=1 last=0');
  const meta = leader.step({ type: 'snapshotWanted' }).effects.takeSnapshot;
  const effects = [
    ...leader.step({ type: 'snapshotTaken', meta }).steps,
    ...leader.tickAt(2000).steps,
  ];
  t.strictSame(
    effects.map(({ shipSnapshot }) => shipSnapshot?.to.id),
    [2n, 3n],
  );
  t.end();
});

t.test('a follower that reports progress with its snapshot keeps the leader in office', (t) => {
  const start = { snapshot: metaAt(9, 1, three), entries: [] };
  const leader = serverOf(three, start).lead();
  leader.receive(2, 'appendEntriesResult term=2 rejected=9 last=0');
  leader.now = 2500;
  leader.step({ type: 'snapshotKeepalive', peer: id(2), term: term(2) });
  const states = [3400, 3500].map((now) => leader.tickAt(now).state);
  t.strictSame(states, ['leader', 'follower']);
  t.end();
});

t.test('a snapshot with an absurd term is discarded, and its arrival has no effect', (t) => {
  const server = serverOf(three);
  server.step({ type: 'snapshotArriving', from: peer(2), term: term(2 ** 48) });
  t.equal(server.install(9, 1, { term: 2 ** 48 }).effects.discard?.meta.index, 9);
  t.equal(server.raft.term, 1);
  server.step({ type: 'snapshotArriving', from: peer(2), term: term(2) });
  t.equal(server.raft.term, 2);
  t.end();
});

t.test('a server reports its withdrawal, and then follows nobody', (t) => {
  const server = serverOf(three);
  server.receive(2, 'appendEntries term=2 prev=1 prevTerm=1 commit=1');
  server.step({ type: 'disconnected', peer: id(2) });
  const { effects } = server.receive(2, 'appendEntries term=2 prev=1 prevTerm=2');
  t.equal(effects.transition?.contradiction?.leader, 's2');
  server.step({ type: 'snapshotArriving', from: peer(3), term: term(3) });
  server.receive(3, 'appendEntries term=3');
  t.equal(server.raft.term, 2);
  t.end();
});

t.test('a follower reports its leader with the address from the configuration', (t) => {
  const server = serverOf(three);
  const reported = (n: number, address: string) => {
    server.now += 1000;
    return server.receive({ id: id(n), address }, 'appendEntries term=2').effects.transition
      ?.leader;
  };
  t.strictSame(reported(2, 'elsewhere'), peer(2));
  t.equal(reported(2, 's2'), undefined, 'nothing has changed');
  t.strictSame(reported(4, 's2'), { id: 4n, address: 's2' }, 'this one is not a member');
  t.strictSame(reported(4, 's4'), peer(4));
  t.end();
});

t.test('a witness says so in its state, and refuses proposals even as the leader', (t) => {
  const leader = serverOf(alone, { isWitness: true }).lead();
  t.has(leader.raft.transition, { state: 'leader', isWitness: true });
  t.strictSame(leader.propose().effects.settle, [
    { ticket: 0, outcome: 'refused', why: 'notLeader' },
  ]);
  t.end();
});

t.test('a leader reports each change in what full disks allow', (t) => {
  const leader = serverOf(three).lead();
  const flags = ({ effects }: SingleServer) =>
    Object.keys(effects.transition ?? {}).filter((key) => /Space|Writes|HandOver/.test(key));
  const full = (n: number) => leader.receive(n, 'appendEntriesResult term=2 round=1 space=no');
  full(2);
  t.strictSame(flags(full(3)), ['refusesWrites']);
  const both = ['lacksSpace', 'refusesWrites'];
  t.strictSame(flags(leader.step({ type: 'space', lacking: true })), both);
  leader.ack(2);
  t.strictSame(flags(leader.ack(3)), [...both, 'shouldHandOver']);
  t.end();
});

t.test('a leader that knows of no full disk accepts writes until it steps down', (t) => {
  const leader = serverOf(three).lead();
  leader.tickAt(2950);
  t.equal(leader.tickAt(3000).effects.transition, undefined);
  t.end();
});

t.test('a follower reports a full disk, and a leader whose connection broke', (t) => {
  const server = serverOf(three);
  server.receive(2, 'appendEntries term=2');
  t.equal(server.step({ type: 'space', lacking: true }).effects.transition?.lacksSpace, true);
  const { effects } = server.step({ type: 'disconnected', peer: id(2) });
  t.strictSame([effects.transition?.term, effects.transition?.leader], [2, undefined]);
  t.end();
});

t.test('a follower applies an entry that a read has shown to be committed', (t) => {
  const { effects } = serverOf(three).step({
    type: 'committed',
    ticket: 1,
    entry: entryAt(1),
  });
  t.equal(effects.apply.length, 1);
  t.end();
});

t.test('a leader ignores its own id, and a lost connection to a stranger', (t) => {
  const leader = serverOf(three).lead();
  t.equal(leader.receive(1, 'appendEntries term=3').effects.ignored?.from.id, 1n);
  leader.step({ type: 'unreachable', peer: id(9) });
  t.equal(leader.raft.transition.state, 'leader');
  t.end();
});
