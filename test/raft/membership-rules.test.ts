import t from 'tap';
import { describeConfiguration } from '../../src/raft/describe.ts';
import type { Change } from '../../src/raft/events.ts';
import type { RaftOptions } from '../../src/raft/raft.ts';
import { plainFormat } from '../../src/raft/state-format.ts';
import type { Entry } from '../../src/raft/types.ts';
import { id, term } from './cluster.ts';
import { entryAt, type Roles } from './marked-entries.ts';
import { bootstrapped, SingleServer } from './single-server.ts';

const serverOf = (roles: Roles, setup = {}) => new SingleServer(bootstrapped(roles, setup));
const withSpare: Roles = { 1: 'voter', 2: 'spare' };
const two: Roles = { 1: 'voter', 2: 'voter' };
const promotion: Change = { kind: 'assign', id: id(2), role: 'voter' };
const remove = (n: number): Change => ({ kind: 'remove', id: id(n), force: true });
const replace = (n: number, by: number) => ({ kind: 'replace', id: id(n), by: id(by) }) as const;

/** Returns why the change was refused, or else the members that the server now has. */
function outcome({ raft, steps }: SingleServer): string {
  const refusal = steps.flatMap(({ settle }) => settle).find((one) => one.outcome === 'refused');
  return refusal?.why ?? describeConfiguration(raft.transition.configuration);
}

t.test('a new server needs its own id and address, and cannot replace the only voter', (t) => {
  const cases: [Roles, Change, string][] = [
    [withSpare, { kind: 'add', id: id(3), address: 's2' }, 'duplicateServerAddress'],
    [withSpare, replace(3, 4), 'badServerId'],
    [withSpare, replace(2, 1), 'duplicateServerId'],
    [withSpare, replace(1, 3), 'lastVoter'],
    [withSpare, replace(2, 3), '1 voter, 3 spare'],
    [two, replace(2, 3), '1 voter, 3 spare'],
  ];
  for (const [roles, change, expected] of cases) {
    const leader = serverOf(roles).lead();
    leader.ack(2);
    t.equal(outcome(leader.change(change)), expected);
  }
  t.end();
});

t.test('a follower does not judge a change, since its members may be outdated', (t) => {
  const follower = serverOf(two);
  t.equal(outcome(follower.change(remove(3))), 'notLeader');
  t.end();
});

t.test('a witness may remove any server, except for the only voter', (t) => {
  for (const [roles, removed, expected] of [
    [withSpare, 2, '1 voter'],
    [withSpare, 1, 'lastVoter'],
    [two, 1, '2 voter'],
  ] as const) {
    const leader = serverOf(roles, { isWitness: true }).lead();
    if (roles === two) leader.ack(2, {}, true);
    t.equal(outcome(leader.change(remove(removed))), expected);
  }
  t.end();
});

t.test('a removal is refused when the other voter turns out to be a witness', (t) => {
  const leader = serverOf(two).lead();
  t.equal(outcome(leader.change(remove(1))), '1 voter, 2 voter');
  t.equal(outcome(leader.ack(2, {}, true)), 'lastVoter');
  t.end();
});

t.test('a server that may not decode the log joins after a snapshot that covers it', (t) => {
  const format = { ...plainFormat, extensionOf: ({ type }: Entry) => Number(type === 'command') };
  const add = { kind: 'add', id: id(3), address: 's3' } as const;
  const cases: [Change, boolean, string][] = [
    [add, true, '1 voter, 2 spare, 3 spare'],
    [replace(2, 3), true, '1 voter, 3 spare'],
    [{ ...add, knowsExtensions: true }, false, '1 voter, 2 spare, 3 spare'],
    [remove(2), false, '1 voter'],
  ];
  for (const [change, waits, expected] of cases) {
    const leader = serverOf(withSpare, { format }).lead();
    leader.propose();
    leader.change(change);
    t.equal(outcome(leader), waits ? '1 voter, 2 spare' : expected);
    const meta = leader.effects.takeSnapshot;
    t.equal(meta?.index, waits ? 3 : undefined);
    t.equal(outcome(leader.step({ type: 'snapshotTaken', meta })), expected);
  }
  t.end();
});

