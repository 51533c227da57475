import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ciOnly, numberSetting } from '../support/settings.ts';
import { invariantOf } from './invariants.ts';
import { planted } from './plant.ts';
import { plantedBugs } from './planted-bugs.ts';
import { type Search, seekAll } from './seek.ts';
import { Violation } from './violation.ts';

/** How many seeds to run for each bug. 0: look only for the bugs that a few seeds find. */
const seedsLimit = numberSetting('SIM_PLANTED', { short: 0, full: 0, nightly: 3000 });
const all = seedsLimit > 0;

t.setTimeout(all ? 4 * 3600 * 1000 : 900_000);

t.test('the source still holds the text that each planted bug replaces', (t) => {
  for (const bug of Object.values(plantedBugs)) planted(bug);
  t.ok(Object.keys(plantedBugs).length >= 20);
  t.throws(
    () =>
      planted({ file: 'src/raft/quorum.ts', patches: [{ find: 'nowhere', replace: '' }], why: '' }),
    /src\/raft\/quorum\.ts must hold this once, not 0 times: nowhere/,
  );
  t.end();
});

t.test('test/sim/README.md has a row for every planted bug', (t) => {
  const page = readFileSync(join(import.meta.dirname, 'README.md'), 'utf8');
  for (const [name, { why }] of Object.entries(plantedBugs)) {
    const row = page.split('\n').find((line) => line.startsWith(`| ${name} |`));
    t.ok(row?.includes(`| ${why} |`), name);
  }
  t.end();
});

t.test('a crash of the planted code violates no invariant', (t) => {
  t.equal(
    invariantOf(new TypeError("Cannot read properties of undefined (reading 'term')")),
    undefined,
  );
  t.equal(invariantOf(new Violation('1 and 2 both lead term 3')), 'one leader per term');
  t.end();
});

t.test('the simulator finds the planted bugs', all ? {} : ciOnly, async (t) => {
  const seedsFor = (name: string) => (all ? seedsLimit : (plantedBugs[name]?.within ?? 0));
  const wanted = Object.keys(plantedBugs).filter((name) => seedsFor(name) > 0);
  const check = (name: string, { found, otherFailures }: Search) => {
    const how = found ? `seed ${found.seed} violates "${found.invariant}"` : 'not found';
    t.ok(found, `${name} (${how})`, { violates: plantedBugs[name]?.violates, otherFailures });
  };
  await seekAll(wanted, seedsFor, check);
});
