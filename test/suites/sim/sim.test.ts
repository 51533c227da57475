// Plan: parts 10

import t from 'tap';
import { isInThisPart, numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { type Outcome, runSeed } from './run-seed.ts';

/** The number of trace lines to print for a failed seed. */
const shownLines = 200;
const seeds = numberSetting('SIM_SEEDS', { short: 10, full: 10, nightly: 2000 });

t.setTimeout(300_000 + seeds * 3000);

t.test('two runs of one seed are equal', async (t) => {
  // Seeds 33 (registers) and 30 (SQL) come first because they cover incremental snapshot transfer,
  // in which a server catches up by receiving only the pages that it lacks.
  for (const seed of sampleOf('REPEATED_SEEDS', [33, 30, 8, 11, 20], 1)) {
    const [first, second] = [await runSeed(seed, 1e6), await runSeed(seed, 1e6)];
    t.equal(first.summary.hash, second.summary.hash, `seed ${seed}`);
    t.strictSame(first.lines, second.lines);
    t.ok(first.lines.length > 100, `the run has ${first.lines.length} events`);
  }
});

for (let seed = testSeed; seed < testSeed + seeds; seed++) {
  if (isInThisPart(seed)) t.test(`seed ${seed} breaks no rule`, (t) => check(t, seed));
}

async function check(t: Parameters<typeof report>[0], seed: number): Promise<void> {
  const outcome = await runSeed(seed);
  report(t, outcome.kind === 'failed' ? await runSeed(seed, shownLines) : outcome);
}

/**
 * Reports a seed's outcome. A failure includes the error, the last events and the command that
 * reproduces it.
 */
function report(
  t: { pass: (m: string) => void; fail: (m: string, x: object) => void },
  outcome: Outcome,
): void {
  const { seed, summary } = outcome;
  if (outcome.kind === 'passed') {
    t.pass(`seed ${seed}: ${summary.acknowledged} writes, ${summary.reads} reads`);
    return;
  }
  t.fail(`seed ${seed}: ${String(outcome.error)}`, {
    replay: `TEST_SEED=${seed} SIM_SEEDS=1 npm test -- test/suites/sim/sim.test.ts`,
    stack: outcome.error instanceof Error ? (outcome.error.stack ?? '') : '',
    trace: outcome.lines,
  });
}
