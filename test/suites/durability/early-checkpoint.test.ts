// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { CheckpointFile } from '../../../src/storage/checkpoint/checkpoint-file.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import {
  fillUntilCheckpoint,
  fingerprint,
  residentFlags as flags,
  residentMemory,
  residentSteps,
} from './large-data.ts';

t.setTimeout(180_000);

/**
 * Returns the index of the checkpoint's last entry, or 0 if the server was in the middle of writing
 * the file.
 */
async function checkpointIndex(directory: string): Promise<number> {
  const file = await CheckpointFile.open(new NodeDisk(), join(directory, 'checkpoint')).catch(
    () => undefined,
  );
  await file?.close();
  return file?.meta?.index ?? 0;
}

t.test('a large database gets a checkpoint long before the log has --max-log-size', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  let server = await startDaemon({ directory, port, flags });
  t.teardown(() => server.kill());
  let connection = await SqlConnection.open(port, 'early');
  await fillUntilCheckpoint(connection, directory);
  connection.close();
  await server.stop();

  // Early checkpoints need a database of eight times this size.
  const maxLogSize = ['--max-log-size', `${Math.floor(0.8 * residentSteps)}MiB`];
  server = await startDaemon({ directory, port, flags: [...residentMemory, ...maxLogSize] });
  connection = await SqlConnection.open(port, 'early');
  // Run several rounds, because the first checkpoints may be triggered by the log entries left over
  // from before the restart rather than by these writes.
  for (let round = 0; round < 4; round++) {
    const before = await checkpointIndex(directory);
    await connection.exec(`UPDATE t SET a = randomblob(3900) WHERE id <= ${10 * residentSteps}`);
    await until(
      async () => (await checkpointIndex(directory)) > before,
      () => `no checkpoint after entry ${before}`,
    );
  }
  const expected = await connection.query(fingerprint);
  connection.close();
  await server.kill();

  server = await startDaemon({ directory, port, flags: residentMemory });
  connection = await SqlConnection.open(port, 'early');
  t.same(await connection.query(fingerprint), expected);
  connection.close();
});
