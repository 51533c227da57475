/**
 * The background loads for bench/larger-than-memory.ts. When run as a program, this file runs one
 * of them until it is killed.
 */
import { connect, type Database } from '../../../src/client/index.ts';

/** Each function runs one operation. `rowCount` is the number of rows in the `data` table. */
export const otherLoads = {
  /** Reads rows that are not in memory. */
  'cold reads': async (database, rowCount) => {
    const id = 1 + Math.floor(Math.random() * rowCount);
    await database.query('SELECT filler FROM data WHERE id = ?', [id]).all();
    await pause(1);
  },
  'a scan': async (database) => {
    await database.query('SELECT sum(length(filler)) FROM data').all();
  },
  /**
   * Each call updates 100 rows spread across the table, and so changes 100 pages of 4 KB. At up to
   * 20 calls per second, that is 8 MB/s.
   */
  'updates of cold rows': async (database, rowCount) => {
    const first = 1 + Math.floor(Math.random() * (rowCount / 100));
    const ids = Array.from({ length: 100 }, (_, i) => first + i * Math.floor(rowCount / 100));
    await database.exec(`UPDATE data SET filler = randomblob(980) WHERE id IN (${ids.join()})`);
    await pause(50);
  },
  'inserts of 8 MiB': async (database) => {
    await database.exec('INSERT OR REPLACE INTO data VALUES (-1, randomblob(8388608))');
    await pause(100);
  },
} satisfies Readonly<Record<string, (database: Database, rowCount: number) => Promise<void>>>;

export type OtherLoad = keyof typeof otherLoads;

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

async function run(load: OtherLoad, port: string, rowCount: number): Promise<void> {
  const database = await connect({
    servers: [`127.0.0.1:${port}`],
    database: 'data',
    connections: 1,
    timeoutMs: Number.POSITIVE_INFINITY,
  });
  for (;;) await otherLoads[load](database, rowCount);
}

const [load, port, rowCount] = process.argv.slice(2);
if (import.meta.filename === process.argv[1]) {
  await run(load as OtherLoad, port ?? '', Number(rowCount));
}
