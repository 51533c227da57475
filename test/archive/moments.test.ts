// Plan: long

import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { connect } from '../../src/client/database.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { dumpHash } from '../support/dump-hash.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { steadyDaemon } from '../support/steady-clock.ts';
import { until, untilPassed } from '../support/until.ts';
import { directoryPlace, hashOfFile, restoredFiles, sqlite3 } from './restored.ts';

const seed = testSeed;
const moments = numberSetting('MOMENTS', { short: 8, full: 8, nightly: 100 });
const writes = numberSetting('MOMENT_WRITES', { short: 30, full: 30, nightly: 80 });

/**
 * The state of the database between two writes. Restoring to any time in this interval must yield
 * it.
 */
interface State {
  readonly fromMs: number;
  untilMs: number;
  readonly hash: string;
}

t.test('every moment of a run comes back, page by page', async (t) => {
  t.comment(`TEST_SEED=${seed}`);
  const random = seededRandom(seed);
  const location = directoryPlace(await temporaryDirectory(t));
  // Take a snapshot every 40 entries, so that the archive ends up with several snapshots and log
  // objects. Keep all entries, so that none is compacted away before it is archived, however far
  // the archive falls behind.
  const flags = ['--backup-to', location.to, '--backup-interval', '100'];
  const daemon = await steadyDaemon(t, [
    ...flags,
    '--snapshot-threshold',
    '40',
    '--snapshot-trailing',
    '1000000000',
  ]);
  const options = { servers: [daemon.address], connections: 1 };
  const app = await connect({ ...options, database: 'app' });
  const other = await connect({ ...options, database: 'other' });
  await app.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)');
  await other.exec('CREATE TABLE t (v)');
  let isOver = false;
  const background = (async () => {
    while (!isOver) await other.exec('INSERT INTO t VALUES (randomblob(500))');
  })();

  const states: State[] = [];
  for (let i = 0; i < writes; i++) {
    const size = random.int(1, 20_000);
    const statement = [
      `INSERT INTO t (v) VALUES (zeroblob(${size})), (randomblob(${size}))`,
      `UPDATE t SET v = randomblob(${size}) WHERE id % 7 = ${random.int(0, 6)}`,
      `DELETE FROM t WHERE id % 5 = ${random.int(0, 4)}`,
      'VACUUM',
    ][random.int(0, 9) % 4];
    const last = states.at(-1);
    if (last !== undefined) last.untilMs = Date.now();
    await app.exec(statement ?? '');
    // The clock has only millisecond resolution, so start at the next millisecond, which is certain
    // to be after the write.
    const fromMs = Date.now() + 1;
    states.push({
      fromMs,
      untilMs: Number.POSITIVE_INFINITY,
      hash: await dumpHash(daemon.address),
    });
    await untilPassed(fromMs);
  }
  isOver = true;
  await background;
  const end = states.at(-1);
  await until(async () => {
    const restored = await restoredFiles(t, location);
    return hashOfFile(restored.get('app')) === end?.hash;
  }, 'the archive has the last write');

  let wrong = 0;
  for (let i = 0; i < moments; i++) {
    const state = states[random.int(0, states.length - 2)];
    if (state === undefined) continue;
    const moment = random.int(state.fromMs, Math.max(state.fromMs, state.untilMs));
    const path = (await restoredFiles(t, location, moment)).get('app') ?? '';
    if (hashOfFile(path) !== state.hash) wrong++;
    const checked = join(await temporaryDirectory(t), 'app.db');
    copyFileSync(path, checked);
    if (sqlite3(checked, 'PRAGMA integrity_check') !== 'ok') wrong++;
  }
  t.equal(wrong, 0);
  app.close();
  other.close();
});
