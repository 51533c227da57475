// Plan: long, alone

import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { Blocks } from '../../../src/storage/checkpoint/blocks.ts';
import { checkpointBlockBytes, rootBlocks } from '../../../src/storage/checkpoint/format.ts';
import { loadGeneration } from '../../../src/storage/checkpoint/load-generation.ts';
import { parseFileName } from '../../../src/storage/directory/file-names.ts';
import { crc } from '../../../src/storage/disk/crc.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { scrubDirectory } from '../../../src/storage/scrub/scrub-directory.ts';
import { dqlited } from '../../support/command-line.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { fillUntilCheckpoint, fingerprint, flags } from './large-data.ts';

t.setTimeout(360_000);

async function damagesIn(directory: string): Promise<string[]> {
  const found: string[] = [];
  for await (const { kind, what } of scrubDirectory(new NodeDisk(), directory)) {
    found.push(`${kind}: ${what}`);
  }
  return found;
}

/** Flips one bit in a file. */
async function damage(path: string, at: number): Promise<void> {
  const file = await open(path, 'r+');
  const byte = Buffer.alloc(1);
  await file.read(byte, 0, 1, at);
  await file.write(Buffer.of((byte[0] ?? 0) ^ 4), 0, 1, at);
  await file.close();
}

/** Returns the offsets of a page and of a page table in the checkpoint. */
async function placesIn(path: string): Promise<{ page: number; table: number }> {
  const file = await new NodeDisk().openForReading(path);
  const from = { path, file, checksum: crc };
  const { databases } = await loadGeneration(from, new Blocks(rootBlocks));
  await file.close();
  const table = databases.get('large')?.tables[5];
  const page = table?.entries[20] ?? 0;
  return { page: page * checkpointBlockBytes, table: (table?.block ?? 0) * checkpointBlockBytes };
}

t.test('a server finds what its disk has damaged, and repairs it while it runs', async (t) => {
  const cluster = await TestCluster.of(t, 3, [
    ...flags,
    ...['--memory', '32MiB', '--scrub-interval', '1s'],
  ]);
  const leader = await cluster.leader();
  const damaged = cluster.nodes.find((node) => node !== leader) ?? leader;
  const { directory } = damaged;
  const connection = await SqlConnection.open(leader.process.port, 'large');
  await fillUntilCheckpoint(connection, directory, 2);
  const expected = await connection.query(fingerprint);
  connection.close();

  // A follower that lags may still have a checkpoint with only the first half of the rows.
  const checkpoint = join(directory, 'checkpoint');
  await cluster.untilApplied();
  await until(
    async () => ((await placesIn(checkpoint).catch(() => undefined))?.page ?? 0) > 0,
    () => 'the checkpoint has the page to damage',
  );
  const names = await readdir(directory);
  for (const kind of ['snapshot', 'closed']) {
    const name = names.filter((one) => parseFileName(one).kind === kind).at(-1) ?? kind;
    await damage(join(directory, name), 3000);
  }
  const { page, table } = await placesIn(checkpoint);
  await damage(checkpoint, page + 77);
  await damage(checkpoint, table + 77);

  await until(
    // The test damaged four places, but expect only three, because a new snapshot may remove the
    // corrupt log segment before the scrub reaches it.
    async () => (await cluster.status(damaged)).scrub.damaged >= 3,
    () => `the status counts three damaged places\n${damaged.process.log()}`,
    // Wait up to three minutes, because the scrub (the background check for corrupt data on disk)
    // runs at the lowest priority. Alongside other tests, one pass has taken 40 seconds.
    3,
  );
  let left: string[] = [];
  await until(
    async () => {
      // Each look reads every file, which takes CPU time from the scrub.
      await pause(1000);
      left = await damagesIn(directory);
      return left.length === 0;
    },
    () => `everything is repaired, but not ${left.join(', ')}\n${damaged.process.log()}`,
    3,
  );
  const http = async (path: string) => (await fetch(`http://${damaged.address}${path}`)).text();
  await until(
    async () => (await http('/metrics')).includes('dqlited_condition{name="disk_damaged"} 1'),
    () => 'the metrics report the condition',
  );
  await until(
    async () => (await http('/api/overview')).includes('"disk_damaged"'),
    () => 'the console reports it',
  );
  const { out } = await dqlited(['status', '--data-dir', leader.directory]);
  t.match(out, `disk_damaged on ${damaged.address}`, "so does another server's status");
  await until(
    () => /page 2\d\d\d of the database .* is damaged.*repaired/.test(damaged.process.log()),
    () => `the log tells of the repair\n${damaged.process.log()}`,
  );

  await damaged.process.kill();
  await cluster.start(damaged);
  await cluster.untilApplied();
  t.match(damaged.process.log(), /the databases come from the checkpoint/);
  await cluster.members.transfer(BigInt(damaged.id));
  let later: SqlConnection | undefined;
  await until(
    async () => {
      later = await SqlConnection.open(damaged.process.port, 'large').catch(() => undefined);
      return later !== undefined;
    },
    () => 'the new leader takes requests',
  );
  t.same(await later?.query(fingerprint), expected);
  later?.close();
});
