import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ciOnly, numberSetting } from '../support/settings.ts';
import { planted } from './plant.ts';
import { plantedBugs } from './planted-bugs.ts';
import { seekAll } from './seek.ts';

/** How many seeds to run for each bug. 0: look only for the bugs that a few seeds find. */
const seedsLimit = numberSetting('SIM_PLANTED', 0);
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

t.test('the simulator finds the planted bugs', all ? {} : ciOnly, async (t) => {
  const wanted = Object.keys(plantedBugs).filter(
    (name) => all || plantedBugs[name]?.within !== undefined,
  );
  await seekAll(
    wanted,
    (name) => (all ? seedsLimit : (plantedBugs[name]?.within ?? 0)),
    (name, found) => {
      const how =
        found === undefined ? 'not found' : `seed ${found.seeds}: ${found.error.split('\n')[0]}`;
      t.ok(found, `${name} (${how})`);
    },
  );
});
