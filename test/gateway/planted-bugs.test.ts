// Plan: long

import t from 'tap';
import { failuresIn, planted, runPlanted } from '../suites/sim/plant.ts';
import { ciOnly, sampleOf } from '../support/settings.ts';
import { testedBugs } from './planted-bugs.ts';

t.setTimeout(300_000);

t.test('the source still holds the text that each planted bug replaces', (t) => {
  for (const bug of Object.values(testedBugs)) planted(bug);
  t.end();
});

t.test('the named tests find the bugs that the simulator does not', ciOnly, async (t) => {
  for (const [name, bug] of sampleOf('PLANTED_BUGS', Object.entries(testedBugs), 2)) {
    const failures = failuresIn((await runPlanted(bug, `test/${bug.test}`)).out);
    t.ok(failures.includes(bug.fails), name, { wanted: bug.fails, failures });
  }
});
