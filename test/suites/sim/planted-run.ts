/**
 * `planted-run.ts BUG SEEDS` runs seeds until one violates an invariant that the planted bug is
 * expected to break, and prints a `Search` as JSON. seek.ts runs this program in a copy of the code
 * that contains the bug.
 */
import { runCopies } from './copies/run-copies.ts';
import { invariantOf } from './invariants.ts';
import { plantedBugs } from './planted-bugs.ts';
import { runForming } from './run-forming.ts';
import { runSeed } from './run-seed.ts';
import { type ScenarioName, scenarios } from './scenarios.ts';
import type { Found, Search } from './seek.ts';
import type { Plan } from './world.ts';

/**
 * Give up after this many seeds have failed in a way that the planted bug does not list in
 * `violates`. That list is then probably wrong.
 */
const maxOtherFailures = 10;
/**
 * A seed of the cluster formation simulator takes only a few milliseconds, so its seed limit is
 * multiplied by this factor.
 */
const formingFactor = 200;
const copiesFactor = 10;

const [name = '', limit = '1'] = process.argv.slice(2);
const bug = plantedBugs[name];
if (bug === undefined) throw new Error(`no bug is called ${name}`);

const { world = 'registers' } = bug;
const lastSeed =
  Number(limit) * ({ forming: formingFactor, copies: copiesFactor }[world as string] ?? 1);
const plan = world in scenarios ? scenarios[world as ScenarioName] : (world as Plan);

let found: Found | undefined;
const otherFailures: string[] = [];
for (let seed = 1; seed <= lastSeed && otherFailures.length < maxOtherFailures; seed++) {
  const outcome = await run(seed);
  if (outcome.kind === 'passed') continue;
  const invariant = invariantOf(outcome.error);
  if (invariant !== undefined && bug.violates.includes(invariant)) {
    found = { seed, invariant };
    break;
  }
  otherFailures.push(`seed ${seed}: ${String(outcome.error).split('\n')[0]}`);
}
const { user, system } = process.cpuUsage();
const search: Search = { found, otherFailures, cpuSeconds: (user + system) / 1e6 };
process.stdout.write(`${JSON.stringify(search)}\n`);

function run(seed: number) {
  if (world === 'copies') return runCopies(seed);
  return world === 'forming' ? runForming(seed, 3, true) : runSeed(seed, 0, plan);
}
