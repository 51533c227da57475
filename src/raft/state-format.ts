import type { Entry } from './types.ts';

/** Answers Raft's questions about commands and snapshots, so that Raft never reads their bytes. */
export interface StateFormat {
  /** The content of a snapshot before the first entry. */
  readonly emptySnapshot: Uint8Array;
  /** Some servers cannot read this entry. They can read a snapshot that covers it. */
  isExtension(entry: Entry): boolean;
  createGate(): SnapshotGate;
}

/** Follows the entries that the state machine gets, and says when a snapshot can hold its state. */
export interface SnapshotGate {
  readonly isOpen: boolean;
  applied(entry: Entry): void;
  /** The state machine gets a snapshot. */
  restored(): void;
}

/** Every server reads every entry, and a snapshot can follow each. */
export const plainFormat: StateFormat = {
  emptySnapshot: new Uint8Array(),
  isExtension: () => false,
  createGate: () => ({ isOpen: true, applied: () => {}, restored: () => {} }),
};
