// Plan: long, may-skip "needs root with FUSE and loop devices"

import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { compactionRounds } from '../../../../src/admin/compaction.ts';
import { seededRandom } from '../../../../src/base/random.ts';
import { connectTo } from '../../../../src/runtime/native/endpoints.ts';
import { diskBackends } from '../../../../src/storage/disk/open-disk.ts';
import { daemonCommand } from '../../../support/daemon.ts';
import { lastingPort, startServer } from '../../../support/server-process.ts';
import { numberSetting, sampleOf, testSeed } from '../../../support/settings.ts';
import { SqlConnection } from '../../../support/sql-connection.ts';
import { until } from '../../../support/until.ts';
import { fileSystems, VolatileDisk, volatileDiskMissing } from './volatile-disk.ts';

/** The number of cuts on each file system. The disk back ends take turns. */
const cuts = numberSetting('POWER_CUTS', { short: 3, full: 3, nightly: 36 });
const random = seededRandom(testSeed);
const timeout = 4 * 3_600_000;
t.setTimeout(timeout);

// Checkpoints, snapshots and new segments all come every few dozen commits.
const flags = ['--memory', '2MiB', '--snapshot-threshold', '24', '--snapshot-trailing', '24'];
const writers = 4;
let destroyedSectors = 0;

for (const fileSystem of sampleOf('POWER_FILE_SYSTEMS', fileSystems, 1)) {
  const options = { skip: volatileDiskMissing(fileSystem), timeout };
  t.test(`power cuts below ${fileSystem} lose no acknowledged write`, options, async (t) => {
    const { counts, faults } = await cutRepeatedly(t, fileSystem, cuts);
    t.comment(`${fileSystem}: ${JSON.stringify(counts)}`);
    t.same(faults, []);
    destroyedSectors += counts.lostSectors + counts.tornSectors;
  });

  t.test(`a disk below ${fileSystem} that ignores flushes loses writes`, options, async (t) => {
    const { faults } = await cutRepeatedly(t, fileSystem, 1, { ignoresFlushes: true });
    t.comment(`${fileSystem}, ignoring flushes: ${faults}`);
    t.match(String(faults), /acknowledged writes are missing/);
  });
}

t.test(
  'the cuts have destroyed unflushed data',
  { skip: volatileDiskMissing('ext4') },
  async (t) => {
    t.ok(destroyedSectors > 0);
  },
);

/** Cuts the power of a loaded server, and checks its data after each restart. Stops at the first fault. */
async function cutRepeatedly(
  t: Test,
  fileSystem: string,
  count: number,
  { ignoresFlushes = false } = {},
) {
  const disk = await VolatileDisk.create(t, fileSystem);
  const directory = join(disk.path, 'data');
  const port = await lastingPort();
  const ledger = { sent: 0, acknowledged: [] };
  const counts = {};
  for (let done = 0; ; done++) {
    const backend = diskBackends[done % diskBackends.length];
    // The control loses its whole cache, so that the file system stays consistent and only rows are missing.
    disk.mount(random.int(1, 2 ** 30), ignoresFlushes ? 0 : random.int(5, 95));
    const all = [...flags, '--disk-backend', backend];
    const server = await startServer(disk.inside(daemonCommand({ directory, port, flags: all })));
    try {
      const faults = await faultsIn(port, ledger.acknowledged);
      // A power cut is no damage, so it justifies neither a rebuild nor an alarm.
      const names = readdirSync(disk.fromOutside(directory));
      if (names.some((name) => /^(lost$|aside-)/.test(name))) faults.push(server.log());
      if (faults.length > 0 || done === count) {
        return { counts: { ...counts, acknowledged: ledger.acknowledged.length }, faults };
      }
      if (ignoresFlushes) disk.ignoreFlushes();
      const wanted = ledger.acknowledged.length + random.int(10, 120);
      const load = Promise.allSettled(Array.from({ length: writers }, () => write(port, ledger)));
      await until(
        () => ledger.acknowledged.length >= wanted,
        () => `writes are acknowledged: ${server.log()}`,
      );
      // Every other cut interrupts a compaction, after a few of its steps.
      const compacts = done % 2 === 1;
      const round = await compactionRounds([`127.0.0.1:${port}`], connectTo, 60_000);
      for (let steps = compacts ? random.int(1, 3) : 0; steps > 0; steps--) {
        await round();
        await pause(random.int(0, 40));
      }
      if (compacts) {
        round().catch(() => {});
        await pause(random.int(0, 10));
      }
      const kinds = { [`cuts with ${backend}`]: 1, 'cuts during compactions': Number(compacts) };
      const cut = { ...(await disk.cutPower()), ...kinds };
      for (const [name, more] of Object.entries(cut)) counts[name] = (counts[name] ?? 0) + more;
      await server.kill();
      await load;
    } finally {
      await server.kill();
      await disk.unmount();
    }
  }
}

/** Writes until the connection fails. Each write is a transaction of two rows. */
async function write(port: number, ledger): Promise<void> {
  const connection = await SqlConnection.open(port, 'app');
  try {
    for (;;) {
      const id = ++ledger.sent;
      await connection.exec('INSERT INTO t VALUES (?1, ?2), (-?1, NULL)', [id, dataOf(id)]);
      ledger.acknowledged.push(id);
    }
  } finally {
    connection.close();
  }
}

/** Most rows share a sector of the log with the previous one, and some span several blocks. */
function dataOf(id: number): Buffer {
  const outputLength = 1 + ((id * 7919) % (id % 8 === 0 ? 30_000 : 600));
  return createHash('shake128', { outputLength }).update(String(id)).digest();
}

async function faultsIn(port: number, acknowledged: readonly number[]): Promise<string[]> {
  const connection = await SqlConnection.open(port, 'app');
  await connection.exec('CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, data BLOB)');
  const rows = await connection.query('SELECT id, data FROM t');
  const integrity = String(await connection.query('PRAGMA integrity_check'));
  connection.close();
  const found = new Map(rows.map(([id, data]) => [Number(id), data]));
  const missing = acknowledged.filter((id) => !found.has(id)).length;
  const wrong = [...found].filter(
    ([id, data]) => !found.has(-id) || (id > 0 && !dataOf(id).equals(data)),
  ).length;
  return [
    missing > 0 && `${missing} of ${acknowledged.length} acknowledged writes are missing`,
    wrong > 0 && `${wrong} writes are altered or incomplete`,
    integrity !== 'ok' && integrity,
  ].filter(Boolean);
}
