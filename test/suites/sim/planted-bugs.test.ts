// Plan: long, parts 2

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ciOnly, isInThisPart, isNightly, numberSetting } from '../../support/settings.ts';
import { invariantOf } from './invariants.ts';
import { planted } from './plant.ts';
import type { PlantedBug } from './planted-bug.ts';
import { plantedBugs } from './planted-bugs.ts';
import { seekAll } from './seek.ts';
import { Violation } from './violation.ts';

/**
 * The maximum number of seeds to try for each planted bug. A search stops at the first seed that
 * finds its bug, so only a failing search reaches this limit.
 */
const seedsLimit = numberSetting('SIM_PLANTED', 100);

t.setTimeout(3600 * 1000);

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

t.test('test/suites/sim/README.md has a row for every planted bug', (t) => {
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

t.test('the simulator finds the planted bugs', ciOnly, async (t) => {
  // CI tries a sample of the bugs that a few seeds expose.
  const isWanted = (bug: PlantedBug, index: number): boolean =>
    isNightly ? isInThisPart(index) : !bug.isRare && index % 10 === 0;
  const names = Object.entries(plantedBugs).flatMap(([name, bug], i) =>
    isWanted(bug, i) ? name : [],
  );
  await seekAll(names, seedsLimit, (name, { found, otherFailures }) => {
    const how = found ? `seed ${found.seed} violates "${found.invariant}"` : 'not found';
    t.ok(found, `${name} (${how})`, { violates: plantedBugs[name]?.violates, otherFailures });
  });
});
