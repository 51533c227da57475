import t from 'tap';
import { loadInto } from '../../src/raft/load.ts';
import type { Loaded, RaftStore, StateMachine } from '../../src/raft/ports.ts';
import type { Snapshot, SnapshotMeta } from '../../src/raft/types.ts';
import { index, members, TestSnapshotData, term } from './cluster.ts';

function metaAt(at: number): SnapshotMeta {
  const configuration = members({ 1: 'voter' });
  return { index: index(at), term: term(1), configuration, configurationIndex: index(1) };
}

interface Outcome {
  readonly restored: readonly number[];
  readonly loaded: Loaded;
  readonly unreleased: number;
}

/**
 * Loads a server's state from a fake store.
 * @param early the index of the last entry in the checkpoint, which the store offers before it has
 * loaded the log, or undefined if there is no checkpoint
 * @param found the index of the snapshot that the store finds in each load attempt
 */
async function start(
  early: number | undefined,
  found: readonly (number | undefined)[],
  isDamaged = false,
): Promise<Outcome> {
  const restored: number[] = [];
  const all: TestSnapshotData[] = [];
  const open = (): TestSnapshotData => {
    const data = new TestSnapshotData({ index: 0, commands: 0 });
    all.push(data);
    return data;
  };
  let attempt = 0;
  const store: Pick<RaftStore, 'load' | 'openSnapshot'> = {
    load: async (onSnapshot) => {
      const at = found[attempt++];
      if (early !== undefined && attempt === 1) onSnapshot?.({ meta: metaAt(early), data: open() });
      const snapshot = at === undefined ? undefined : metaAt(at);
      return { vote: { term: term(1), votedFor: undefined }, snapshot, entries: [] };
    },
    openSnapshot: async () => open(),
  };
  const machine: Pick<StateMachine, 'restore'> = {
    restore: async ({ meta }: Snapshot) => {
      restored.push(meta.index);
      if (isDamaged && restored.length === 1) throw new Error('damaged');
    },
  };
  const loaded = await loadInto(machine as StateMachine, store as RaftStore);
  return { restored, loaded, unreleased: all.filter(({ released }) => !released).length };
}

t.test('the databases are loaded while the log is read', async (t) => {
  const { loaded, restored, unreleased } = await start(7, [7]);
  t.same([loaded.snapshot?.index, restored, unreleased], [7, [7], 0]);
});

t.test('when the log does not lead on from them, others take their place', async (t) => {
  t.same((await start(7, [5])).restored, [7, 5]);
  t.same((await start(7, [undefined])).restored, [7, 0], 'the log begins with the first entry');
  t.same((await start(undefined, [undefined])).restored, []);
});

t.test('when they are damaged, the store is asked again', async (t) => {
  const { loaded, restored } = await start(7, [7, 5], true);
  t.same([loaded.snapshot?.index, restored], [5, [7, 5]]);
});
