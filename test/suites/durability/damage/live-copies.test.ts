// Plan: long, parts 3

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../../../src/base/random.ts';
import { readLosses } from '../../../../src/storage/directory/losses.ts';
import { dqlited } from '../../../support/command-line.ts';
import { daemonCommand, startDaemon } from '../../../support/daemon.ts';
import { sqlite } from '../../../support/native-sqlite.ts';
import { freePort, lastingPort, launchServer } from '../../../support/server-process.ts';
import { isInThisPart, numberSetting, testSeed } from '../../../support/settings.ts';
import { SqlConnection } from '../../../support/sql-connection.ts';
import { copyAtRest, copyFiles, busyFlags as flags, Writer } from './copying.ts';
import { Tally } from './damages.ts';
import { scratchDirectory } from './history.ts';
import { LocalDisk } from './local-disk.ts';
import { LocalServer } from './local-server.ts';

const copies = numberSetting('LIVE_COPIES', { short: 3, full: 3, nightly: 200 });
const random = seededRandom(testSeed);
/** The built program starts on one in this many copies. On the others, its steps run in this process. */
const programPeriod = numberSetting('LIVE_COPIES_PERIOD', { short: 3, full: 3, nightly: 1 });
t.setTimeout(4 * 3_600_000);

t.test(
  'a copy of a running server has every earlier commit, or doctor and start refuse it',
  async (t) => {
    const root = scratchDirectory();
    const [original, copy] = [join(root, 'original'), join(root, 'copy')];
    const port = await lastingPort();
    const server = await startDaemon({ directory: original, port, flags });
    t.teardown(() => server.kill());
    const writer = new Writer(random);
    await writer.connect(port);

    const tally = new Tally();
    let served = 0;
    for (let number = 1; number <= copies; number++) {
      await writer.commit();
      if (!isInThisPart(number)) continue;
      const before = writer.committed;
      // Without commits, the files come to rest, and then there is no excuse for a refusal.
      const pace = [12, 0, 1, 3][number % 4];
      if (pace === 0) await copyAtRest(original, copy, random);
      else await copyFiles(original, copy, random, () => writer.commit(random.int(0, pace)));

      const doctor = await dqlited(['doctor', copy]);
      const query = `SELECT count(*) || ' ' || (SELECT * FROM pragma_integrity_check) FROM t WHERE id <= ${before}`;
      const start = number % programPeriod === 0 ? queryProgram : queryInProcess;
      const result = await start(copy, query, port);
      t.equal(doctor.code === 0, result !== undefined, `copy ${number}: doctor and start agree`, {
        doctor,
      });
      if (result !== undefined) served++;
      if (result !== undefined || pace === 0)
        t.equal(result, `${before} ok`, `copy ${number} is complete`, { doctor });
      const remark = readLosses(copy).length > 0 ? ' with later commits reported lost' : '';
      tally.add(result === undefined ? 'refused' : `complete${remark}`);
      rmSync(copy, { recursive: true });
    }
    writer.close();
    t.comment(`${tally}`);
    t.ok(served > 0, 'some copies are served');
  },
);

/** Returns undefined if the server refuses to start. */
async function queryProgram(directory: string, query: string, port: number) {
  const listenPort = await freePort();
  const listen = ['--listen', `127.0.0.1:${listenPort}`];
  const { ready, server } = launchServer(
    daemonCommand({ directory, port, flags: [...flags, ...listen] }),
  );
  try {
    await ready;
  } catch (error) {
    if (server.log().includes('--salvage OUT')) return undefined;
    throw error;
  }
  const reader = await SqlConnection.open(listenPort, 'app');
  const result = String(await reader.query(query));
  reader.close();
  await server.kill();
  return result;
}

async function queryInProcess(directory: string, query: string) {
  const disk = new LocalDisk();
  try {
    const server = await LocalServer.start({ disk, directory });
    if (server instanceof Error) return undefined;
    const path = join(directory, 'app.db');
    writeFileSync(path, server.read().get('app'));
    await server.stop();
    return sqlite(path, query).trim();
  } finally {
    disk.closeAll();
  }
}
