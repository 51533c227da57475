// Plan: long

import t from 'tap';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { runSeed } from './run-seed.ts';

const first = testSeed;
const seeds = numberSetting('CONCURRENT_SEEDS', { short: 4, full: 4, nightly: 12 });

t.setTimeout(120_000 + seeds * 10_000);

t.test('concurrent transactions keep every rule, whatever happens to the cluster', async (t) => {
  for (let seed = first; seed < first + seeds; seed++) {
    const outcome = await runSeed(seed, 0, 'concurrent');
    if (outcome.kind === 'passed') t.pass(`seed ${seed}`);
    else t.fail(`seed ${seed}: ${String(outcome.error)}`, { stack: outcome.error?.stack });
  }
});
