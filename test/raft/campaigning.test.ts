import t from 'tap';
import { id } from './cluster.ts';
import { fiveVoters, threeVoters } from './marked-entries.ts';
import { quick, type Setup, SingleServer } from './single-server.ts';

const follower = (setup?: Setup) => new SingleServer(setup).hear();
const preCandidate = (setup?: Setup) => follower(setup).tick();
const candidate = (setup?: Setup) => preCandidate(setup).vote(1);
const request = {
  kind: 'requestVote',
  term: 3,
  candidate: 2n,
  lastIndex: 2,
  lastTerm: 2,
  inquiry: 0,
};

t.test(
  'a follower that times out asks the other voters for pre-votes, then for votes',
  async (t) => {
    const server = follower({ roles: { ...threeVoters, 4: 'standby' } });
    t.same(server.tick(1499).sent, []);
    t.same(
      [server.tick(1).state, server.raft.term, server.recipients],
      ['preCandidate', 2, [1, 3]],
    );
    t.same(server.sent[0]?.message, { ...request, preVote: true, disruptLeader: false });
    t.same([server.vote(1).state, server.raft.term, server.recipients], ['candidate', 3, [1, 3]]);
    t.same(server.sent[0]?.message, { ...request, preVote: false, disruptLeader: false });
    t.equal(server.status.votedFor, 2n);
    t.equal(server.vote(3).state, 'leader');
  },
);

t.test('requests are repeated to the voters that have not granted them', async (t) => {
  const server = preCandidate({ roles: fiveVoters }).vote(4);
  t.same(server.tick(24).recipients, []);
  t.same(server.tick(1).recipients, [1, 3, 5]);
  const delays = [1, 2, 3, 4].map(() => server.tick().timerMs);
  t.same(delays, [25, 25, 100, 100], 'the first four retries of a pre-vote are quick');
  t.equal(server.vote(5).timerMs, 100);
  t.same(server.vote(1).tick().recipients, [3, 4, 5]);
});

t.test('an election that times out is followed by a pre-vote, even after a pause', async (t) => {
  t.equal(candidate().tick(1499).state, 'candidate');
  t.equal(candidate().tick(1500).state, 'preCandidate');
  t.equal(candidate({ quick }).tick(5000).state, 'preCandidate');
});

t.test('a restarted server does not campaign while a former promise may hold', async (t) => {
  const server = new SingleServer({ maxPromiseMs: 2000 }).tick();
  t.same([server.state, server.timerMs], ['follower', 500]);
  t.equal(server.tick().state, 'preCandidate');
  const named = follower({ maxPromiseMs: 2000 }).timeoutNow();
  t.ok(named.grants({ term: 4 }), 'a transfer of leadership ends the promise');
  t.equal(named.tick(1500).state, 'preCandidate', 'unless the leader has told it to');
});

t.test('a standby that times out only forgets its leader', async (t) => {
  const server = follower({ roles: { ...threeVoters, 2: 'standby' } }).tick();
  t.same([server.state, server.raft.transition.leader, server.timerMs], ['follower', null, 1500]);
});

t.test('a timer that is half a heartbeat late postpones a quick election once', async (t) => {
  const late = (server: SingleServer, ms: number) => server.tick(server.timerMs + ms);
  t.equal(late(follower({ quick }), 19).state, 'preCandidate');
  const server = late(follower({ quick }), 20);
  t.same([server.state, server.timerMs], ['follower', 80]);
  t.equal(late(server, 500).state, 'preCandidate');
  t.equal(late(follower(), 500).state, 'preCandidate', 'with the long timeouts');
  t.equal(late(follower({ quick }).disconnect(), 500).state, 'preCandidate', 'the leader is gone');
});

t.test('voters that lose the leader campaign in id order once the lease has ended', async (t) => {
  const timerMs = (own: number, leader: number) =>
    new SingleServer({ id: id(own), roles: fiveVoters })
      .hear({}, leader)
      .wait(10)
      .disconnect(leader).timerMs;
  t.same([timerMs(2, 1), timerMs(3, 1), timerMs(5, 1), timerMs(2, 5)], [415, 515, 715, 515]);
  t.equal(follower({ quick }).disconnect().timerMs, 210);
  const distant = follower({ quick }).hear({ timeoutStep: 3 });
  t.equal(distant.disconnect().timerMs, 310, 'a distant leader has longer to reconnect');
});

t.test('only a voter that loses its own leader campaigns early', async (t) => {
  t.equal(follower().disconnect(3).timerMs, 1500);
  t.equal(new SingleServer().disconnect().timerMs, 1500);
  const standby = follower({ roles: { ...threeVoters, 2: 'standby' } }).disconnect();
  t.same([standby.timerMs, standby.status.suspected], [1500, 1n]);
});

t.test('a sole voter elects itself without a pre-vote', async (t) => {
  t.equal(new SingleServer({ roles: { 1: 'standby', 2: 'voter' } }).tick(0).state, 'leader');
});

t.test('a candidate neither requests nor counts votes until its own is durable', async (t) => {
  const server = follower();
  server.isDiskStuck = true;
  server.hear({ term: 3 });
  t.same(server.tick().recipients, [1, 3], 'a pre-vote waits for no write');
  t.same(server.vote(1, { term: 4 }).recipients, []);
  server.vote(1, { term: 4 });
  t.equal(server.step({ type: 'persisted', write: 1 }).state, 'candidate');
  t.equal(server.step({ type: 'persisted', write: 2 }).state, 'leader');
});

