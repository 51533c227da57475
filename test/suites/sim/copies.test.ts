// Plan: long, parts 4

import t from 'tap';
import { isInThisPart, numberSetting, testSeed } from '../../support/settings.ts';
import { runCopies } from './copies/run-copies.ts';

const seeds = numberSetting('COPY_SEEDS', { short: 32, full: 32, nightly: 20_000 });

t.setTimeout(3600 * 1000);

t.test(
  'copies, rollbacks and moves splice no logs, and lose no write that they need not',
  async (t) => {
    const totals: Record<string, number> = {};
    for (let at = 0; at < seeds; at++) {
      // Whole groups of four, because the seed's remainder decides on the kinds of faults.
      if (!isInThisPart(at >> 2)) continue;
      const seed = testSeed + at;
      const { counts, error } = await runCopies(seed);
      if (error) {
        const { lines } = await runCopies(seed, true);
        return t.fail(`seed ${seed}: ${error.stack}\n${lines.slice(-150).join('\n')}`);
      }
      for (const [name, count] of Object.entries({ runs: 1, ...counts }))
        totals[name] = (totals[name] ?? 0) + count;
    }
    t.comment(JSON.stringify(totals));
    if (seeds >= 80) t.notOk(Object.values(totals).includes(0), 'every kind of outcome occurred');
  },
);
