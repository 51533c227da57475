import type { Index, Instant, ServerId, Term } from '../base/ids.ts';
import type { Configuration, Entry, EntryName, Role, Server } from '../protocol/log.ts';

export type { Configuration, Entry, EntryName, Index, Instant, Role, Server, ServerId, Term };

/**
 * Describes a snapshot, which replaces all entries up to `index`. `configuration` is the latest one
 * among those entries.
 */
export interface SnapshotMeta {
  readonly index: Index;
  readonly term: Term;
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
}

/** The contents of a snapshot. They are read in chunks, because they may not fit in memory. */
export interface SnapshotData {
  readonly sizeBytes: number;
  /** Streams the uncompressed contents. Each call starts from the beginning. */
  chunks(): AsyncIterable<Uint8Array>;
  /**
   * Like `chunks`, but each chunk is only valid until the next one is requested, so that reading
   * produces no garbage.
   */
  transientChunks?(): AsyncIterable<Uint8Array>;
  /** Frees the snapshot's resources. Idempotent. */
  release(): void;
}

export interface Snapshot {
  readonly meta: SnapshotMeta;
  readonly data: SnapshotData;
}

/**
 * The current term and the vote cast in it. Both must be durable before they are acted on (Raft
 * paper, figure 2: currentTerm, votedFor).
 */
export interface Vote {
  readonly term: Term;
  readonly votedFor: ServerId | undefined;
}
