import { join } from 'node:path';
import { checkCheckpoint } from '../../src/storage/checkpoint/check-file.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import type { SqlConnection } from '../support/sql-connection.ts';
import { until } from '../support/until.ts';

/** With these flags a server soon has a checkpoint. */
export const flags = ['--snapshot-threshold', '16', '--snapshot-trailing', '16'];

/** Adds rows to the table `t`. */
export const insert8MiB = `INSERT INTO t(a) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2048)
  SELECT randomblob(3900) FROM n`;

export const fingerprint =
  "SELECT count(*), sum(length(a)), group_concat(hex(substr(a, 1, 2)), '') FROM t";

/**
 * Makes a table `t`, and waits for a checkpoint. Databases have one from 64 MiB on, or from a quarter of --memory. A step is 8 MiB.
 */
export async function fillUntilCheckpoint(
  connection: SqlConnection,
  directory: string,
  steps = 10,
): Promise<void> {
  await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, a BLOB)');
  for (let i = 0; i < steps; i++) await connection.exec(insert8MiB);
  for (let i = 0; i < 20; i++)
    await connection.exec('UPDATE t SET a = randomblob(3900) WHERE id = 7');
  const path = join(directory, 'checkpoint');
  await until(
    // The checkpoint can be read as soon as it is complete.
    async () => (await checkCheckpoint(new NodeDisk(), path).catch(() => undefined)) !== undefined,
    () => 'no checkpoint',
  );
}
