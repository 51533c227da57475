import type { Loaded, RaftStore, StateMachine } from './ports.ts';
import { plainFormat, type StateFormat } from './state-format.ts';
import type { Index, Snapshot, SnapshotMeta, Term } from './types.ts';

/** A snapshot that the machine loads. */
interface Restore {
  readonly meta: SnapshotMeta;
  /** Resolves to the reason if the machine cannot load it. */
  readonly failure: Promise<unknown>;
}

/** Loads the log, and the newest snapshot into the machine. */
export async function loadInto(
  machine: StateMachine,
  store: RaftStore,
  format = plainFormat,
): Promise<Loaded> {
  for (let attempt = 1; ; attempt++) {
    // The machine may load a snapshot while the log is read.
    const begun: Restore[] = [];
    const loaded = await store.load((snapshot) => void begun.push(begin(machine, snapshot)));
    const { snapshot: meta } = loaded;
    const [early] = begun;
    let failure = await early?.failure;
    if (meta === undefined) {
      // The log does not lead on from the snapshot that the machine has loaded.
      if (early !== undefined) await machine.restore(emptySnapshot(format));
      return loaded;
    }
    if (early?.meta.index !== meta.index || early.meta.term !== meta.term) {
      failure = await begin(machine, { meta, data: await store.openSnapshot(meta) }).failure;
    }
    if (failure === undefined) return loaded;
    // The store may have removed what turned out to be damaged. Then it has an older snapshot.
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

/** The state before the first entry. */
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
