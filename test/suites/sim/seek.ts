import type { Invariant } from './invariants.ts';
import { runPlanted } from './plant.ts';
import { plantedBugs } from './planted-bugs.ts';

/** The seed that found a planted bug. */
export interface Found {
  /** Seeds are tried in order, starting at 1. */
  readonly seed: number;
  readonly invariant: Invariant;
}

/** The result of the search for one bug. */
export interface Search {
  readonly found: Found | undefined;
  /**
   * Failures other than the violations that the planted bug is expected to cause, one per seed.
   * They do not count as finding the bug.
   */
  readonly otherFailures: readonly string[];
  readonly cpuSeconds: number;
}

/** Runs up to `seeds` seeds until one finds the bug. */
async function seek(name: string, seeds: number): Promise<Search> {
  const bug = plantedBugs[name];
  if (bug === undefined) throw new Error(`no bug is called ${name}`);
  const args = [name, String(seeds)];
  const { code, out, err } = await runPlanted(bug, 'test/suites/sim/planted-run.ts', { args });
  if (code !== 0) throw new Error(`${name}: ${err}`);
  return JSON.parse(out);
}

/**
 * Searches for several bugs, `parallel` at a time and with up to `seeds` seeds each, and reports
 * each result.
 */
export async function seekAll(
  names: readonly string[],
  seeds: number,
  onResult: (name: string, search: Search) => void,
  parallel = 2,
): Promise<void> {
  const left = [...names];
  const search = async () => {
    for (let name = left.shift(); name !== undefined; name = left.shift()) {
      onResult(name, await seek(name, seeds));
    }
  };
  await Promise.all(Array.from({ length: parallel }, search));
}
