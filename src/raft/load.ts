import type { Loaded, RaftStore, StateMachine } from './ports.ts';
import { plainFormat, type StateFormat } from './state-format.ts';
import type { Index, Snapshot, SnapshotMeta, Term } from './types.ts';

/** A snapshot restore in progress. */
interface Restore {
  readonly meta: SnapshotMeta;
  /** Resolves to the error if the restore fails, and to undefined otherwise. */
  readonly failure: Promise<unknown>;
}

/** Loads the log, and restores the state machine from the latest snapshot. */
export async function loadInto(
  machine: StateMachine,
  store: RaftStore,
  format = plainFormat,
): Promise<Loaded> {
  for (let attempt = 1; ; attempt++) {
    // Start restoring the snapshot while the log is still being read, to shorten startup.
    const begun: Restore[] = [];
    const loaded = await store.load((snapshot) => void begun.push(begin(machine, snapshot)));
    const { snapshot: meta } = loaded;
    const [early] = begun;
    let failure = await early?.failure;
    if (meta === undefined) {
      // It turned out that there is no usable snapshot. If one was already restored while the log
      // was being read, undo that by resetting the state machine to its empty state.
      if (early !== undefined) await machine.restore(emptySnapshot(format));
      return loaded;
    }
    if (early?.meta.index !== meta.index || early.meta.term !== meta.term) {
      failure = await begin(machine, { meta, data: await store.openSnapshot(meta) }).failure;
    }
    if (failure === undefined) return loaded;
    // Retry once: the store may have removed the corrupt snapshot, leaving an older one.
    if (attempt > 1) throw failure;
  }
}

function begin(machine: StateMachine, snapshot: Snapshot): Restore {
  const failure = machine.restore(snapshot).then(
    () => undefined,
    (error: unknown) => error ?? new Error('the snapshot cannot be loaded'),
  );
  void failure.then(() => snapshot.data.release());
  return { meta: snapshot.meta, failure };
}

/** Returns a snapshot of the initial state, before any entry. */
function emptySnapshot({ emptySnapshot: content }: StateFormat): Snapshot {
  const index = 0 as Index;
  return {
    meta: { index, term: 0 as Term, configuration: { servers: [] }, configurationIndex: index },
    data: {
      sizeBytes: content.length,
      async *chunks() {
        yield content;
      },
      release: () => {},
    },
  };
}
