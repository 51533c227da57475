import type { Index, Instant, ServerId, Term } from '../base/ids.ts';
import type { Configuration, Entry, EntryName, Role, Server } from '../protocol/log.ts';

export type { Configuration, Entry, EntryName, Index, Instant, Role, Server, ServerId, Term };

/** Describes a snapshot. It replaces all entries up to `index`. `configuration` is the newest one in these entries. */
export interface SnapshotMeta {
  readonly index: Index;
  readonly term: Term;
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
}

/** The content of a snapshot. It is read in chunks, because it may be too large for the memory. */
export interface SnapshotData {
  readonly sizeBytes: number;
  /** Reads the content, uncompressed. Each call starts at the beginning. */
  chunks(): AsyncIterable<Uint8Array>;
  /** Frees what the snapshot holds. A second call does nothing. */
  release(): void;
}

export interface Snapshot {
  readonly meta: SnapshotMeta;
  readonly data: SnapshotData;
}

/**
 * The current term and the vote in it. Both must be on the disk before they are used (Raft paper, figure 2:
 * currentTerm, votedFor).
 */
export interface Vote {
  readonly term: Term;
  readonly votedFor: ServerId | undefined;
}
