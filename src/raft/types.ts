import type { Index, Instant, ServerId, Term } from '../base/ids.ts';
import type { FiledChanges, HeldFile } from '../pages/checkpoint-port.ts';
import type { Configuration, Entry, EntryName, Role, Server } from '../protocol/log.ts';
import type { SharedPart } from '../pages/page-slice.ts';

export type { Configuration, Entry, EntryName, Index, Instant, Role, Server, ServerId, Term };

/** Describes a snapshot. It replaces all entries up to `index`. `configuration` is the newest one in these entries. */
export interface SnapshotMeta {
  readonly index: Index;
  readonly term: Term;
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
}

/** See `SnapshotData.changesSince`. */
export type ChangesSince = (earlier: EntryName | undefined) => AsyncIterable<Uint8Array>;

/** @param changes what to read. Undefined: the whole content */
export type SharedDependencies = (
  changes: { readonly since: EntryName | undefined } | undefined,
) => AsyncIterable<Uint8Array | SharedPart>;

/** The content of a snapshot. It is read in chunks, because it may be too large for the memory. */
export interface SnapshotData {
  readonly sizeBytes: number;
  /** Reads the content, uncompressed. Each call starts at the beginning. */
  chunks(): AsyncIterable<Uint8Array>;
  /**
   * What has changed since the snapshot that ends with the entry `earlier`: see protocol/page-changes.ts. When that snapshot is
   * unknown, everything. Absent: the source of this snapshot cannot tell.
   * Each chunk has memory of its own, which the reader may keep.
   */
  readonly changesSince?: ChangesSince | undefined;
  /**
   * The same content for another thread of this process: most pages are not copied. The thread copies each part before `release`.
   * Absent: use `chunks` and `changesSince`.
   */
  readonly sharedParts?: SharedDependencies | undefined;
  /** Keeps the pages where they are, beyond `release`. Absent: they cannot be read one by one. */
  readonly holdFile?: (() => HeldFile) | undefined;
  /**
   * What the source of this snapshot wants to know when its pages are in a checkpoint: the places of all, or of those that have changed
   * since it was told last. Absent: nothing.
   */
  readonly places?: 'all' | 'changed' | undefined;
  /** Tells the source these places. */
  readonly filed?: ((changes: FiledChanges) => void) | undefined;
  /** Frees the pages or the file of the snapshot. A second call does nothing. */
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
