import t from 'tap';
import { freeTerms, maxTermRise } from '../../src/raft/terms.ts';
import { stallsPerTimeout } from '../../src/raft/timing.ts';
import { id, index, term } from './cluster.ts';
import { threeVoters } from './marked-entries.ts';
import { quick, type Setup, SingleServer } from './single-server.ts';

/** Returns a follower that owes no promise to any leader. */
const free = (setup?: Setup) => new SingleServer(setup).wait(1000);
const response = (server: SingleServer) => server.sent[0]?.message;
const real = { preVote: false };

t.test('a vote is withheld for as long as the leader may rely on that', async (t) => {
  for (const [server, ms] of [
    [free().hear(), 1000],
    [free().hear().disconnect(), 400],
    [new SingleServer(), 1000],
    [new SingleServer({ maxPromiseMs: 2000 }), 2000],
  ] as const) {
    t.same(
      [server.wait(ms - 1).grants(), server.grants(real), server.raft.term],
      [false, false, 2],
    );
    t.same([server.wait(1).grants(), server.grants(real), server.raft.term], [true, true, 3]);
  }
});

t.test('a leader or its follower votes only in an election that the leader started', async (t) => {
  for (const server of [free().hear(), new SingleServer().lead()]) {
    const request = { ...real, term: 4, lastTerm: 3, lastIndex: 3 };
    t.notOk(server.grants(request));
    t.ok(server.grants({ ...request, disruptLeader: true }));
  }
});

t.test('a vote goes only to a log that is at least as up to date', async (t) => {
  for (const [lastTerm, lastIndex, granted] of [
    [2, 2, true],
    [2, 3, true],
    [2, 1, false],
    [3, 1, true],
    [1, 9, false],
  ] as const) {
    t.equal(free().grants({ lastTerm, lastIndex }), granted);
    t.equal(free().grants({ ...real, lastTerm, lastIndex }), granted);
  }
  const discarded = free({ minLastTerm: term(4) });
  t.same([discarded.grants({ lastTerm: 3 }), discarded.grants({ lastTerm: 4 })], [false, true]);
});

t.test('a pre-vote changes nothing, and its response has the higher of the terms', async (t) => {
  const server = free();
  t.has(response(server.ask({ term: 7 })), { term: 7, granted: true, preVote: true });
  t.has(response(server.ask({ term: 2 })), { term: 2, granted: true });
  t.has(response(server.ask({ term: 1 })), { term: 2, granted: false });
  t.same([server.raft.term, server.status.votedFor, server.timerMs], [2, undefined, 500]);
  t.has(response(server.hear().ask({ ...real, term: 7 })), { term: 2, preVote: false });
});

t.test('a server votes for one candidate in a term, and then waits for it', async (t) => {
  const server = free();
  t.notOk(server.grants({ ...real, term: 1 }));
  t.same([server.status.votedFor, server.timerMs], [undefined, 500]);
  t.ok(server.grants({ ...real, term: 2 }));
  t.same([server.status.votedFor, server.timerMs], [3n, 1500]);
  t.notOk(server.wait(100).grants({ ...real, term: 2 }, 1));
  t.equal(server.timerMs, 1400);
  server.isDiskStuck = true;
  t.ok(server.grants({ ...real, term: 2 }), 'a repeated request needs no write');
  t.same(server.ask(real, 1).sent, [], 'a new vote does');
});

t.test('a pre-candidate votes only in a newer term', async (t) => {
  const server = new SingleServer().tick();
  t.same([server.grants({ ...real, term: 2 }), server.state], [false, 'preCandidate']);
  t.same([server.grants(real), server.state], [true, 'follower']);
});

t.test('every server but the leader denies an inquiry', async (t) => {
  t.has(response(free().hear().ask({ inquiry: 7 })), { denial: 7 });
  t.has(response(new SingleServer().lead().ask({ inquiry: 7 })), { denial: 0 });
});

const inquiry = 2 ** 30;
const denied = { granted: false, denial: inquiry };
const inquiring = (setup?: Setup) => new SingleServer({ inquiryMs: 50, ...setup }).tick(0);

