import type { Invariant } from './invariants.ts';
import type { ScenarioName } from './scenarios.ts';
import type { WorldSettings } from './world-settings.ts';

/** A single replacement in a source file. */
export interface Patch {
  /** The text to replace, which must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

/** A bug that a developer could plausibly introduce. */
export interface Plantable {
  /** The path of the source file, relative to the repository root. */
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
   * Where to look for the bug: in a directed scenario, in one kind of simulation with random
   * faults, or in the simulator of run-forming.ts or copies/. Defaults to `registers`. Name a scenario if
   * random faults need more than a few seeds to find the bug.
   */
  readonly world?: ScenarioName | WorldSettings['kind'] | 'forming' | 'copies';
  /**
   * Set if finding the bug usually takes more than ten seeds, in which case only `.ci/nightly`
   * searches for it.
   */
  readonly isRare?: true;
}
