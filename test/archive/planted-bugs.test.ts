// Plan: long

import t from 'tap';
import { failuresIn, planted, runPlanted } from '../suites/sim/plant.ts';
import { ciOnly, sampleOf } from '../support/settings.ts';
import { archiveBugs } from './planted-bugs.ts';

t.setTimeout(900_000);

t.test('the source still holds the text that each planted bug replaces', (t) => {
  for (const bug of Object.values(archiveBugs)) planted(bug);
  t.end();
});

t.test('tests with the simulated bucket find the planted bugs', ciOnly, async (t) => {
  for (const [name, bug] of sampleOf('PLANTED_BUGS', Object.entries(archiveBugs), 2)) {
    const variables = [`TEST_SEED=${bug.seed ?? 1}`, 'ARCHIVE_SEEDS=1', 'ARCHIVE_DEATHS=1000'];
    variables.push(`ARCHIVE_DEATH=${bug.death ?? ''}`);
    const { out } = await runPlanted(bug, `test/archive/${bug.test}.test.ts`, { variables });
    t.match(failuresIn(out).join('\n'), bug.fails, name);
  }
});
