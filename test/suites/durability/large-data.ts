import { checkCheckpoint } from '../../../src/storage/checkpoint/check-checkpoint.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { numberSetting } from '../../support/settings.ts';
import type { SqlConnection } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';

/**
 * Flags that make a server take a snapshot every 16 entries, so that it writes a checkpoint soon.
 */
export const flags = ['--snapshot-threshold', '16', '--snapshot-trailing', '16'];

/** The size, in steps of 8 MiB, of a database that gets a checkpoint although it fits in memory. */
export const residentSteps = numberSetting('RESIDENT_STEPS', { short: 3, full: 3, nightly: 10 });

/** Lowers the size at which checkpoints start to 16 MiB, if that database would not reach 64 MiB. */
export const residentMemory = residentSteps < 8 ? ['--memory', '64MiB'] : [];
export const residentFlags = [...flags, ...residentMemory];

/** Adds 2048 page-sized rows (8 MiB) to the table `t`. */
export const insert8MiB = `INSERT INTO t(a) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2048)
  SELECT randomblob(3900) FROM n`;

export const fingerprint =
  "SELECT count(*), sum(length(a)), group_concat(hex(substr(a, 1, 2)), '') FROM t";

/**
 * Creates a table `t`, fills it in steps of 8 MiB, and waits for a checkpoint. Checkpoints start
 * once the data reaches 64 MiB, or a quarter of --memory.
 */
export async function fillUntilCheckpoint(
  connection: SqlConnection,
  directory: string,
  steps = residentSteps,
): Promise<void> {
  await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, a BLOB)');
  for (let i = 0; i < steps; i++) await connection.exec(insert8MiB);
  for (let i = 0; i < 20; i++)
    await connection.exec('UPDATE t SET a = randomblob(3900) WHERE id = 7');
  await until(
    // Reading the checkpoint fails until it has been written completely.
    async () => {
      const checked = await checkCheckpoint(new NodeDisk(), directory).catch(() => undefined);
      return checked?.generation?.meta !== undefined && checked.damages.length === 0;
    },
    () => 'no checkpoint',
  );
}
