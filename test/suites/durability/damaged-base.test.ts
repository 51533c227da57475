// Plan: long

import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Blocks } from '../../../src/storage/checkpoint/blocks.ts';
import { checkpointBlockBytes, rootBlocks } from '../../../src/storage/checkpoint/format.ts';
import { loadGeneration } from '../../../src/storage/checkpoint/load-generation.ts';
import { crc } from '../../../src/storage/disk/crc.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { fillUntilCheckpoint, fingerprint, flags } from './large-data.ts';

t.setTimeout(120_000);

const marker = 'the row whose page is damaged';

/** Corrupts the page of a checkpoint that holds `marker`. Returns false if there is none. */
async function damageMarked(path: string): Promise<boolean> {
  const reading = await new NodeDisk().openForReading(path);
  const file = await open(path, 'r+');
  try {
    const from = { path, file: reading, checksum: crc };
    const { databases } = await loadGeneration(from, new Blocks(rootBlocks));
    const page = Buffer.alloc(checkpointBlockBytes);
    for (const { entries } of databases.get('large')?.tables ?? []) {
      for (const block of entries.filter((_, at) => at % 2 === 0)) {
        await reading.read(page, block * checkpointBlockBytes);
        const at = page.indexOf(marker);
        if (at < 0) continue;
        await file.write('T', block * checkpointBlockBytes + at);
        return true;
      }
    }
    return false;
  } finally {
    await reading.close();
    await file.close();
  }
}

t.test('a follower recovers from a damaged page that a delta needs as its base', async (t) => {
  const cluster = await TestCluster.of(t, 3, [...flags, '--memory', '16MiB']);
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader) ?? leader;
  let connection = await SqlConnection.open(leader.process.port, 'large');
  await connection.exec('CREATE TABLE marked (note TEXT, n INT)');
  await connection.exec(`INSERT INTO marked VALUES ('${marker}', 10)`);
  await fillUntilCheckpoint(connection, follower.directory, 1);
  await cluster.untilApplied();
  await follower.process.stop();
  t.ok(await damageMarked(join(follower.directory, 'checkpoint')));

  // The leader needs the page in memory to make a delta. Afterwards no member has the old version.
  await connection.query('SELECT * FROM marked');
  await connection.exec('UPDATE marked SET n = 11');
  const expected = await connection.query(fingerprint);
  connection.close();
  await cluster.start(follower);
  await until(
    () => /the checkpoint is damaged/.test(follower.process.log()),
    () => 'the follower runs with a damaged base',
  );
  await until(
    () =>
      cluster.untilApplied().then(
        () => true,
        () => false,
      ),
    () => `the follower has not restarted:\n${follower.process.log()}`,
  );
  await cluster.untilApplied();
  t.notMatch((await readdir(follower.directory)).join(), /aside/, 'its own files were enough');
  await cluster.members.transfer(BigInt(follower.id), AbortSignal.timeout(30_000));
  await until(
    async () => (await cluster.leader()) === follower,
    () => 'the follower does not lead',
  );
  connection = await SqlConnection.open(follower.process.port, 'large');
  t.match(await connection.query("SELECT note || ' ' || n FROM marked"), [[`${marker} 11`]]);
  t.same(await connection.query(fingerprint), expected);
  connection.close();
});
