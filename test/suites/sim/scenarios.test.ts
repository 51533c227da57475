// Plan: long

import t from 'tap';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { runSeed } from './run-seed.ts';
import { scenarios } from './scenarios.ts';

const seeds = numberSetting('SCENARIO_SEEDS', { short: 1, full: 1, nightly: 10 });
/** The sampling interval of the scenarios, since adjacent ones are often alike. */
const stride = numberSetting('SCENARIO_STRIDE', { short: 9, full: 9, nightly: 1 });

t.setTimeout(300_000 + seeds * 100_000);

// Every scenario must pass on the unmodified code. Scenarios are used to detect deliberately
// planted bugs, and one that failed even without a bug would seem to detect them all.
const chosen = Object.entries(scenarios).filter((_, i) => (i + testSeed) % stride === 0);
for (const [name, scenario] of chosen) {
  t.test(`every invariant holds in the scenario "${name}"`, async (t) => {
    for (let seed = testSeed; seed < testSeed + seeds; seed++) {
      const outcome = await runSeed(seed, 0, scenario);
      const replay = `npm run sim -- --scenario '${name}' --seeds ${seed}..${seed} --trace 200`;
      if (outcome.kind === 'passed') t.pass(`seed ${seed}`);
      else t.fail(`seed ${seed}: ${String(outcome.error)}`, { replay });
    }
  });
}
