import type { EntryName } from '../../protocol/log.ts';
import { headOf, headOfDatabase } from '../../protocol/snapshot-content.ts';
import type { StateMachine } from '../../raft/ports.ts';
import type { Snapshot, SnapshotData } from '../../raft/types.ts';
import { bytesOfSlice, type PageSlice } from './page-slice.ts';

/*
 * The interface between the store, which owns the checkpoint, and the replica, which owns the
 * databases. Raft only decides when a snapshot is taken or restored, and passes the `SnapshotData`
 * through.
 */

/**
 * The state of all databases after a given log entry was applied. The storage layer reads it to
 * write a checkpoint. Its pages are pinned, meaning that they stay readable and unchanged, until
 * `release` is called.
 */
export interface PinnedState {
  /** The size that this state would have as a snapshot. */
  readonly sizeBytes: number;
  readonly databaseCount: number;
  /**
   * Selects which pages the storage layer must list, with their locations in the checkpoint file,
   * when it calls `placed`: all pages, or only those that changed since the previous call.
   * Undefined if no locations are needed.
   */
  readonly wantsLocations: 'all' | 'changed' | undefined;
  /**
   * Yields the pages that have changed since the log entry `earlier`. If the state at that entry is
   * unknown, yields all pages in order instead.
   *
   * The slices of one database are yielded consecutively. An unchanged database has one empty
   * slice, or is named in `PageSlice.unchanged`. A database that does not appear has been deleted.
   */
  changesSince(earlier: EntryName | undefined): AsyncIterable<PageSlice>;
  /**
   * Reports that this state has been written to a checkpoint, along with the locations of its pages
   * in that file.
   */
  placed(locations: NewLocations): void;
  /** Unpins the state. Idempotent. */
  release(): void;
}

/** Wraps a `PinnedState` so that it can pass through Raft as snapshot data. */
export class StateSnapshot implements SnapshotData {
  readonly state: PinnedState;
  readonly sizeBytes: number;

  constructor(state: PinnedState) {
    this.state = state;
    this.sizeBytes = state.sizeBytes;
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    yield headOf(this.state.databaseCount);
    for await (const slice of this.state.changesSince(undefined)) {
      if (slice.numbers[0] === 1) yield headOfDatabase(slice);
      if (slice.numbers.length > 0) yield bytesOfSlice(slice);
    }
  }

  release(): void {
    this.state.release();
  }
}

/** The locations of database pages in a newly written checkpoint. `path` is the checkpoint file. */
export interface NewLocations {
  readonly path: string;
  /**
   * For each database, `pages` is a flat array with three numbers for every page whose location has
   * changed: the page number, its block number in the checkpoint file, and its checksum.
   */
  readonly databases: Iterable<{ readonly name: string; readonly pages: Uint32Array }>;
  /** The blocks of the previous checkpoint that this one no longer uses. */
  readonly replaced: Uint32Array;
  /**
   * Signals that the caller will no longer read pages from these locations. Until then, the
   * checkpoint file's blocks that hold them are not reused.
   */
  release(): void;
}

/**
 * The locations of a snapshot's pages, which let a server read them on demand instead of all at
 * startup.
 */
export interface HeldCheckpoint {
  readonly path: string;
  readonly databases: Iterable<CheckpointedDatabase>;
  /**
   * Signals that the caller will no longer read pages from this checkpoint. Until then, the blocks
   * that hold its pages are not reused.
   */
  release(): void;
}

export interface CheckpointedDatabase {
  /** The database name, decoded as Latin-1. */
  readonly name: string;
  readonly pageCount: number;
  /**
   * A flat array with two numbers for each page: its block number in the checkpoint file, and its
   * checksum. A block number of 0 means that the page was never written.
   */
  readonly locations: Uint32Array;
}

/** The checkpoint operations that the store provides to the replica. */
export interface CheckpointStore {
  /**
   * Pins and returns the checkpoint that holds the pages of one of this store's snapshots, or
   * undefined if there is none.
   */
  holdCheckpoint(data: SnapshotData): HeldCheckpoint | undefined;
}

/** The checkpoint operations that the replica provides to the store. */
export interface CheckpointedMachine extends StateMachine {
  /**
   * Captures the current state for a snapshot. The storage layer can write a checkpoint from the
   * result only if it is a `StateSnapshot`.
   */
  takeSnapshot(): SnapshotData;
  /**
   * Replaces the entire state with that of the snapshot.
   * @param checkpoint a checkpoint with the same pages as the snapshot, which saves reading the
   * snapshot. The state machine must release it.
   */
  restore(snapshot: Snapshot, checkpoint?: HeldCheckpoint): Promise<void>;
}
