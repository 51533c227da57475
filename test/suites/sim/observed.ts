import { describeTransition } from '../../../src/raft/describe.ts';
import type { Transition } from '../../../src/raft/events.ts';
import type { RaftStore, StateMachine } from '../../../src/raft/ports.ts';
import type { ServerId, SnapshotData } from '../../../src/raft/types.ts';
import type { CheckpointedMachine } from '../../../src/vfs/checkpoint/checkpoint-port.ts';
import type { HostClock } from './host-clock.ts';
import type { Surroundings } from './surroundings.ts';

/** The context for observing one host. */
export interface Watch {
  readonly id: ServerId;
  readonly around: Surroundings;
  /**
   * Runs a check. If it throws, the simulation fails even if the code under test would catch the
   * error.
   */
  readonly check: (run: () => void) => void;
}

/**
 * Wraps a Raft store so that the invariant checkers are notified of everything that it reports as
 * durable.
 * @param lives returns whether the simulated process is still running. Its promise chains keep
 * running after it has exited, and their writes must not reach the disk that the restarted process
 * uses.
 */
export function observedStore(
  store: RaftStore,
  { id, around, check }: Watch,
  lives: () => boolean,
): RaftStore {
  const { checkers } = around;
  return {
    ...(store.space === undefined ? {} : { space: store.space }),
    load: async () => {
      const loaded = await store.load();
      around.log(id, () => `loaded ${loaded.entries.length} entries, term ${loaded.vote.term}`);
      checkers.loaded(id, loaded);
      return loaded;
    },
    persist: async (write) => {
      if (!lives()) return new Promise(() => {});
      around.persisting(id, write);
      checkers.persisting(id, write);
      await store.persist(write);
      around.log(id, () => `durable: write ${write.write}`);
      checkers.persisted(id, write.write);
    },
    writeSnapshot: async (snapshot) => {
      const written = await store.writeSnapshot(snapshot);
      around.log(id, () => `snapshot of ${snapshot.meta.index} is on disk`);
      // The driver tolerates a failed snapshot, so run this through `check`. Otherwise a violation
      // would be mistaken for such a failure and ignored.
      check(() => checkers.snapshotWritten(id, snapshot.meta));
      return written;
    },
    readEntries: (from, bytes) => store.readEntries(from, bytes),
    openSnapshot: (meta) => {
      around.shipping(id, meta);
      return store.openSnapshot(meta);
    },
    receiveSnapshot: (meta, chunks) => {
      around.receiving(id, meta);
      return store.receiveSnapshot(meta, chunks);
    },
    close: () => store.close(),
  };
}

/** Wraps the state machine on Raft's side, where the consensus invariants are checked. */
export function observedByRaft(
  machine: StateMachine,
  { id, around }: Watch,
  onTransition: (transition: Transition) => void,
): StateMachine {
  const { checkers } = around;
  let leads = false;
  return {
    apply: (entries) => {
      around.applying(id, entries);
      checkers.applied(id, entries);
      machine.apply(entries);
    },
    transition: (transition) => {
      around.log(id, () => describeTransition(transition));
      checkers.transition(id, transition);
      onTransition(transition);
      machine.transition(transition);
      const led = leads;
      leads = transition.state === 'leader';
      if (leads && !led) around.elected(id);
    },
    takeSnapshot: () => machine.takeSnapshot(),
    restore: (snapshot) => machine.restore(snapshot),
  };
}

/**
 * Wraps the state machine on the main thread, where an entry counts as acknowledged once it is
 * applied. Each snapshot takes a different time to read, so an older snapshot may finish after a
 * newer one.
 */
export function observedOnMain(
  machine: CheckpointedMachine,
  { id, around }: Watch,
  clock: HostClock,
  restoreMs: () => number,
): CheckpointedMachine {
  return {
    apply: (entries) => {
      around.checkers.acknowledged(entries);
      machine.apply(entries);
      around.applied(id);
    },
    transition: (transition) => machine.transition(transition),
    takeSnapshot: () => machine.takeSnapshot(),
    restore: async ({ meta, data }) => {
      await machine.restore({ meta, data: slowly(data, clock, restoreMs()) });
      around.restored(id, meta);
    },
  };
}

function slowly(data: SnapshotData, clock: HostClock, restoreMs: number): SnapshotData {
  return {
    sizeBytes: data.sizeBytes,
    async *chunks() {
      if (restoreMs > 0) await new Promise<void>((resolve) => clock.after(restoreMs, resolve));
      yield* data.chunks();
    },
    release: () => data.release(),
  };
}
