import type { Invariant } from './invariants.ts';

/** A change of one place in a source file. */
export interface Patch {
  /** The old text. It must be in the file exactly once. */
  readonly find: string;
  readonly replace: string;
}

/** A bug that a developer could make. */
export interface Plantable {
  /** The path of the source file, from the root of the repository. */
  readonly file: string;
  readonly patches: readonly Patch[];
  /** What goes wrong in a cluster with this bug. */
  readonly why: string;
}

/** A bug that the simulator must find. */
export interface PlantedBug extends Plantable {
  /** The bug counts as found only when a seed violates one of these invariants. */
  readonly violates: readonly Invariant[];
  /** Only seeds that are multiples of this number run the changed code. */
  readonly step?: number;
  /** The bug is in the founding of a cluster, which has a simulator of its own: `run-forming.ts`. */
  readonly forming?: true;
  /** The bug is in the client library: its seeds run the world `once`. */
  readonly once?: true;
  /** The bug is in concurrent transactions: its seeds are those of the world `concurrent` whose rule has this text in its name. */
  readonly rule?: string;
  /** How many seeds are enough to find the bug. CI looks for the bugs that have this number. */
  readonly within?: number;
}
