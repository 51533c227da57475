// Plan: long

import { open } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Blocks } from '../../../src/storage/checkpoint/blocks.ts';
import { checkpointBlockBytes, rootBlocks } from '../../../src/storage/checkpoint/format.ts';
import { loadGeneration } from '../../../src/storage/checkpoint/load-generation.ts';
import { crc } from '../../../src/storage/disk/crc.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { numberSetting } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { fillUntilCheckpoint, fingerprint, flags } from './large-data.ts';

t.setTimeout(120_000);

const steps = numberSetting('LOST_PAGE_STEPS', { short: 1, full: 1, nightly: 3 });
/** Each step adds 8 MiB, so some pages are only on the disk. */
const memory = `${6 * steps - 2}MiB`;

/**
 * Corrupts one byte in every twentieth page of a checkpoint, and returns the number of corrupted
 * pages.
 */
async function damage(path: string): Promise<number> {
  const reading = await new NodeDisk().openForReading(path);
  const { databases } = await loadGeneration(
    { path, file: reading, checksum: crc },
    new Blocks(rootBlocks),
  );
  await reading.close();
  const file = await open(path, 'r+');
  let damaged = 0;
  for (const { entries } of databases.get('large')?.tables ?? []) {
    for (let at = 80; at < entries.length; at += 200) {
      if (entries[at] === 0) continue;
      await file.write(Buffer.of(1, 2, 3), 0, 3, (entries[at] ?? 0) * checkpointBlockBytes + 77);
      damaged++;
    }
  }
  await file.close();
  return damaged;
}

t.test('pages that the disk has lost come from other servers while requests wait', async (t) => {
  const cluster = await TestCluster.of(t, 3, [...flags, '--memory', memory]);
  const leader = await cluster.leader();
  const connection = await SqlConnection.open(leader.process.port, 'large');
  await fillUntilCheckpoint(connection, leader.directory, steps);
  const expected = await connection.query(fingerprint);

  const damaged = await damage(join(leader.directory, 'checkpoint'));
  t.ok(damaged > 10, `${damaged} pages are damaged`);
  t.same(await connection.query(fingerprint), expected);
  const { scrub } = await cluster.status(leader);
  t.ok(scrub.rescued > 0, `${scrub.rescued} pages came from other servers`);
  t.ok(leader.process.running);
  connection.close();
});
