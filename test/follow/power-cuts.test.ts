// Plan: long, may-skip "needs root with FUSE and loop devices"

import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import {
  fileSystems,
  VolatileDisk,
  volatileDiskMissing,
} from '../suites/durability/power/volatile-disk.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { startServer } from '../support/server-process.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { bankQuery, clientOf, createBank, followCommand, startTransfers } from './following.ts';

const cuts = numberSetting('POWER_CUTS', { short: 2, full: 3, nightly: 20 });
const random = seededRandom(testSeed);
const timeout = 3_600_000;
t.setTimeout(timeout);

for (const fileSystem of sampleOf('FILE_SYSTEMS', fileSystems, 1)) {
  const options = { skip: volatileDiskMissing(fileSystem), timeout };
  t.test(`power cuts below ${fileSystem} leave a committed state`, options, async (t) => {
    const { address } = await daemonFor(t);
    const database = await clientOf(t, [address], 3);
    await createBank(database, 0);
    await database.exec(
      'CREATE TABLE bulk AS SELECT randomblob(3000) AS v FROM generate_series(1, 400)',
    );
    t.teardown(startTransfers(database, 2));
    const disk = await VolatileDisk.create(t, fileSystem);
    const path = join(disk.path, 'app.db');
    let destroyedSectors = 0;
    for (let cut = 0; ; cut++) {
      disk.mount(random.int(1, 2 ** 30), random.int(5, 95));
      if (cut > 0) {
        const copy = join(await temporaryDirectory(t), 'app.db');
        for (const ending of ['', '-wal']) {
          const file = disk.fromOutside(path + ending);
          if (ending === '' || existsSync(file)) copyFileSync(file, copy + ending);
        }
        t.match(sqlite(copy, 'PRAGMA integrity_check', bankQuery), /^ok\n0\|0\|\d+\n$/);
      }
      const follower = await startServer(disk.inside(followCommand([address], path)));
      // The checksum covers every page, and a mismatch would be reported.
      if (cut > 0) t.equal(follower.log(), '');
      if (cut < cuts) {
        // The cut takes effect during a flush, and these writes cause checkpoints.
        let isCut = false;
        const cutting = sleep(random.int(0, 300)).then(() => disk.cutPower());
        void cutting.then(() => (isCut = true));
        while (!isCut) await database.exec('UPDATE bulk SET v = randomblob(3000)');
        const { lostSectors, tornSectors } = await cutting;
        destroyedSectors += lostSectors + tornSectors;
      }
      await follower.kill();
      await disk.unmount();
      if (cut === cuts) break;
    }
    t.ok(destroyedSectors > 0, `${destroyedSectors} sectors were lost or torn`);
  });
}
