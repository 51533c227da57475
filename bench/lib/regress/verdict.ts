import { spreadOf } from '../comparison/report.ts';

/** One figure in every round, for each of the three builds. Lower is better. */
export interface Rounds {
  readonly checkout: readonly number[];
  readonly before: readonly number[];
  /** A second copy of `before`. */
  readonly control: readonly number[];
}

export interface Verdict {
  /** The checkout's figure divided by that of `before`, as the median of the rounds. */
  readonly ratio: number;
  /** The control's figure, likewise. */
  readonly control: number;
  readonly isWorse: boolean;
}

const tolerance = 1.1;
const maxRuns = 3;

/**
 * The checkout is worse if it takes a tenth more than each copy of the earlier build, and is further
 * from both than they are from each other.
 */
export function verdictOf({ checkout, before, control }: Rounds): Verdict {
  const ratio = medianRatio(checkout, before);
  const noise = medianRatio(control, before);
  const least = Math.min(ratio, medianRatio(checkout, control));
  return { ratio, control: noise, isWorse: least > Math.max(tolerance, noise, 1 / noise) };
}

/**
 * Concludes from a figure's runs so far. Each process gets its own machine code and heap, so a single
 * run can be off by chance, and so can its control.
 */
export function conclusionOf(runs: readonly Verdict[]): 'worse' | 'not worse' | 'run again' {
  if (runs.filter(({ isWorse }) => isWorse).length >= 2) return 'worse';
  const isSuspect = runs.every(({ ratio }) => ratio > tolerance);
  return isSuspect && runs.length < maxRuns ? 'run again' : 'not worse';
}

function medianRatio(above: readonly number[], below: readonly number[]): number {
  // A figure that does not apply to a workload is 0 in all builds.
  const ratios = above.map((one, i) => (one === below[i] ? 1 : one / (below[i] ?? Number.NaN)));
  return spreadOf(ratios).median;
}
