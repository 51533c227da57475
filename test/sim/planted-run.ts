import { ruleOfSeed } from '../serializability/rules.ts';
import { plant } from './plant.ts';
import { plantedBugs } from './planted-bugs.ts';

/** `planted-run.ts BUG FIRST LAST` plants a bug, runs seeds until one finds it, and prints the result as JSON. */
const [name = '', first = '1', last = '1'] = process.argv.slice(2);
const bug = plantedBugs[name];
if (bug === undefined) throw new Error(`no bug is called ${name}`);
plant(bug);
// The modules are loaded after the bug is planted.
const { runSeed } = await import('./run-seed.ts');
const { runForming } = await import('./run-forming.ts');

let found: { seed: number; seeds: number; error: string } | undefined;
const step = bug.step ?? 1;
for (let seeds = Number(first); seeds <= Number(last); seeds++) {
  const seed = seeds * step;
  if (bug.rule !== undefined && !ruleOfSeed(seed).includes(bug.rule)) continue;
  const outcome = bug.forming
    ? await runForming(seed, 3, true)
    : await runSeed(seed, 0, bug.rule ? 'concurrent' : bug.once && 'once');
  if (outcome.kind === 'passed') continue;
  found = { seed, seeds, error: String(outcome.error) };
  break;
}
process.stdout.write(`${JSON.stringify({ name, found })}\n`);
