import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import { Log } from '../../src/raft/log.ts';
import { raftOptions } from '../../src/raft/options.ts';
import { maxBurst, Progress } from '../../src/raft/progress.ts';
import { majority, reachedByMajority } from '../../src/raft/quorum.ts';
import { capacity, Rounds } from '../../src/raft/rounds.ts';
import type { Entry, Role, SnapshotMeta } from '../../src/raft/types.ts';
import { testSeed } from '../support/settings.ts';
import { id, index, instant, members, term } from './cluster.ts';

const unlimited = Number.POSITIVE_INFINITY;

t.test('a majority is more than half', (t) => {
  t.same([1, 2, 3, 4, 5].map(majority), [1, 2, 2, 3, 3]);
  t.end();
});

t.test('reachedByMajority gives the highest number that a majority has reached', (t) => {
  t.equal(reachedByMajority([3, 3, 1]), 3);
  t.equal(reachedByMajority([1, 3, 1]), 1);
  t.equal(reachedByMajority([5, 1, 4, 2, 3]), 3);
  t.equal(reachedByMajority([4, 1, 2, 3]), 2);
  t.equal(reachedByMajority([7]), 7);
  t.equal(reachedByMajority([]), Number.NEGATIVE_INFINITY, 'there are no voters');
  t.end();
});

t.test('reachedByMajority gives the same result as counting, for random numbers', (t) => {
  const random = seededRandom(testSeed + 4);
  let wrong = 0;
  for (let round = 0; round < 2000; round++) {
    const values = Array.from({ length: random.int(1, 7) }, () => random.int(0, 6));
    const reached = reachedByMajority(values);
    const have = (value: number) => values.filter((other) => other >= value).length;
    if (have(reached) < majority(values.length)) wrong++;
    if (have(reached + 1) >= majority(values.length)) wrong++;
  }
  t.equal(wrong, 0);
  t.end();
});

function entry(at: number, inTerm: number, type: Entry['type'] = 'command', bytes = 8): Entry {
  return { index: index(at), term: term(inTerm), type, data: Buffer.alloc(bytes) };
}

function change(at: number, inTerm: number, roles: Record<number, Role>): Entry {
  return { ...entry(at, inTerm), type: 'change', data: encodeConfiguration(members(roles)) };
}

function meta(at: number, inTerm: number): SnapshotMeta {
  const configuration = members({ 1: 'voter' });
  return { index: index(at), term: term(inTerm), configuration, configurationIndex: index(1) };
}

t.test('an empty log ends at index 0 in term 0', (t) => {
  const log = new Log(undefined, []);
  t.same([log.firstIndex, log.lastIndex, log.lastTerm, log.durableIndex], [1, 0, 0, 0]);
  t.equal(log.termAt(index(0)), 0);
  t.equal(log.termAt(index(1)), undefined);
  t.same(log.configuration.configuration.servers, []);
  t.end();
});

t.test('a log knows the terms of the entries in memory and of its snapshot', (t) => {
  const log = new Log(meta(10, 3), [entry(9, 2), entry(10, 3), entry(11, 3)]);
  t.same(
    [8, 9, 10, 11, 12].map((at) => log.termAt(index(at))),
    [undefined, 2, 3, 3, undefined],
  );

  const bare = new Log(meta(10, 3), []);
  t.same([bare.firstIndex, bare.lastIndex, bare.lastTerm], [11, 10, 3]);
  t.end();
});

t.test('entries that are older than a snapshot of a leader are not part of the log', (t) => {
  const log = new Log(meta(10, 3), [entry(1, 1), entry(2, 1)]);
  t.same([log.firstIndex, log.lastIndex], [11, 10]);
  t.end();
});

t.test(
  'the newest configuration in the log is valid, and when it is removed, the one before is',
  (t) => {
    const log = new Log(undefined, [change(1, 1, { 1: 'voter' }), entry(2, 1)]);
    log.append(change(3, 1, { 1: 'voter', 2: 'spare' }));
    t.equal(log.configuration.index, 3);
    t.equal(log.configurationAt(index(2)).index, 1);
    log.truncateFrom(index(3));
    t.equal(log.configuration.index, 1);
    t.equal(log.configuration.configuration.servers.length, 1);
    t.end();
  },
);

