// Plan: long, parts 2

import t from 'tap';
import { program as ownProgram, temporaryDirectory } from '../../support/daemon.ts';
import { isInThisPart, numberSetting, testSeed, textSetting } from '../../support/settings.ts';
import { NativeSqlite, noNativeSqlite } from './native.ts';
import { frontEndNames } from './program.ts';
import { Servers } from './servers.ts';
import { type Court, Trial } from './trial.ts';

const first = testSeed;
/** The first seeds include a kill, and race.test.ts has both kinds of fault in every run. */
const fewSeeds = 3;
const seeds = numberSetting('JUDGE_SEEDS', { short: fewSeeds, full: fewSeeds, nightly: 500 });
/** Set this to test a different build, such as an older release. */
const program = textSetting('JUDGE_PROGRAM', ownProgram);
/** The run stops once this many seeds have failed. */
const maxFailures = numberSetting('JUDGE_FAILURES', 3);

/** The number of seeds that run concurrently. */
const lanes = numberSetting('JUDGE_LANES', { short: 3, full: 3, nightly: 6 });
/**
 * A run with at least this many seeds exercises every front end (each way of accessing the
 * database, such as the wire protocol or HTTP).
 */
const enoughSeeds = 100;

t.setTimeout(300_000 + seeds * 5000);

t.test('every result matches that of native SQLite', { skip: noNativeSqlite }, async (t) => {
  const servers = await Servers.start(t, program, ['--max-message-size', '256KiB']);
  const native = new NativeSqlite(await temporaryDirectory(t));
  t.teardown(() => native.close());
  const counts = new Map(
    frontEndNames.map((name) => [name, { done: 0, failed: 0, lost: 0, unknown: 0 }]),
  );
  const count: Court['count'] = (name, outcome, statements) => {
    const ofFrontEnd = counts.get(name);
    if (ofFrontEnd !== undefined) ofFrontEnd[outcome] += statements;
  };

  let next = first;
  let seedsRun = 0;
  let failures = 0;
  // Go on until each kind of fault has occurred, unless the run has only a few seeds.
  const needsMore = () => next < first + seeds || (seeds > fewSeeds && !servers.hasHadEachFault);
  const runSeeds = async (): Promise<void> => {
    while (needsMore() && failures < maxFailures) {
      const seed = next++;
      if (!isInThisPart(seed)) continue;
      seedsRun++;
      const trial = await Trial.of({ servers, native, program, count }, seed);
      await trial.run().catch((error) => {
        failures++;
        t.comment([`the program of seed ${seed}:`, ...trial.transcript, `-- ${error}`].join('\n'));
        const again = `TEST_SEED=${seed} JUDGE_SEEDS=1 npm test -- test/suites/judge/judge.test.ts`;
        t.fail(`seed ${seed}: ${String(error).split('\n')[0]}`, {
          again,
          stack: error.stack,
          at: null,
        });
      });
      if (seed % 50 === 0) t.comment(`seed ${seed} is over`);
    }
  };
  await Promise.all(Array.from({ length: lanes }, runSeeds));

  const { kill, transfer } = servers.faults;
  t.comment(`told: ${seedsRun} seeds from ${first} on, ${kill} kills, ${transfer} transfers`);
  for (const { process } of servers.cluster.nodes) t.equal(process.ending, 'running');
  for (const [name, { done, failed, lost, unknown }] of counts) {
    const statements = `${name}: ${done} done, ${failed} failed, ${lost} lost, ${unknown} unknown`;
    // Guard against a vacuous pass: servers that reject everything never give a wrong result.
    if (seedsRun >= enoughSeeds) t.ok(done > lost + unknown, statements);
  }
});
