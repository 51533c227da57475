import type { EntryName } from '../protocol/log.ts';
import { headOf, headOfDatabase } from '../protocol/snapshot-content.ts';
import type { StateMachine } from '../raft/ports.ts';
import type { Snapshot, SnapshotData } from '../raft/types.ts';
import { bytesOfSlice, type PageSlice } from './page-slice.ts';

/*
 * The port between the store, which has the checkpoint, and the replica, which has the databases. Raft only says when a snapshot is taken or
 * restored, and passes its `SnapshotData` on.
 */

/** The databases after one entry, as the store makes a checkpoint of them. They stay pinned until `release`. */
export interface PinnedState {
  /** The size as a snapshot. */
  readonly sizeBytes: number;
  readonly databaseCount: number;
  /** The pages whose places `placed` has to get: all, or those that have changed since it was called last. Undefined: none. */
  readonly wantsPlaces: 'all' | 'changed' | undefined;
  /**
   * The pages that have changed since the state after the entry `earlier`. When that state is unknown, all pages in their order. The slices of a
   * database follow each other. A database without changes has one slice without pages, and a database without a slice is gone.
   */
  changesSince(earlier: EntryName | undefined): AsyncIterable<PageSlice>;
  /** A checkpoint has this state now. */
  placed(places: NewPlaces): void;
  /** A second call does nothing. */
  release(): void;
}

/** A `PinnedState` on its way through Raft. */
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

/** Where the pages of a newer checkpoint are. */
export interface NewPlaces {
  readonly path: string;
  /** For each page that has moved three numbers: its own, that of its block, and the checksum of its content. */
  readonly databases: readonly { readonly name: string; readonly pages: Uint32Array }[];
  /** Blocks of the checkpoint before that this one does not need. */
  readonly replaced: Uint32Array;
  /** Nobody reads these pages any more. Until then they stay in the file. */
  release(): void;
}

/** Where the pages of a snapshot are: a server can read them when it needs them, and not all at its start. */
export interface HeldCheckpoint {
  readonly path: string;
  readonly databases: readonly CheckpointedDatabase[];
  /** Nobody reads these pages any more. Until then they stay in the file. */
  release(): void;
}

export interface CheckpointedDatabase {
  /** One character for each byte. */
  readonly name: string;
  readonly pageCount: number;
  /** For each page its block, and the checksum of its content. Block 0: the page was never written. */
  readonly places: Uint32Array;
}

/** The store's end of the port. */
export interface CheckpointStore {
  /** The checkpoint with the pages of a snapshot of this store. Undefined: there is none. */
  holdCheckpoint(data: SnapshotData): HeldCheckpoint | undefined;
}

/** The replica's end of the port. */
export interface CheckpointedMachine extends StateMachine {
  /** The store makes checkpoints only of a `StateSnapshot`. */
  takeSnapshot(): SnapshotData;
  /** @param checkpoint has the same pages, so the snapshot need not be read. The machine releases it */
  restore(snapshot: Snapshot, checkpoint?: HeldCheckpoint): Promise<void>;
}
