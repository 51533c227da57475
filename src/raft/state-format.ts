import type { Entry } from './types.ts';

/** Describes commands and snapshots to Raft, so that Raft can treat their bytes as opaque. */
export interface StateFormat {
  /** The snapshot of the initial state, before any entry. */
  readonly emptySnapshot: Uint8Array;
  /**
   * Returns the number of the extension that a server must know to decode this entry, or 0 if every
   * server can. Any server can still read a snapshot that covers the entry.
   */
  extensionOf(entry: Entry): number;
  /**
   * Returns the entry's size before compression, which determines the memory and time that it takes
   * to apply. Snapshots are scheduled by weight.
   */
  weightOf(entry: Entry): number;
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
  extensionOf: () => 0,
  weightOf: ({ data }) => data.length,
  createGate: () => ({ isOpen: true, applied: () => {}, restored: () => {} }),
};
