// Plan: long

import t from 'tap';
import { loadHashing } from '../../src/base/hashing.ts';
import { isNightly, numberSetting, testSeed } from '../support/settings.ts';
import { SimulatedWorld } from './simulated-world.ts';

t.setTimeout(600_000);

const first = testSeed;
const seeds = numberSetting('ARCHIVE_SEEDS', { short: 2, full: 2, nightly: 12 });
/** Outside the nightly run, the two modes share the seeds, unless there is only one. */
const stride = isNightly ? 1 : Math.min(seeds, 2);

for (const rests of [false, true]) {
  const mode = rests ? 'with heartbeats and rests' : 'while the members poll';
  t.test(`what the archive calls complete can be restored, whatever fails, ${mode}`, async (t) => {
    await loadHashing();
    const findings = { restored: 0, lost: 0, damageRefused: 0, timelines: 0 };
    for (let seed = first + (rests ? stride - 1 : 0); seed < first + seeds; seed += stride) {
      const world = new SimulatedWorld(seed, undefined, rests);
      try {
        await world.run();
      } catch (error) {
        t.fail(`TEST_SEED=${seed} ARCHIVE_SEEDS=1 repeats it: ${(error as Error).message}`);
        return;
      }
      for (const name of Object.keys(findings)) findings[name] += world.findings[name];
    }
    t.comment(findings);
    t.ok(findings.restored > findings.lost);
  });
}