t.test('only a vote that a voter grants in this very election counts', async (t) => {
  const roles = { ...fiveVoters, 6: 'standby' } as const;
  const server = preCandidate({ roles });
  server.vote(6).vote(1, { granted: false }).vote(1, { term: 2 }).vote(1, { term: 4 });
  t.same([server.state, server.status.votes], ['preCandidate', [2n]]);
  server.vote(1).vote(3);
  server.vote(6).vote(1, { granted: false }).vote(1, { term: 2 }).vote(1, { preVote: true });
  t.same([server.state, server.status.votes], ['candidate', [2n]]);
  t.same(server.vote(4).vote(4).status.votes, [2n, 4n]);
  t.same([server.vote(5).state, server.raft.term], ['leader', 3]);
  t.same([server.vote(1, { preVote: false }).state, server.status.votes], ['leader', []]);
});

t.test('a follower ignores a vote that arrives late', async (t) => {
  const server = preCandidate().hear().vote(1).vote(3);
  t.same([server.state, server.timerMs], ['follower', 1500]);
});

t.test('a response ends a pre-vote only if it proves a newer term', async (t) => {
  for (const [term, preVote, granted, ends] of [
    [3, true, false, false],
    [4, true, false, true],
    [4, true, true, false],
    [2, false, false, false],
    [3, false, false, true],
    [3, false, true, true],
  ] as const) {
    const { state, raft } = preCandidate().vote(1, { term, preVote, granted });
    t.same([state, raft.term], ends ? ['follower', term] : ['preCandidate', 2]);
  }
});

t.test('a pre-candidate yields once to a rival with a longer log or a lower id', async (t) => {
  t.equal(preCandidate().ask({}, 3).state, 'preCandidate');
  t.equal(preCandidate().ask({ lastIndex: 1 }, 1).state, 'preCandidate');
  t.equal(preCandidate().ask({ lastIndex: 3 }, 3).state, 'follower');
  t.equal(preCandidate().ask({ lastTerm: 3 }, 3).state, 'follower');
  t.equal(candidate().ask({ term: 4 }, 1).state, 'candidate');
  const server = preCandidate().ask({}, 1);
  t.same([server.state, server.timerMs], ['follower', 250]);
  t.equal(server.ask({ lastIndex: 1 }).timerMs, 250, 'an outdated third server does not hurry it');
  t.equal(server.tick().ask({}, 1).state, 'preCandidate');
  const paused = preCandidate({ quick }).ask({}, 1);
  t.equal(paused.tick(500).state, 'follower', 'it listens after a pause, like any follower');
});

t.test('an outdated candidate hurries a follower that has lost its leader', async (t) => {
  const outdated = { lastIndex: 1 };
  const lost = (ms: number) => follower().disconnect().wait(ms);
  t.equal(lost(400).ask(outdated).timerMs, 6.25);
  t.equal(lost(400).ask(outdated).disconnect().timerMs, 6.25, 'a repeated report changes nothing');
  t.equal(lost(424).ask(outdated).timerMs, 1, 'its own turn comes sooner');
  t.equal(lost(400).ask({ term: 1 }).timerMs, 25, 'the candidate has the whole log');
  t.equal(lost(300).ask({ ...outdated, disruptLeader: true }).timerMs, 125, 'its promise holds');
  t.equal(follower({ quick }).wait(400).ask(outdated).timerMs, 2.5, 'silence is enough if quick');
  t.equal(follower().wait(1000).ask(outdated).timerMs, 500);
  const leaderless = follower({ quick }).wait(400).ask({ preVote: false });
  t.equal(leaderless.ask(outdated).timerMs, 450, 'it has just voted');
});

t.test('TimeoutNow from the leader starts an election that may depose it', async (t) => {
  const server = follower().timeoutNow();
  t.same([server.state, server.recipients], ['candidate', [1, 3]]);
  t.same(server.sent[0]?.message, { ...request, preVote: false, disruptLeader: true });
});

t.test('TimeoutNow is ignored unless it names the term, leader and log of a voter', async (t) => {
  for (const [why, server] of Object.entries({
    'an older term': follower().timeoutNow({ term: 1 }),
    'another sender': follower().timeoutNow({}, 3),
    'no leader': new SingleServer().timeoutNow(),
    'another index': follower().timeoutNow({ lastIndex: 3 }),
    'another last term': follower().timeoutNow({ lastTerm: 1 }),
    'a standby': follower({ roles: { ...threeVoters, 2: 'standby' } }).timeoutNow(),
    'a witness': follower({ isWitness: true }).timeoutNow(),
    'no admission': follower({ awaitsAdmission: true }).timeoutNow(),
  })) {
    t.same([server.state, server.raft.term], ['follower', 2], why);
  }
  const { state, raft } = follower().timeoutNow({ term: 5 });
  t.same([state, raft.term], ['follower', 5], 'a newer term');
});

t.test('TimeoutNow is ignored during a gap in contact, and for as long afterwards', async (t) => {
  const obeys = (...gapsMs: number[]) => {
    const server = new SingleServer();
    for (const ms of gapsMs) server.hear().wait(ms);
    return server.timeoutNow().state === 'candidate';
  };
  t.same([obeys(500), obeys(501)], [true, false]);
  t.same([obeys(500, 0), obeys(501, 499), obeys(501, 500)], [true, false, true]);
});
