import type { Invariant } from './invariants.ts';
import type { ScenarioName } from './scenarios.ts';
import type { WorldSettings } from './world-settings.ts';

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
  /**
   * Where to look for the bug: in a directed scenario, in one kind of world with random faults, or in
   * the simulator of run-forming.ts. The default is `registers`. Name a scenario if random faults need
   * more than a few seeds.
   */
  readonly world?: ScenarioName | WorldSettings['kind'] | 'forming';
  /** The search usually takes more than ten seeds, so CI leaves it to `.ci/nightly`. */
  readonly isRare?: true;
}
