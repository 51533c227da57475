import type { Entry } from './types.ts';

/** Describes commands and snapshots to Raft, so that Raft can treat their bytes as opaque. */
export interface StateFormat {
  /** The snapshot of the initial state, before any entry. */
  readonly emptySnapshot: Uint8Array;
  /**
   * Returns whether this entry uses a newer format that some servers cannot decode. Such servers
   * can still read a snapshot that covers the entry.
   */
  isExtension(entry: Entry): boolean;
  createGate(): SnapshotGate;
}

/**
 * Observes the entries passed to the state machine, and indicates when its state can be captured in
 * a snapshot.
 */
export interface SnapshotGate {
  readonly isOpen: boolean;
  applied(entry: Entry): void;
  /** Called when the state machine is restored from a snapshot. */
  restored(): void;
}

/**
 * The trivial format: every server can decode every entry, and a snapshot can be taken after any of
 * them.
 */
export const plainFormat: StateFormat = {
  emptySnapshot: new Uint8Array(),
  isExtension: () => false,
  createGate: () => ({ isOpen: true, applied: () => {}, restored: () => {} }),
};
