// Plan: long 10s, covers src/replica src/gateway src/vfs

import t from 'tap';
import { numberSetting } from '../../support/settings.ts';
import { runSeed } from './run-seed.ts';

const first = numberSetting('CONCURRENT_SEED', 1);
const seeds = numberSetting('CONCURRENT_SEEDS', 12);

t.setTimeout(120_000 + seeds * 10_000);

t.test('concurrent transactions keep every rule, whatever happens to the cluster', async (t) => {
  for (let seed = first; seed < first + seeds; seed++) {
    const outcome = await runSeed(seed, 0, 'concurrent');
    if (outcome.kind === 'passed') t.pass(`seed ${seed}`);
    else t.fail(`seed ${seed}: ${String(outcome.error)}`, { stack: outcome.error?.stack });
  }
});