t.test('a restarted server polls the voters until all have denied that they lead', async (t) => {
  const server = inquiring({ roles: { ...threeVoters, 4: 'standby' } });
  t.same(server.recipients, [1, 3]);
  t.has(response(server), { term: 3, preVote: true, disruptLeader: false, inquiry });
  server.vote(1, denied).vote(3, { ...denied, denial: inquiry - 1 });
  t.same(server.tick(49).recipients, []);
  t.same(server.tick(1).recipients, [3]);
  t.notOk(server.grants());
  t.ok(server.vote(3, denied).grants());
  t.equal(server.timerMs, 6.25);
  t.equal(server.tick().state, 'preCandidate');
});

t.test('a poll ends with the promises from before the restart', async (t) => {
  for (const [maxPromiseMs, ms] of [
    [400, 1000],
    [1200, 1200],
  ] as const) {
    t.same(inquiring({ maxPromiseMs }).tick(ms - 1).recipients, [1, 3]);
    const server = inquiring({ maxPromiseMs }).tick(ms);
    t.same([server.recipients, server.timerMs], [[], 1500 - ms]);
  }
});

t.test('a server that campaigns no longer polls', async (t) => {
  const server = inquiring({ inquiryMs: 1510 }).tick();
  t.same(server.tick(10).sent, []);
  t.equal(server.vote(1, denied).vote(3, denied).timerMs, 15);
});

t.test('a voter whose removal may be uncommitted may still be the leader', async (t) => {
  const formerRoles = { ...threeVoters, 4: 'standby' } as const;
  t.same(inquiring({ formerRoles, roles: { 2: 'voter', 3: 'voter' } }).recipients, [3, 1]);
  const sole = { formerRoles: { 1: 'voter', 2: 'voter' }, roles: { 2: 'voter' } } as const;
  t.same([inquiring(sole).state, inquiring(sole).recipients], ['follower', [1]]);
  t.equal(
    inquiring({ ...sole, vote: { term: 2, votedFor: id(2) } }).state,
    'leader',
    'it has waited once already',
  );
  const entry = { index: index(2), term: term(2) };
  const server = inquiring({ formerRoles, roles: { 2: 'voter', 3: 'voter' } });
  t.same(server.step({ type: 'committed', ticket: 1, entry }).tick().recipients, [3]);
});

t.test('messages raise a huge term by a limited amount in 16 s', async (t) => {
  const server = new SingleServer();
  const accepts = (term: number) => server.hear({ term }).raft.term === term;
  const [first, second] = [freeTerms + maxTermRise, freeTerms + 2 * maxTermRise];
  t.same([accepts(first + 1), accepts(first)], [false, true]);
  server.wait(15_999);
  t.notOk(accepts(first + 1));
  server.wait(1);
  t.same([accepts(second + 1), accepts(second)], [false, true]);
  server.timeoutNow().vote(1, { term: second + 1 });
  t.equal(server.state, 'leader', 'the term of its own election is not limited');
  const restarted = new SingleServer({ vote: { term: second } });
  t.equal(restarted.hear({ term: second + maxTermRise }).raft.term, second + maxTermRise);
});

t.test('a leader that returns in a new term no longer counts as silent', async (t) => {
  const silentLeader = (next: number) =>
    new SingleServer().hear().wait(500).hear({ term: 3 }, next).raft.transition.silentLeader;
  t.same([silentLeader(3), silentLeader(1)], [id(1), undefined]);
});

t.test('a new leader that sends a snapshot first gets the long timeouts', async (t) => {
  const from = { id: id(3), address: 's3' };
  const server = new SingleServer({ quick }).hear();
  t.equal(server.timerMs, 450);
  t.equal(server.step({ type: 'snapshotArriving', from, term: term(3) }).timerMs, 1500);
  server.hear({}, 3).wait(600 / stallsPerTimeout);
  t.equal(server.hear({}, 3).timerMs, 675, 'a stall lengthens a quick one');
});
