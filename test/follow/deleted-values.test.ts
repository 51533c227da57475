// Plan: long

import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { pageHash, revisionIn, type Stamp, stamped } from '../../src/follow/stamp.ts';
import { Application } from '../run/application.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import {
  autoVacuumModes,
  deletedIn,
  deletions,
  liveIdsQuery,
  setUpDeletions,
} from '../support/deletions.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { until } from '../support/until.ts';
import { startFollowing, untilCurrent } from './following.ts';

t.setTimeout(3600_000);
const rounds = numberSetting('DELETION_ROUNDS', { short: 1, full: 1, nightly: 40 });

const { address } = await daemonFor(t);

async function run(...args: string[]): Promise<string> {
  const { code, err, out } = await dqlited([...args, '-s', address]);
  if (code !== 0) throw new Error(err);
  return out;
}

async function download(name: string): Promise<Buffer> {
  const response = await fetch(`http://${address}/v1/namespaces/${name}/file`);
  return Buffer.from(await response.arrayBuffer());
}

async function rawPages(): Promise<Buffer> {
  const csv = await run('sql', 'app', '--format', 'csv', 'SELECT hex(data) FROM sqlite_dbpage');
  return Buffer.from(csv.split(/\s+/).slice(1).join(''), 'hex');
}

/** Returns the file once it is current and its WAL has no page. */
async function checkpointed(path: string): Promise<Buffer> {
  await untilCurrent(path);
  await until(
    () => statSync(`${path}-wal`).size < 4096,
    () => 'the WAL is truncated',
  );
  return readFileSync(path);
}

for (const [at, mode] of sampleOf('VACUUM_MODES', [...autoVacuumModes.entries()], 1)) {
  t.test(
    `a followed file equals every other copy, and none has deleted values: ${mode}`,
    async (t) => {
      const directory = await temporaryDirectory(t);
      const [path, dumped] = [join(directory, 'app.db'), join(directory, 'dump.db')];
      await run('sql', 'app', setUpDeletions(mode).join(';'));
      t.teardown(() => run('database', 'drop', '--yes', 'app'));
      let follower = await startFollowing(t, [address], path);
      const application = await Application.start(t, [address]);
      await application.run('PRAGMA secure_delete=ON');
      const random = seededRandom(testSeed * 3 + at);
      const transactions = deletions(random);
      for (let round = 0; round < rounds; round++) {
        const isAway = round % 2 === 1;
        if (isAway) await follower.stop();
        for (let count = 0; count < 6; count++) {
          const statements = transactions.next().value;
          if (random.int(0, 2) === 0) await application.run(...statements);
          else await run('sql', 'app', statements.join(';'));
          // This fills the program's cache with pages that are about to be freed.
          t.equal(await application.value('PRAGMA integrity_check'), 'ok');
        }
        if (isAway) follower = await startFollowing(t, [address], path);
        const live = await application.value(liveIdsQuery);
        await run('dump', 'app', `${dumped}${round}`);
        await run('database', 'copy', 'app', `copy-${at}-${round}`);
        const dump = readFileSync(`${dumped}${round}`);
        const readers = {
          dump,
          download: await download('app'),
          copy: await download(`copy-${at}-${round}`),
          sqlite_dbpage: await rawPages(),
          follow: await checkpointed(path),
        };
        for (const [name, bytes] of Object.entries(readers)) {
          t.same(deletedIn(bytes, live), [], `${name} in round ${round}`);
          t.ok(bytes.subarray(4096).equals(dump.subarray(4096)), `${name} equals the dump`);
        }
      }
      t.equal(sqlite(`file:${path}?mode=ro`, 'PRAGMA integrity_check'), 'ok\n');
    },
  );
}

t.test(
  'the free pages of an existing file are zeroed, and a stop leaves no deleted value',
  async (t) => {
    const path = join(await temporaryDirectory(t), 'app.db');
    const fill = (table: string): string => `CREATE TABLE ${table} AS
    SELECT printf('<#%d#>%.3000c', value, 'x') FROM generate_series(100000, 100099)`;
    await run('sql', 'app', `${fill('a')}; DROP TABLE a`);
    await (await startFollowing(t, [address], path)).stop();
    leaveValueInFreePage(path);
    t.same(deletedIn(readFileSync(path), ''), ['<#100000#>']);
    const follower = await startFollowing(t, [address], path);
    t.same(deletedIn(await checkpointed(path), ''), []);

    await run('sql', 'app', fill('b'));
    await checkpointed(path);
    await run('sql', 'app', 'DELETE FROM b');
    await until(
      () => sqlite(`file:${path}?mode=ro`, 'SELECT count(*) FROM b') === '0\n',
      () => 'the file has the deletion',
    );
    await follower.stop();
    t.same(deletedIn(Buffer.concat([readFileSync(path), readFileSync(`${path}-wal`)]), ''), []);
  },
);

/** Changes a file as an update from a server of release 0.8.0 could, so that its stamp stays valid. */
function leaveValueInFreePage(path: string): void {
  const bytes = readFileSync(path);
  const pageOf = (number: number) => bytes.subarray((number - 1) * 4096, number * 4096);
  const pageCount = bytes.length / 4096;
  const stamp = (): Omit<Stamp, 'revision'> => {
    let sum = 0;
    for (let number = 2; number <= pageCount; number++)
      sum = (sum + pageHash(number, pageOf(number))) >>> 0;
    return { pageCount, schemaCookie: bytes.readUInt32BE(40), sum };
  };
  const revision = revisionIn(pageOf(1), stamp());
  pageOf(pageOf(bytes.readUInt32BE(32)).readUInt32BE(8)).write('<#100000#>');
  bytes.set(stamped(pageOf(1), { ...stamp(), revision }));
  writeFileSync(path, bytes);
}
