// Plan: long, downloads

import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { shippedNode } from '../suites/interop/tools.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { launchServer } from '../support/server-process.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import {
  assertEqualsDump,
  clientOf,
  createBank,
  followCommand,
  startFollowing,
  startTransfers,
  untilCurrent,
} from './following.ts';
import { startReaders } from './readers.ts';

/** Each round has one failover, and kills the command `kills` times. */
const rounds = numberSetting('FOLLOW_ROUNDS', { short: 1, full: 1, nightly: 20 });
const kills = numberSetting('FOLLOW_KILLS', { short: 2, full: 2, nightly: 10 });
const node = shippedNode();
const timeout = 3_600_000;
t.setTimeout(timeout);

t.test(
  'readers see whole commits in order through faults',
  { skip: node.missing, timeout },
  async (t) => {
    const random = seededRandom(testSeed);
    const cluster = await TestCluster.of(t, 3);
    const { addresses } = cluster;
    const directory = await temporaryDirectory(t);
    chmodSync(directory, 0o755);
    const path = join(directory, 'app.db');
    const database = await clientOf(t, addresses, 9);
    let generation = 0;
    await createBank(database, generation);
    const stopTransfers = startTransfers(database, 8);
    t.teardown(stopTransfers);
    let follower = await startFollowing(t, addresses, path);
    const { faults, readers } = startReaders(t, path, node.command);
    const fullCopies = () => follower.log().match(/copying all/g)?.length ?? 0;
    const changes = [
      (kill) => database.exec(`ALTER TABLE accounts ADD COLUMN c${kill}`),
      (kill) =>
        database.exec(
          `CREATE TABLE t${kill} AS SELECT randomblob(3000) FROM generate_series(1, 1500)`,
        ),
      (kill) => database.exec(`DROP TABLE t${kill - 1}`),
      () => database.exec('VACUUM'),
    ];
    const resumedByFullCopy: string[] = [];
    for (let round = 0; round < rounds; round++) {
      const before = fullCopies();
      const leader = await cluster.leader();
      await leader.process.kill();
      await untilCurrent(path);
      await cluster.start(leader);
      t.equal(fullCopies(), before, 'a failover needs no full copy');

      t.has(await dqlited(['database', 'drop', 'app', '--yes', '-s', addresses.join()]), {
        code: 0,
      });
      await createBank(database, ++generation);
      // A server that is still catching up may skip the file's revision, and then sends all pages.
      const { commitIndex } = await cluster.status(await cluster.leader());
      for (const node of cluster.nodes) {
        await until(
          async () => (await cluster.status(node)).appliedIndex >= commitIndex,
          () => `${node.address} has the new database`,
        );
      }
      await untilCurrent(path);

      for (let kill = 0; kill < kills; kill++) {
        const change = changes[kill % 5]?.(kill);
        await sleep(random.int(0, 150));
        await follower.kill();
        await change;
        const first = random.int(0, 2);
        const { ready, server } = launchServer(followCommand(addresses.slice(first), path));
        t.teardown(() => server.kill());
        follower = server;
        // Every other kill may hit the command while it starts.
        if (kill % 2 === 1) await ready;
        else await Promise.race([ready, sleep(random.int(100, 600))]);
        if (fullCopies() > 0) resumedByFullCopy.push(follower.log());
      }
    }
    await stopTransfers();
    await assertEqualsDump(t, addresses, path);
    const [{ n }] = await database.query('SELECT n FROM counter');
    await until(
      () =>
        faults.length > 0 ||
        readers.every((seen) => seen.generation === generation && seen.n === n),
      () => `every reader sees the last commit: ${JSON.stringify(readers)}`,
    );
    t.strictSame(faults.slice(0, 5), []);
    t.strictSame(resumedByFullCopy, []);
    t.comment(JSON.stringify(readers));
  },
);
