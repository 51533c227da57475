// Plan: long

import { open } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import { Blocks } from '../../../src/storage/checkpoint/blocks.ts';
import { checkpointBlockBytes, rootBlocks } from '../../../src/storage/checkpoint/format.ts';
import { loadGeneration } from '../../../src/storage/checkpoint/load-generation.ts';
import { crc } from '../../../src/storage/disk/crc.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import { fillUntilCheckpoint, fingerprint, residentFlags as flags } from './large-data.ts';

t.setTimeout(120_000);

t.test('a server with a damaged checkpoint restarts by itself, and has all data', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  let server = await startDaemon({ directory, port, flags });
  t.teardown(() => server.kill());
  let connection = await SqlConnection.open(server.port, 'large');
  await fillUntilCheckpoint(connection, directory);
  const expected = await connection.query(fingerprint);
  connection.close();
  const { term } = await askControl(directory, 'status', 5000);
  await server.kill();
  await damage(join(directory, 'checkpoint'));

  server = await startDaemon({ directory, port, flags });
  const fromCheckpoint = 'the databases come from the checkpoint';
  t.match(server.log(), fromCheckpoint);
  // The server detects the corrupt page even though no query reads it.
  await until(
    () => /the checkpoint is damaged/.test(server.log()),
    () => 'the server serves with a damaged page',
  );
  await until(
    async () => {
      const status = await askControl(directory, 'status', 5000).catch(() => undefined);
      return status?.ready === true && status.term > term + 1;
    },
    () => `the server has not restarted:\n${server.log()}`,
  );
  connection = await SqlConnection.open(server.port, 'large');
  t.same(await connection.query(fingerprint), expected);
  connection.close();
});

/** Corrupts one byte of a page in a checkpoint. */
async function damage(path: string): Promise<void> {
  const reading = await new NodeDisk().openForReading(path);
  const from = { path, file: reading, checksum: crc };
  const { databases } = await loadGeneration(from, new Blocks(rootBlocks));
  const block = databases.get('large')?.tables[2]?.entries[0] ?? 0;
  const page = Buffer.alloc(checkpointBlockBytes);
  await reading.read(page, block * checkpointBlockBytes);
  await reading.close();
  const file = await open(path, 'r+');
  await file.write(Buffer.of((page[77] ?? 0) ^ 1), 0, 1, block * checkpointBlockBytes + 77);
  await file.close();
}