t.test('a change makes no progress during a leadership transfer', (t) => {
  const leader = serverOf({ ...withSpare, 3: 'voter' }).lead();
  leader.ack(3);
  leader.change(promotion);
  leader.step({ type: 'transfer', ticket: 3, to: id(3) });
  t.equal(outcome(leader.ack(2)), '1 voter, 2 spare, 3 voter');
  t.end();
});

t.test('a leader that was being demoted can make itself a voter again', (t) => {
  const entries = [entryAt(1, two), entryAt(2, { 1: 'standby', 2: 'voter' })];
  const leader = serverOf(two, { entries }).lead();
  leader.change({ kind: 'assign', id: id(1), role: 'voter' });
  t.equal(outcome(leader.ack(2)), '1 voter, 2 voter');
  t.equal(leader.raft.term, term(2));
  t.end();
});

/**
 * Promotes a spare, which must first reach entry 2, while the log grows by one entry before each of
 * its responses. A response is the delay since the last one and the entry that the spare has.
 */
function catchUp(responses: number[][], options: Partial<RaftOptions> = {}, more = {}): string[] {
  const leader = serverOf(withSpare, options).lead();
  leader.change(promotion);
  return responses.map(([delayMs = 0, last]) => {
    leader.propose();
    leader.now += delayMs;
    leader.receive(2, `appendEntriesResult term=2 round=1 last=${last}`, more);
    return outcome(leader).replace('1 voter, 2 ', '');
  });
}

t.test('a spare is promoted after a quick round, or when it has the whole log', (t) => {
  t.strictSame(catchUp([[999, 1]]), ['spare']);
  t.strictSame(catchUp([[999, 2]]), ['voter']);
  t.strictSame(catchUp([[1000, 3]]), ['voter']);
  const slow = [1000, 2];
  t.strictSame(catchUp([slow, [0, 2], [999, 3]]), ['spare', 'spare', 'voter']);
  t.end();
});

t.test('a promotion fails when its last round is slow', (t) => {
  const options = { maxCatchUpRounds: 2 };
  const [slow, unfinished] = [
    [1000, 2],
    [1000, 1],
  ];
  t.strictSame(catchUp([unfinished], options), ['spare']);
  t.strictSame(catchUp([slow, [1000, 3]], options), ['spare', 'noConnection']);
  t.strictSame(catchUp([slow, [999, 2], [1, 2]], options), ['spare', 'spare', 'noConnection']);
  t.end();
});

t.test('a spare that awaits admission is not promoted', (t) => {
  const standing = { promiseMs: 0, admissionNonce: 7 };
  t.strictSame(catchUp([[0, 3]], {}, { standing }), ['spare']);
  t.end();
});

t.test('a removed standby gets messages for one election timeout, and a spare none', (t) => {
  for (const role of ['standby', 'spare'] as const) {
    const leader = serverOf({ 1: 'voter', 2: role }).lead();
    leader.change(remove(2));
    t.strictSame(leader.tickAt(2900).recipients, role === 'spare' ? [] : [2]);
    t.strictSame(leader.tickAt(3000).recipients, []);
  }
  t.end();
});

t.test('a leader that removes itself still tells a server that it has removed before', (t) => {
  const leader = serverOf({ ...two, 3: 'standby' }).lead();
  leader.ack(2);
  leader.change(remove(3));
  leader.ack(2);
  t.equal(outcome(leader.change(remove(1))), '2 voter');
  t.ok(leader.tickAt(2100).recipients.includes(3));
  t.end();
});

t.test('a removed leader names its successor rather than append an entry for a read', (t) => {
  const leader = serverOf(two).lead();
  leader.ack(2, { standing: undefined });
  leader.change(remove(1));
  leader.step({ type: 'read', ticket: 3 });
  // After a response without a round, only a new entry could confirm the read.
  leader.receive(2, 'appendEntriesResult term=2 last=3');
  t.equal(leader.sent.at(-1)?.message.kind, 'timeoutNow');
  t.end();
});
