// Plan: long

import t from 'tap';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { runForming } from './run-forming.ts';

/** The default of 360 seeds covers each of the 120 start orders of five servers three times. */
const seeds = numberSetting('FORMING_SEEDS', { short: 120, full: 120, nightly: 360 });

for (const count of [1, 2, 3, 5]) {
  for (const crashes of [false, true]) {
    const then = crashes ? ', also with crashes and lost disks' : '';
    t.test(`${count} servers form one cluster in every order of starts${then}`, async (t) => {
      const orders = [0, 1, 2, 6, 24, 120][count] ?? 0;
      const first = testSeed - 1;
      for (let seed = first; seed < first + (crashes ? seeds : orders); seed++) {
        const outcome = await runForming(seed, count, crashes);
        if (outcome.kind === 'passed') continue;
        const story = outcome.lines.slice(-60).join('\n');
        return t.fail(`seed ${seed}: ${outcome.error.message}\n${story}`);
      }
      return t.pass();
    });
  }
}
