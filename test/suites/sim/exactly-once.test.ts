// Plan: long

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import t from 'tap';
import type { RequestMessage } from '../../../src/client/index.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { runSeed } from './run-seed.ts';

/** The number of clusters to simulate. */
const seeds = numberSetting('SIM_ONCE_SEEDS', { short: 3, full: 3, nightly: 40 });

t.setTimeout(300_000);

t.test('no write stays in doubt, and none is executed twice, whatever happens', async (t) => {
  let doubts = 0;
  const count = (message: unknown): void => {
    const { error, sql } = message as RequestMessage;
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    if (sql?.endsWith('COMMIT') && (code === 'leadershipLost' || code === 'connection')) doubts++;
  };
  subscribe('dqlited:request', count);
  t.teardown(() => unsubscribe('dqlited:request', count));
  let writes = 0;
  for (let seed = testSeed; seed < testSeed + seeds; seed++) {
    const outcome = await runSeed(seed, 0, 'once');
    writes += outcome.summary.acknowledged;
    if (outcome.kind === 'failed') t.fail(`seed ${seed}: ${String(outcome.error)}`);
  }
  t.ok(doubts > seeds, 'many answers were lost');
  t.comment(`told: ${writes} writes, ${doubts} of them were in doubt`);
});

t.test('two runs of one seed are equal', async (t) => {
  const [first, second] = [await runSeed(3, 1e6, 'once'), await runSeed(3, 1e6, 'once')];
  t.strictSame(first.lines, second.lines);
});
