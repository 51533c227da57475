import t from 'tap';
import { Progress } from '../../src/raft/progress.ts';
import { Rounds } from '../../src/raft/rounds.ts';
import { testOptions } from './cluster.ts';

const options = testOptions(1n, { maxInflightMessages: 2, maxInflightBytes: 100 });

/** Returns the progress of a follower that has entries up to 5, and a full window up to 9. */
function pipelined(): Progress {
  const progress = new Progress(6, 0);
  progress.advanceMatch(5, 0);
  progress.becomePipeline();
  progress.addInflight(7, 60, 10);
  progress.addInflight(9, 60, 20);
  return progress;
}

/** Returns rounds 1 to 3, which began at 10, 20 and 30 ms, when the log ended at 5, 6 and 7. */
function threeRounds(): Rounds {
  const rounds = new Rounds();
  for (const round of [1, 2, 3]) rounds.begin(10 * round, 4 + round);
  return rounds;
}

t.test('nothing is assumed about a follower before it responds', (t) => {
  const progress = new Progress(6, 7);
  const flags = Object.keys(progress).filter((key) => progress[key] === true);
  t.same(flags, ['reachable']);
  t.same([progress.needsEntryProof, progress.knownExtensions], [false, 0]);
  t.equal(progress.burst(1000, 100), 1);
  t.end();
});

t.test('a follower keeps up if it responds, and has caught up or advanced', (t) => {
  for (const [lastIndex, since, followedAt] of [
    [5, { heardAt: 100 }, 200],
    [6, { heardAt: 150 }, 100],
    [9, { heardAt: 150, match: 6 }, 200],
    [5, { heardAt: 99 }, 100],
    [5, { heardAt: 150, refusesAcknowledged: true }, 100],
  ]) {
    const progress = pipelined();
    progress.checkProgress(100, lastIndex);
    Object.assign(progress, since).checkProgress(200, 9);
    t.equal(progress.followedAt, followedAt);
  }
  t.end();
});

t.test('a follower that has lost entries is probed from its last acknowledgement', (t) => {
  const progress = Object.assign(pipelined(), { refusesAcknowledged: true });
  progress.forgetMatch();
  const expected = { state: 'probe', match: 0, next: 6, lostEntries: true };
  t.has(progress, { ...expected, refusesAcknowledged: false });
  t.end();
});

t.test('a broken connection stops entries, but does not end a snapshot', (t) => {
  const progress = pipelined();
  progress.becomeUnreachable();
  t.same([progress.state, progress.probeEnd, progress.hasCapacity(options)], ['probe', 5, false]);
  progress.becomeSnapshot(8);
  progress.becomeUnreachable();
  t.same([progress.state, progress.hasCapacity(options)], ['snapshot', false]);
  progress.responded(30, 0, 5, new Rounds());
  t.same([progress.reachable, progress.heardAt], [true, 30]);
  t.end();
});

t.test('a follower with a full disk is offered one entry, if there is one', (t) => {
  for (const [lastIndex, probeEnd] of [
    [9, 6],
    [5, 5],
  ]) {
    const progress = pipelined();
    progress.awaitSpace(lastIndex);
    t.has(progress, { state: 'probe', next: 6, probeEnd });
  }
  t.end();
});

t.test('messages from before a change of state are neither waited for nor timed', (t) => {
  for (const become of ['becomeProbe', 'becomePipeline', 'becomeSnapshot']) {
    const progress = pipelined();
    progress[become](8);
    progress.advanceMatch(7, 50);
    t.equal(progress.responseMs, undefined);
    progress.becomePipeline();
    t.ok(progress.hasCapacity(options));
  }
  t.end();
});

t.test('the pipeline resumes after the probe or the match, whichever is later', (t) => {
  for (const [probeEnd, next] of [
    [undefined, 6],
    [4, 6],
    [8, 9],
  ]) {
    const progress = Object.assign(pipelined(), { probeEnd });
    progress.becomePipeline();
    t.equal(progress.next, next);
  }
  t.end();
});

t.test('an acknowledgement frees the messages that it covers completely', (t) => {
  const progress = pipelined();
  t.same([progress.advanceMatch(5, 30), progress.advanceMatch(4, 30)], [false, false]);
  t.equal(progress.advanceMatch(6, 30), true);
  t.same([progress.hasCapacity(options), progress.responseMs], [false, undefined]);
  progress.advanceMatch(7, 30);
  t.same([progress.hasCapacity(options), progress.responseMs, progress.next], [true, 20, 10]);
  progress.advanceMatch(12, 48);
  t.same([progress.responseMs, progress.next], [21, 13]);
  progress.addInflight(13, 100, 50);
  t.notOk(progress.hasCapacity(options));
  t.end();
});

t.test('a new snapshot transfer does not rely on the keepalives of the last one', (t) => {
  const progress = Object.assign(pipelined(), { sendsKeepalives: true });
  progress.becomeSnapshot(8);
  t.equal(progress.sendsKeepalives, false);
  t.end();
});

t.test('the round trip is timed by the echoes of known rounds', (t) => {
  const [progress, rounds] = [new Progress(6, 0), threeRounds()];
  progress.responded(36, 2, 0, rounds);
  progress.responded(40, 4, 0, rounds);
  progress.responded(54, 3, 0, rounds);
  t.same([progress.roundTripMs, progress.knownExtensions], [17, 1]);
  progress.reportsStanding = true;
  t.equal(progress.knownExtensions, 2);
  t.end();
});

t.test('once a follower stops echoing rounds, only a new entry proves contact', (t) => {
  const [progress, rounds] = [new Progress(6, 0), threeRounds()];
  progress.responded(31, 1, 5, rounds);
  progress.responded(31, 1, 5, rounds);
  t.notOk(progress.needsEntryProof);
  progress.probeFrom(3, 30);
  progress.responded(32, 0, 5, rounds);
  t.same([progress.needsEntryProof, progress.contactRound], [true, 1]);
  progress.responded(33, 0, 7, rounds);
  t.equal(progress.contactRound, 2);
  t.end();
});

t.test('later messages do not restart the count of responses', (t) => {
  const [progress, rounds] = [new Progress(6, 0), threeRounds()];
  progress.responded(5, 0, 0, rounds);
  progress.sent(10, 1);
  progress.sent(20, 2);
  progress.responded(21, 0, 0, rounds);
  t.equal(progress.contactRound, 1);
  progress.sent(30, 3);
  t.same([progress.burst(129, 100), progress.burst(130, 100)], [1, 2]);
  progress.responded(131, 0, 0, rounds);
  t.equal(progress.contactRound, 1);
  progress.responded(132, 0, 0, rounds);
  t.equal(progress.contactRound, 3);
  t.end();
});

t.test('a follower that echoes rounds gets no bursts of heartbeats', (t) => {
  const [progress, rounds] = [new Progress(6, 0), threeRounds()];
  for (const round of [1, 2, 3]) progress.sent(10 * round, round);
  progress.responded(31, 1, 0, rounds);
  progress.probeFrom(3, 31);
  t.equal(progress.burst(1000, 100), 1);
  t.end();
});
