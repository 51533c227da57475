import type { Applied, Persist } from '../../../src/raft/events.ts';
import type { ServerId, SnapshotMeta } from '../../../src/raft/types.ts';
import type { Checkers } from './checkers.ts';

/** The callbacks through which simulated hosts report their activity. */
export interface Surroundings {
  readonly checkers: Checkers;
  /** Adds a line to the trace. `line` is called only if the trace is kept. */
  log(id: ServerId, line: () => string): void;
  /** Fails the run because an invariant was violated. */
  fail(error: unknown): void;
  /** Called when the server exits because of an error. */
  fatal(id: ServerId, error: unknown): void;
  /** Called when the server has loaded its state from disk and is participating in the cluster. */
  started(id: ServerId): void;
  /** Called when the server becomes leader. */
  elected(id: ServerId): void;
  /** Called when the server submits a write to its disk. */
  persisting(id: ServerId, write: Persist): void;
  /** Called when the server proposes a command to Raft. */
  proposing(id: ServerId): void;
  /** Called when Raft passes committed entries to the state machine. */
  applying(id: ServerId, entries: readonly Applied[]): void;
  /** Called when the server opens its snapshot, usually to send it to a peer. */
  shipping(id: ServerId, meta: SnapshotMeta): void;
  /** Called when the server starts receiving a snapshot from a peer. */
  receiving(id: ServerId, meta: SnapshotMeta): void;
  /**
   * Called when the state machine has applied the entries, or has queued them until a snapshot is
   * restored.
   */
  applied(id: ServerId): void;
  /** Called when the state machine has restored a snapshot. */
  restored(id: ServerId, meta: SnapshotMeta): void;
}
