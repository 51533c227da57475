import t from 'tap';
import { maxTermSkip } from '../../src/raft/terms.ts';
import { SingleServer } from './single-server.ts';

/** Its draws are 501. */
const restarted = (setup = {}) => new SingleServer({ maxTermSkip: 1000, ...setup });
const nextTerm = (server: SingleServer) =>
  server.tick(5000).vote(1, { term: server.raft.term + 1 }).raft.term;

t.test('a restarted server campaigns in a random term, once', async (t) => {
  const server = restarted();
  t.has(server.tick(2000).sent[0].message, { term: 3, preVote: true, skipsTerms: true });
  t.has(server.vote(1).sent[0].message, { term: 503, preVote: false, skipsTerms: true });
  t.equal(nextTerm(server), 504);
  t.equal(restarted({ roles: { 2: 'voter' } }).tick(0).raft.term, 3, 'unless it is alone');
});

t.test('a restarted server votes only in a random term', async (t) => {
  const real = { preVote: false };
  t.ok(restarted().wait(1000).grants({ skipsTerms: true }));
  t.ok(
    restarted()
      .wait(1000)
      .grants({ ...real, term: 77, skipsTerms: true }),
  );
  t.notOk(restarted().wait(1000).grants(real));
  const server = restarted().wait(1000);
  t.same([server.grants({ lastIndex: 1 }), server.raft.term], [false, 2]);
  t.same([server.grants({ term: 2 }), server.raft.term], [true, 2]);
  t.same([server.grants(), server.raft.term], [false, 504]);
  t.ok(server.grants({ ...real, term: 505 }));
});

t.test('a candidate tries again at once from the term that a voter has drawn', async (t) => {
  const server = restarted().tick(2000).vote(1, { term: 504, granted: false });
  t.has(server.sent[0].message, { term: 505, preVote: true });
});

t.test('a follower that has heard from a majority skips no terms', async (t) => {
  const server = restarted().hear();
  t.has(server.sent[0], { to: { id: 3n }, message: { term: 2, preVote: true } });
  t.same(server.wait(999).hear().recipients, [1]);
  t.same(server.wait(1).hear().recipients, [3, 1]);
  t.equal(nextTerm(server.vote(3, { term: 2, granted: false })), 3);
  t.equal(nextTerm(restarted().hear()), 503, 'the leader alone may be a deposed one');
  t.equal(nextTerm(restarted().hear().vote(3, { term: 3, granted: false })), 503);
});

t.test('a term that was drawn after the restart ends the check', async (t) => {
  const transfer = { preVote: false, disruptLeader: true };
  const grantsNext = (server: SingleServer) => {
    server.ask({ ...transfer, term: 77, skipsTerms: true }, 1);
    server.ask({ ...transfer, term: 77, skipsTerms: true }, 1);
    return server.grants({ ...transfer, term: 78 });
  };
  t.ok(grantsNext(restarted().hear({}, 1)));
  t.notOk(grantsNext(restarted()), 'the request may be older than this process');
});

t.test('a transfer that a voter rejects is repeated once, in a drawn term', async (t) => {
  const server = restarted().hear().vote(3, { term: 2, granted: false }).timeoutNow();
  t.has(server.sent[0].message, { term: 3, disruptLeader: true, skipsTerms: undefined });
  server.vote(3, { granted: false });
  t.has(server.sent[0].message, { term: 504, disruptLeader: true, skipsTerms: true });
  t.same(server.vote(3, { granted: false }).sent, []);
  t.equal(server.vote(1, { term: 504 }).state, 'leader');
});

t.test('a server that has missed any number of skips follows at once', async (t) => {
  const term = 2 + 1_000_000 * maxTermSkip;
  t.has(restarted().hear({ term }).raft.transition, { term, leader: { id: 1n } });
  t.equal(restarted().hear().hear({ term }).raft.term, term);
});
