import t from 'tap';
import { peer, SingleServer } from './single-server.ts';

const nonce = 2 ** 30;
const outdated = () => new SingleServer().step({ type: 'outdated' });
const reply = ({ sent }: SingleServer) => sent.at(-1).message;
const consent = (number: number) => ({ granted: false, consent: number });
const asking = (admissionNonce: number) => ({ standing: { promiseMs: 400, admissionNonce } });
const echoes = ({ sent }: SingleServer) =>
  sent.flatMap(({ message }) => (message.kind === 'appendEntries' && message.admits) || []);

t.test('an outdated server consents where it would have voted', async (t) => {
  const server = outdated().wait(1000);
  t.has(server.raft.transition, { awaitsAdmission: true, isOutdated: true });
  t.has(reply(server.ask()), consent(nonce));
  t.has(reply(server.ask({ lastIndex: 1 })), consent(undefined));
  t.has(reply(server.ask({ inquiry: 7 })), { ...consent(undefined), denial: 7 });
  t.has(reply(server.ask({ preVote: false })), consent(nonce));
  t.has(reply(server.ask({ preVote: false }, 1)), consent(undefined), 'once in a term');
  const lost = new SingleServer({ awaitsAdmission: true }).step({ type: 'outdated' }).wait(1000);
  t.has(reply(lost.ask()), consent(undefined), 'a damaged log is no older copy');
});

t.test('consents elect a leader only together with every other voter', async (t) => {
  const server = outdated().tick(2000);
  t.equal(server.vote(1).state, 'preCandidate');
  t.equal(server.vote(3, consent(7)).state, 'candidate');
  t.equal(server.vote(3, consent(7)).state, 'candidate');
  t.equal(server.vote(1).state, 'leader');
  t.notOk(server.raft.transition.awaitsAdmission);
  t.same(echoes(server.ack(3, { ...asking(7), lastIndex: 2 })), [], 'it has not caught up');
  t.same(echoes(server.ack(3, asking(7))), [7]);
  t.same([server.status.lastIndex, server.status.commitIndex], [3, 3], 'it counts at once');
});

t.test('consents elect no leader against a standby', async (t) => {
  const server = new SingleServer({ roles: { 2: 'voter', 3: 'standby' }, inquiryMs: 100 });
  server.tick(0).step({ type: 'outdated' }).tick(2000);
  t.same([server.state, server.recipients], ['preCandidate', [3]]);
  t.equal(server.vote(3, { granted: false }).tick(5000).state, 'preCandidate');
  t.equal(server.vote(3).vote(3).state, 'leader');

  const roles = { 1: 'voter', 2: 'voter', 3: 'standby' };
  const second = new SingleServer({ roles }).tick(2000).vote(1, consent(7));
  t.same([second.state, second.tick(100).recipients], ['preCandidate', [1, 3]]);
  t.equal(second.vote(3).state, 'candidate');
});

t.test('a restarted sole voter asks its standbys before it leads', async (t) => {
  const started = (role: string, setup = {}) =>
    new SingleServer({ roles: { 2: 'voter', 3: role }, inquiryMs: 100, ...setup }).tick(0);
  const server = started('standby');
  t.same([server.state, server.recipients], ['follower', [3]]);
  server.vote(3, { term: 3, preVote: true, denial: reply(server).inquiry });
  t.equal(server.tick(50).state, 'leader');
  const alone = started('standby', { electionTimeoutMs: 60_000 });
  t.same([alone.tick(2999).state, alone.tick(1).state], ['follower', 'leader']);
  t.equal(started('spare').state, 'leader');
});

t.test('a consent beside a majority admits nobody', async (t) => {
  const server = new SingleServer().tick(2000).vote(1).vote(3, consent(7)).vote(1);
  t.equal(server.state, 'leader');
  t.equal(server.ack(3, asking(7)).status.commitIndex, 0);
});

t.test('the news ends a candidacy, but not a leadership that has committed', async (t) => {
  t.equal(new SingleServer().tick(2000).vote(1).step({ type: 'outdated' }).state, 'follower');
  t.equal(new SingleServer().lead().step({ type: 'outdated' }).state, 'follower');
  const leader = new SingleServer().lead(1).step({ type: 'outdated' });
  t.same([leader.state, leader.effects.persist.isAdmitted], ['leader', true]);
});

t.test(
  "the news does not take an elector's support from a leader that has committed",
  async (t) => {
    const isOutdatedAfter = (votes: boolean, leaderCommit: number) => {
      const server = new SingleServer().wait(1000);
      if (votes) server.ask({ preVote: false, term: 9 }, 1);
      const entries = [{ index: 3, term: 9, type: 'barrier', data: Buffer.alloc(8) }];
      server.hear({ term: 9, entries, leaderCommit }).step({ type: 'outdated' });
      return server.raft.transition.awaitsAdmission === true;
    };
    t.notOk(isOutdatedAfter(true, 3));
    t.ok(isOutdatedAfter(false, 3), 'it has not voted for that leader');
    t.ok(isOutdatedAfter(true, 2), 'the leader has committed nothing in its term');
    t.ok(isOutdatedAfter(true, 4), 'it has not caught up');
  },
);

t.test('a returning server yields to a running cluster with another history', async (t) => {
  const isWithdrawn = (server: SingleServer, index: number, term: number) =>
    server.step({ type: 'ledElsewhere', from: peer(1), entry: { index, term } }).raft.transition
      .contradiction !== undefined;
  const inTerm9 = () => {
    const entries = [{ index: 3, term: 9, type: 'barrier', data: Buffer.alloc(8) }];
    return new SingleServer().hear({ term: 9, entries });
  };
  const returning = () => inTerm9().tick(5000);
  t.ok(isWithdrawn(returning(), 3, 5));
  t.ok(isWithdrawn(returning(), 40, 5));
  t.notOk(isWithdrawn(returning(), 2, 2));
  t.notOk(isWithdrawn(returning(), 3, 9));
  t.notOk(isWithdrawn(returning(), 3, 10), 'its own entry was never committed');
  t.notOk(isWithdrawn(inTerm9(), 3, 5), 'it has a leader of its own');
});