t.test('after a snapshot the log still knows its configuration and all newer ones', (t) => {
  const log = new Log(undefined, [change(1, 1, { 1: 'voter' }), entry(2, 1), entry(3, 1)]);
  log.append(change(4, 1, { 1: 'voter', 2: 'spare' }));
  log.compact(meta(3, 1), 0, unlimited);
  t.equal(log.firstIndex, 4);
  t.equal(log.configurationAt(index(3)).index, 1);
  t.equal(log.configuration.index, 4);
  log.truncateFrom(index(4));
  t.equal(log.configuration.index, 1);
  t.end();
});

t.test('compact keeps the given number of entries before the snapshot', (t) => {
  const log = new Log(
    undefined,
    [1, 2, 3, 4, 5, 6].map((at) => entry(at, 1)),
  );
  log.compact(meta(5, 1), 2, unlimited);
  t.equal(log.firstIndex, 4);
  log.compact(meta(6, 1), 9, unlimited);
  t.equal(log.firstIndex, 4, 'removed entries stay removed');
  t.equal(log.lastIndex, 6);
  t.end();
});

t.test('compact keeps at most the given number of bytes before the snapshot', (t) => {
  const log = new Log(
    undefined,
    [1, 2, 3, 4, 5, 6].map((at) => entry(at, 1)),
  );
  const entryBytes = log.entry(index(1)).data.length;
  t.equal(log.bytesSinceSnapshot, 6 * entryBytes);
  log.compact(meta(5, 1), 9, 2 * entryBytes);
  t.equal(log.firstIndex, 4);
  t.equal(log.bytesSinceSnapshot, entryBytes);
  log.truncateFrom(index(6));
  t.equal(log.bytesSinceSnapshot, 0);
  t.end();
});

t.test('an entry is durable when its write is, unless it was replaced before', (t) => {
  const log = new Log(undefined, [entry(1, 1)]);
  log.append(entry(2, 1));
  log.append(entry(3, 1));
  log.writing(1);
  log.append(entry(4, 1));
  log.writing(2);
  log.truncateFrom(index(3));
  log.append(entry(3, 2));
  log.writing(3);
  t.equal(log.durableIndex, 1);
  log.written(1);
  t.equal(log.durableIndex, 2, 'entry 3 of term 2 is not on the disk');
  log.written(2);
  t.equal(log.durableIndex, 2);
  log.written(3);
  t.equal(log.durableIndex, 3);
  t.end();
});

t.test('when durable entries are replaced, the new ones are not durable yet', (t) => {
  const log = new Log(undefined, [entry(1, 1), entry(2, 1)]);
  log.truncateFrom(index(2));
  t.equal(log.durableIndex, 1);
  log.resetTo(meta(9, 2));
  t.equal(log.durableIndex, 0, 'the snapshot of the leader is not written yet');
  log.writing(1);
  log.written(1);
  t.equal(log.durableIndex, 9);
  t.end();
});

t.test('slice limits the number of entries and bytes, but returns at least one entry', (t) => {
  const log = new Log(
    undefined,
    [1, 2, 3, 4].map((at) => entry(at, 1, 'command', 16)),
  );
  const sizes = (from: number, entries: number, bytes: number) =>
    log.slice(index(from), entries, bytes).map((one) => one.index as number);
  t.same(sizes(1, 9, 999), [1, 2, 3, 4]);
  t.same(sizes(2, 2, 999), [2, 3]);
  t.same(sizes(1, 9, 40), [1, 2]);
  t.same(sizes(1, 9, 8), [1]);
  t.same(sizes(5, 9, 999), []);
  t.end();
});

t.test('conflictHintIndex finds an earlier entry that a leader of the term may have', (t) => {
  const log = new Log(
    undefined,
    [1, 1, 2, 4, 4].map((inTerm, i) => entry(i + 1, inTerm)),
  );
  t.equal(log.conflictHintIndex(index(9), term(4)), 5, 'the end of a shorter log');
  t.equal(log.conflictHintIndex(index(5), term(3)), 3, 'no entry of term 4');
  t.equal(log.conflictHintIndex(index(5), term(4)), 4, 'always an earlier entry');
  t.equal(log.conflictHintIndex(index(1), term(1)), 0);
  t.end();
});

t.test('only the newest rounds are remembered', (t) => {
  const rounds = new Rounds();
  t.equal(rounds.startedAt(0), undefined);
  const last = capacity + 904;
  for (let n = 1; n <= last; n++) rounds.begin(instant(n * 10), index(n));
  t.equal(rounds.startedAt(last), 10 * last);
  t.equal(rounds.startedAt(905), 9050);
  t.equal(rounds.startedAt(904), undefined, 'forgotten');
  t.equal(rounds.startedAt(last + 1), undefined, 'not begun');
  t.end();
});

