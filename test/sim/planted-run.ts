/**
 * `planted-run.ts BUG SEEDS` runs seeds until one violates an invariant that the bug names, and prints
 * a `Search` as JSON. It is started by seek.ts, in a copy of the code that has the bug.
 */
import { ruleOfSeed } from '../serializability/rules.ts';
import { invariantOf } from './invariants.ts';
import { plantedBugs } from './planted-bugs.ts';
import { runForming } from './run-forming.ts';
import { runSeed } from './run-seed.ts';
import type { Found, Search } from './seek.ts';

/** A bug that ends this many seeds in other ways most likely names the wrong invariant. */
const MAX_OTHER_FAILURES = 30;

const [name = '', limit = '1'] = process.argv.slice(2);
const bug = plantedBugs[name];
if (bug === undefined) throw new Error(`no bug is called ${name}`);

let found: Found | undefined;
const otherFailures: string[] = [];
for (let seeds = 1; seeds <= Number(limit) && otherFailures.length < MAX_OTHER_FAILURES; seeds++) {
  const seed = seeds * (bug.step ?? 1);
  if (bug.rule !== undefined && !ruleOfSeed(seed).includes(bug.rule)) continue;
  const outcome = bug.forming
    ? await runForming(seed, 3, true)
    : await runSeed(seed, 0, bug.rule ? 'concurrent' : bug.once && 'once');
  if (outcome.kind === 'passed') continue;
  const invariant = invariantOf(outcome.error);
  if (invariant !== undefined && bug.violates.includes(invariant)) {
    found = { seed, seeds, invariant };
    break;
  }
  otherFailures.push(`seed ${seed}: ${String(outcome.error).split('\n')[0]}`);
}
const search: Search = { found, otherFailures };
process.stdout.write(`${JSON.stringify(search)}\n`);
