// Plan: long

import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { connect } from '../../../src/client/index.ts';
import { directoryPlace, hashOfFile, restoredFiles } from '../../archive/restored.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { dumpHash } from '../../support/dump-hash.ts';
import { Load } from '../../support/load.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

// For more rounds, another seed and a larger table: LARGE_ROUNDS=50 TEST_SEED=7
// LARGE_MEGABYTES=1000.
const rounds = numberSetting('LARGE_ROUNDS', { short: 1, full: 1, nightly: 3 });
const seed = testSeed;
/** The nightly size exceeds the 16 MiB that a leader sends a follower without an acknowledgement. */
const megabytes = numberSetting('LARGE_MEGABYTES', { short: 4, full: 4, nightly: 24 });

t.setTimeout(180_000 + rounds * (10_000 + 100 * megabytes));

t.test('a transaction on a whole table happens or not when its leader is killed', async (t) => {
  const to = await temporaryDirectory(t);
  // Give the servers less memory than the transaction modifies.
  const memory = ['--memory', `${Math.min(12, Math.ceil(megabytes / 2))}MiB`];
  const backup = ['--backup-to', to, '--backup-interval', '200'];
  const cluster = await TestCluster.of(t, 3, [...memory, ...backup]);
  const random = seededRandom(seed);
  const large = await connect({ servers: cluster.addresses, database: 'large', connections: 1 });
  t.teardown(() => large.close());
  await large.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, round INTEGER, filler)');
  const numbers = `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${megabytes * 1000})`;
  const beganAt = performance.now();
  await large.exec(`${numbers} INSERT INTO t SELECT i, 1, randomblob(960) FROM n`);
  const usualMs = performance.now() - beganAt;
  const load = await Load.start(cluster.addresses, 2);
  t.teardown(() => load.close());

  let round = 1;
  for (let kills = 0; kills < rounds; kills++) {
    const leader = await cluster.leader();
    const update = large.exec('UPDATE t SET round = round + 1').then(
      () => true,
      () => false,
    );
    await new Promise((resolve) => setTimeout(resolve, random.int(0, 1.5 * usualMs)));
    await leader.process.kill();
    const acknowledged = await update;
    const [found] = await large
      .query('SELECT min(round) AS least, max(round) AS most, count(*) AS rows FROM t')
      .all();
    t.equal(found?.least, found?.most, 'all rows or none');
    t.equal(found?.rows, megabytes * 1000);
    const possible = acknowledged ? [round + 1] : [round, round + 1];
    t.ok(possible.includes(Number(found?.least)), `round ${found?.least} of ${possible}`);
    round = Number(found?.least);
    await cluster.start(leader);
  }

  await large.exec('VACUUM');
  t.comment(`TEST_SEED=${seed}: ${round - 1} of ${rounds} happened`);
  await load.stop();
  t.strictSame(await load.check(), allWell);
  await cluster.untilApplied();
  const [first, ...others] = await Promise.all(
    cluster.addresses.map((address) => dumpHash(address, 'large')),
  );
  for (const other of others) t.equal(other, first, 'the same bytes on all servers');
  let restored: string | undefined;
  await until(
    async () => {
      restored = hashOfFile((await restoredFiles(t, directoryPlace(to))).get('large'));
      return restored === first;
    },
    () => `the archive has the same bytes, not ${restored}`,
  );
});
