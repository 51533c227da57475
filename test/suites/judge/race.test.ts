// Plan: long

import t from 'tap';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { NativeSqlite, noNativeSqlite } from './native.ts';
import { Race } from './race.ts';
import { Servers } from './servers.ts';

const first = testSeed;
const seeds = numberSetting('RACE_SEEDS', { short: 10, full: 10, nightly: 200 });
const lanes = 4;
const maxFailures = 3;

t.setTimeout(300_000 + seeds * 10_000);

t.test(
  'concurrent and deferred transactions are serializable',
  { skip: noNativeSqlite },
  async (t) => {
    const servers = await Servers.start(t, program, [
      '--busy-timeout',
      '0',
      '--idle-transaction-timeout',
      '0',
    ]);
    const native = new NativeSqlite(await temporaryDirectory(t));
    t.teardown(() => native.close());
    const tally = {
      committed: 0,
      overtaken: 0,
      overtakenWithIds: 0,
      overtakenDeferred: 0,
      conflicts: 0,
      lost: 0,
    };
    let next = first;
    let failures = 0;
    // Go on until each kind of fault has occurred, unless the run only repeats one seed.
    const needsMore = () => next < first + seeds || (seeds > 1 && !servers.hasHadEachFault);
    const runSeeds = async (): Promise<void> => {
      while (needsMore() && failures < maxFailures) {
        const seed = next++;
        const race = await Race.of(servers, native, tally, seed);
        await race.run().catch((error) => {
          failures++;
          t.comment([`the race of seed ${seed}:`, ...race.transcript, `-- ${error}`].join('\n'));
          const again = `TEST_SEED=${seed} RACE_SEEDS=1 npm test -- test/suites/judge/race.test.ts`;
          t.fail(`seed ${seed}: ${String(error).split('\n')[0]}`, { again, at: null });
        });
      }
    };
    await Promise.all(Array.from({ length: lanes }, runSeeds));

    t.comment(`told: ${next - first} races, ${JSON.stringify({ ...tally, ...servers.faults })}`);
    for (const { process } of servers.cluster.nodes) t.equal(process.ending, 'running');
    // The run proves little unless some transactions conflicted, and some committed even though
    // another transaction had committed while they were open (`overtaken`).
    if (seeds >= 10) t.ok(tally.overtaken > 0 && tally.overtakenWithIds > 0 && tally.conflicts > 0);
  },
);
