// Plan: long

import t from 'tap';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { longRunMs, runSeed } from './run-seed.ts';

const seeds = numberSetting('SIM_LONG_SEEDS', { short: 1, full: 1, nightly: 23 });
/** Every tenth seed runs SQL, and only those write checkpoints, so the shortest range has one too. */
const first = 10 * testSeed - Math.min(2, seeds - 1);

t.setTimeout(300_000 + seeds * 30_000);

t.test('no rule breaks in a third of a long run with SQL', async (t) => {
  const [seed, faultyMs] = [10 * testSeed, longRunMs / 3];
  const { kind, error, summary } = await runSeed(seed, 0, 'sql', faultyMs);
  t.equal(kind, 'passed', `seed ${seed}: ${String(error ?? 'no error')}`);
  t.ok(summary.committed > 0, `${summary.committed} entries are committed`);
});

t.test('no rule breaks while many snapshots, restores and repairs follow each other', async (t) => {
  const total = { committed: 0, snapshots: 0, restored: 0, repairs: 0 };
  for (let seed = first; seed < first + seeds; seed++) {
    const { kind, error, summary } = await runSeed(seed, 0, undefined, longRunMs);
    const replay = `npm run sim -- --long --seeds ${seed}..${seed} --trace 200`;
    if (kind === 'failed') t.fail(`seed ${seed}: ${String(error)}`, { replay });
    for (const key of ['committed', 'snapshots', 'restored']) total[key] += summary[key];
    total.repairs += summary.lostUnderJoin + summary.lostUnderCluster + summary.damaged;
  }
  t.ok(total.committed > 200 * seeds, `${total.committed} entries are committed`);
  t.ok(total.snapshots > 20 * seeds, `${total.snapshots} snapshots are taken`);
  t.ok(total.restored > 20 * seeds, `${total.restored} snapshots are restored`);
  t.ok(total.repairs > seeds, `${total.repairs} servers are repaired`);
});