t.test('newestBefore finds the newest round that began before an entry existed', (t) => {
  const rounds = new Rounds();
  for (const last of [5, 5, 7, 9]) rounds.begin(instant(0), index(last));
  t.same(
    [4, 5, 6, 7, 8, 9, 10].map((at) => rounds.newestBefore(index(at))),
    [0, 0, 2, 2, 3, 3, 4],
  );
  t.end();
});

function follower(): { progress: Progress; rounds: Rounds } {
  return { progress: new Progress(index(6), instant(0)), rounds: new Rounds() };
}

t.test('a response with a round proves contact at the start of that round', (t) => {
  const { progress, rounds } = follower();
  rounds.begin(instant(10), index(5));
  rounds.begin(instant(20), index(5));
  progress.responded(instant(30), 1, index(0), rounds);
  t.equal(progress.contactRound, 1);
  progress.responded(instant(31), 2, index(0), rounds);
  progress.responded(instant(32), 1, index(0), rounds);
  t.equal(progress.contactRound, 2, 'an older answer changes nothing');
  progress.responded(instant(33), 3, index(0), rounds);
  t.equal(progress.contactRound, 2, 'a round that never began proves nothing');
  t.end();
});

t.test(
  'without rounds, one response more than there were unanswered messages proves contact',
  (t) => {
    const { progress, rounds } = follower();
    const send = (at: number) => progress.sent(instant(at), rounds.begin(instant(at), index(5)));
    send(10);
    t.equal(progress.contactRound, 0);
    progress.responded(instant(11), 0, index(0), rounds);
    t.equal(progress.contactRound, 1);
    send(20);
    send(30);
    const read = rounds.begin(instant(40), index(5));
    progress.probeFrom(read, instant(40));
    progress.sent(instant(40), read);
    progress.responded(instant(41), 0, index(0), rounds);
    progress.responded(instant(42), 0, index(0), rounds);
    t.ok(progress.contactRound < read, 'both answers may belong to earlier messages');
    progress.responded(instant(43), 0, index(0), rounds);
    t.equal(progress.contactRound, read);
    t.end();
  },
);

t.test('if responses may be lost, several heartbeats are sent at once', (t) => {
  const { progress, rounds } = follower();
  for (let n = 0; n < maxBurst - 1; n++)
    progress.sent(instant(n), rounds.begin(instant(n), index(5)));
  progress.probeFrom(rounds.begin(instant(100), index(5)), instant(100));
  t.equal(progress.burst(instant(149), 50), 1, 'one during the first heartbeat interval');
  t.equal(progress.burst(instant(150), 50), maxBurst, 'one more than there are without an answer');
  progress.sent(instant(100), rounds.current);
  progress.probeFrom(rounds.current, instant(100));
  t.equal(progress.burst(instant(150), 50), 1, 'one when the largest burst would not be enough');
  progress.responded(instant(151), 1, index(0), rounds);
  t.equal(progress.burst(instant(200), 50), 1, 'always one if the answers have rounds');
  t.end();
});

t.test('a leader stops sending after a number of unanswered messages or bytes', (t) => {
  const options = raftOptions({ id: id(1), maxInflightMessages: 2, maxInflightBytes: 100 });
  const { progress } = follower();
  progress.advanceMatch(index(5), instant(0));
  progress.becomePipeline();
  t.ok(progress.hasCapacity(options));
  progress.addInflight(index(6), 10, instant(1));
  progress.addInflight(index(8), 10, instant(2));
  t.notOk(progress.hasCapacity(options));
  t.equal(progress.next, 9);
  progress.advanceMatch(index(7), instant(5));
  t.ok(progress.hasCapacity(options), 'the first message was answered');
  t.equal(progress.responseMs, 4, 'the time until its answer');
  progress.addInflight(index(9), 90, instant(6));
  t.notOk(progress.hasCapacity(options));
  progress.advanceMatch(index(9), instant(14));
  t.ok(progress.hasCapacity(options));
  t.equal(progress.responseMs, 4.5, 'the average with the time of the newest answered message');
  t.end();
});

t.test('after a broken connection the leader continues after the last acknowledged entry', (t) => {
  const { progress } = follower();
  progress.becomeUnreachable();
  t.equal(progress.next, 6, 'unchanged if the follower has acknowledged nothing');
  progress.advanceMatch(index(5), instant(0));
  progress.becomePipeline();
  progress.addInflight(index(20), 10, instant(1));
  progress.becomeUnreachable();
  t.equal(progress.next, 6);
  t.equal(progress.reachable, false);
  t.end();
});
