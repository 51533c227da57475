// Plan: long

import t from 'tap';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { builtEngines } from '../support/engines.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { RandomRound } from './random-round.ts';

const rounds = numberSetting('RANDOM_ROUNDS', { short: 3, full: 3, nightly: 30 });
const operations = numberSetting('RANDOM_OPERATIONS', 400);

t.setTimeout(rounds * 20_000);

for (const name of builtEngines) {
  t.test(`with ${name}, random transactions read what a model predicts`, (t) => {
    const make = loadEngine(name);
    const totals: Record<string, number> = {};
    for (let round = 0; round < rounds; round++) {
      const seed = testSeed + round;
      const history = new RandomRound(make, seed);
      try {
        history.run(operations);
      } catch (cause) {
        throw new Error(`TEST_SEED=${seed} RANDOM_ROUNDS=1 fails on ${name}`, { cause });
      }
      for (const [key, count] of Object.entries(history.tally)) {
        totals[key] = (totals[key] ?? 0) + count;
      }
    }
    t.comment(JSON.stringify(totals));
    t.ok((totals.committed ?? 0) > 0 && (totals.dropped ?? 0) > 0 && (totals.swaps ?? 0) > 0);
    t.end();
  });
}
