import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import type { EntriesWanted, Event } from '../../src/raft/events.ts';
import { Raft, raftOptions } from '../../src/raft/raft.ts';
import { released } from '../../src/raft/released-entry.ts';
import { plainFormat } from '../../src/raft/state-format.ts';
import type { Entry, Index, Instant, ServerId, Term } from '../../src/raft/types.ts';

const term = 1 as Term;
const now = 0 as Instant;
const vote = { term, votedFor: undefined };
const self = { id: 1n as ServerId, address: 'host1', role: 'voter' as const };
const servers = [self, { ...self, id: 2n as ServerId, address: 'host2' }];

t.test('a server that starts with a long log takes no snapshot before it has applied it', (t) => {
  const entries: Entry[] = [
    { index: 1 as Index, term, type: 'change', data: encodeConfiguration({ servers }) },
    { index: 2 as Index, term, type: 'command', data: Buffer.alloc(64) },
  ];
  const options = raftOptions({ id: 1n as ServerId, snapshotThresholdBytes: 8 });
  const start = { now, vote, snapshot: undefined, entries };
  const raft = new Raft(options, start, seededRandom(1));
  t.equal(raft.step({ type: 'tick' }, now).takeSnapshot, undefined);
  t.end();
});

t.test('damaged files need a new snapshot, even if nothing was written since the last one', (t) => {
  const snapshot = {
    index: 7 as Index,
    term,
    configurationIndex: 1 as Index,
    configuration: { servers },
  };
  const options = raftOptions({ id: 1n as ServerId });
  const start = { now, vote, snapshot, entries: [] };
  const raft = new Raft(options, start, seededRandom(1));
  t.equal(raft.step({ type: 'tick' }, now).takeSnapshot, undefined);
  t.equal(raft.step({ type: 'filesDamaged' }, now).takeSnapshot?.index, 7);
  t.equal(raft.step({ type: 'tick' }, now).takeSnapshot, undefined, 'one at a time');
  raft.step({ type: 'snapshotTaken', meta: undefined }, now);
  t.equal(raft.step({ type: 'filesDamaged' }, now).takeSnapshot?.index, 7, 'even after a failure');
  raft.step({ type: 'snapshotTaken', meta: snapshot, sizeBytes: 1 }, now);
  t.equal(raft.step({ type: 'tick' }, now).takeSnapshot, undefined, 'one is enough');
  t.end();
});

t.test('entries that are only on the disk are applied when they are read', (t) => {
  const change = { type: 'change' as const, data: encodeConfiguration({ servers: [self] }) };
  const whole = (index: number, rest: Pick<Entry, 'data' | 'type'>): Entry => ({
    index: index as Index,
    term,
    ...rest,
  });
  const command = { type: 'command' as const, data: Buffer.alloc(64) };
  const older = [
    whole(1, change),
    released(whole(2, command), plainFormat),
    released(whole(3, command), plainFormat),
  ];
  const start = { now, vote, snapshot: undefined, entries: [whole(4, command)], older };
  const raft = new Raft(raftOptions({ id: self.id }), start, seededRandom(1));
  const applied: number[] = [];
  const wanted: EntriesWanted[] = [];
  const step = (event: Event): void => {
    const effects = raft.step(event, now);
    applied.push(...effects.apply.map(({ entry }) => entry.index));
    wanted.push(...effects.readEntries);
    if (effects.persist) step({ type: 'persisted', write: effects.persist.write });
  };
  step({ type: 'tick' });
  t.same(applied, [1], 'the first one is in memory');
  t.same([wanted.length, wanted[0]?.from, wanted[0]?.to], [1, 2, 1n]);
  t.equal(raft.transition.ready, false, 'a leader has to apply them first');
  step({ type: 'entriesRead', to: self.id, from: 2 as Index, entries: [whole(2, command)] });
  t.same(applied, [1, 2]);
  t.equal(wanted[1]?.from, 3);
  step({ type: 'entriesRead', to: self.id, from: 3 as Index, entries: [whole(3, command)] });
  t.same(applied, [1, 2, 3, 4, 5]);
  t.equal(raft.transition.ready, true);
  t.end();
});

t.test('the first snapshot after a start has only the oldest part of a long log', (t) => {
  const configuration = encodeConfiguration({ servers: [self] });
  const entries: Entry[] = [{ index: 1 as Index, term, type: 'change', data: configuration }];
  for (let index = 2; index <= 20; index++) {
    entries.push({ index: index as Index, term, type: 'command', data: Buffer.alloc(1024) });
  }
  const options = raftOptions({ id: self.id, snapshotThresholdBytes: 4096 });
  const raft = new Raft(options, { now, vote, snapshot: undefined, entries }, seededRandom(1));
  const applied: number[] = [];
  const snapshots: number[] = [];
  const step = (event: Event): void => {
    const effects = raft.step(event, now);
    applied.push(...effects.apply.map(({ entry }) => entry.index));
    if (effects.takeSnapshot !== undefined) {
      snapshots.push(effects.takeSnapshot.index);
      t.equal(effects.takeSnapshot.index, applied.at(-1), 'nothing newer is applied yet');
    }
    if (effects.persist) step({ type: 'persisted', write: effects.persist.write });
  };
  step({ type: 'tick' });
  // The snapshot is taken during replay, at entry 13 of 20. That is the first point at which the
  // rest of the log (7 entries of 1 KiB) is less than twice the 4 KiB snapshot threshold.
  t.same(snapshots, [13]);
  t.equal(raft.transition.ready, false);
  step({ type: 'tick' });
  t.equal(applied.at(-1), 21);
  t.equal(raft.transition.ready, true, 'the rest does not wait for the snapshot');
  t.same(snapshots, [13], 'one at a time');
  const meta = { index: 13 as Index, term, configuration: { servers: [self] } };
  step({ type: 'snapshotTaken', meta: { ...meta, configurationIndex: 1 as Index }, sizeBytes: 1 });
  t.same(snapshots, [13, 21]);
  t.end();
});
