import type { Invariant } from './invariants.ts';
import { runPlanted } from './plant.ts';
import { plantedBugs } from './planted-bugs.ts';

/** The seed that found a planted bug. */
export interface Found {
  /** The search counts up from seed 1. */
  readonly seed: number;
  readonly invariant: Invariant;
}

/** The result of the search for one bug. */
export interface Search {
  readonly found: Found | undefined;
  /** Seeds that failed for a reason that the bug does not name, and so do not count. */
  readonly otherFailures: readonly string[];
  readonly cpuSeconds: number;
}

/** Runs up to `seeds` seeds until one finds the bug. */
async function seek(name: string, seeds: number): Promise<Search> {
  const bug = plantedBugs[name];
  if (bug === undefined) throw new Error(`no bug is called ${name}`);
  const args = [name, String(seeds)];
  const { code, out, err } = await runPlanted(bug, 'test/sim/planted-run.ts', { args });
  if (code !== 0) throw new Error(`${name}: ${err}`);
  return JSON.parse(out);
}

/** Looks for several bugs, `parallel` at a time and each in up to `seeds` seeds, and reports each result. */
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
