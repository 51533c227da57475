import t from 'tap';
import { loadInto } from '../../src/raft/load.ts';
import type { RaftStore, StateMachine } from '../../src/raft/ports.ts';
import { plainFormat } from '../../src/raft/state-format.ts';
import type { Snapshot, SnapshotMeta } from '../../src/raft/types.ts';
import { index, members, TestSnapshotData, term } from './cluster.ts';

function metaIn(inTerm: number): SnapshotMeta {
  const configuration = members({ 1: 'voter' });
  return { index: index(7), term: term(inTerm), configuration, configurationIndex: index(1) };
}

/** Loads from a store that offers a snapshot of term 1 early, and then settles on `found`. */
function load(found: SnapshotMeta | undefined, restore: StateMachine['restore']) {
  const open = () => new TestSnapshotData({ index: 7, commands: 0 });
  const store: Pick<RaftStore, 'load' | 'openSnapshot'> = {
    load: async (onSnapshot) => {
      onSnapshot?.({ meta: metaIn(1), data: open() });
      return { vote: { term: term(2), votedFor: undefined }, snapshot: found, entries: [] };
    },
    openSnapshot: async () => open(),
  };
  const format = { ...plainFormat, emptySnapshot: Buffer.from('empty') };
  return loadInto({ restore } as StateMachine, store as RaftStore, format);
}

t.test('a snapshot of the same index from another term replaces the early one', async (t) => {
  const terms: number[] = [];
  await load(metaIn(2), async ({ meta }) => void terms.push(meta.term));
  t.same(terms, [1, 2]);
});

t.test('an early snapshot that proves unusable is replaced by the empty state', async (t) => {
  const restored: Snapshot[] = [];
  await load(undefined, async (snapshot) => void restored.push(snapshot));
  const chunks: Uint8Array[] = [];
  for await (const chunk of restored[1]?.data.chunks() ?? []) chunks.push(chunk);
  t.same([String(Buffer.concat(chunks)), restored[1]?.data.sizeBytes], ['empty', 5]);
  const configuration = { servers: [] };
  t.same(restored[1]?.meta, { index: 0, term: 0, configuration, configurationIndex: 0 });
});

t.test('loading fails if the snapshot cannot be restored twice', async (t) => {
  for (const [error, message] of [
    [new Error('damaged'), /damaged/],
    [undefined, /cannot be loaded/],
  ] as const) {
    let attempts = 0;
    const restore = () => (++attempts > 2 ? Promise.resolve() : Promise.reject(error));
    await t.rejects(load(metaIn(1), restore), message);
    t.equal(attempts, 2);
  }
});
