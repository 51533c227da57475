import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { connect, type Database } from '../../packages/client/src/index.ts';
import { system } from '../../src/runtime/native/system.ts';
import { directoryUntilExit, startDaemon } from '../../test/support/daemon.ts';
import type { ServerProcess } from '../../test/support/server-process.ts';
import { handshake, request, WireConnection } from '../../test/support/wire.ts';
import { table } from '../comparison/table.ts';
import { startEcho } from './echo.ts';
import { nothing, pause, SmallRequests } from './small-requests.ts';

export interface IsolationOptions {
  readonly parts: readonly IsolationPart[];
  /** How long each group of non-terminating queries, and each idle period, lasts. */
  readonly seconds: number;
  /**
   * How many times to repeat each measurement. One run of a long statement is over before many
   * latency samples can be taken, so several runs are needed.
   */
  readonly rounds: number;
  /** The number of rows in the table that bulk statements modify. */
  readonly rows: number;
  /** The size of the table that is indexed, dumped and snapshotted. */
  readonly megabytes: number;
}

/**
 * The client runs at a raised priority, which requires root. In production, small requests come
 * from other machines, so the client should not have to compete with the long statement for a CPU.
 */
const clientPriority = -10;

const warmUpMs = 15_000;

/** The size of each transaction that fills the table. */
const partMegabytes = 64;

const large = 'large';
const small = 'small';
const numbers = (last: number): string =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${last})`;
const endless =
  'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n';

/** The server and the clients that all parts of the benchmark share. */
interface Server {
  readonly daemon: ServerProcess;
  readonly directory: string;
  readonly requests: SmallRequests;
  /** The connection that runs the long statements. */
  readonly long: Database;
  /** A connection to a different database. */
  readonly other: Database;
}

type Part = (server: Server, options: IsolationOptions) => Promise<void>;

const parts = {
  queries: async ({ daemon, requests }, options) => {
    for (let round = 1; round <= options.rounds; round++) {
      for (const count of [1, 4, 16]) {
        await requests.during(`${count} endless queries`, () =>
          withEndlessQueries(daemon, count, () => pause(options.seconds * 1000)),
        );
      }
      await idle(requests, options);
    }
  },
  rows: async ({ long, requests }, options) => {
    const statements = Object.entries(shortStatements(options.rows));
    // Run each statement once as a warm-up, because V8 compiles code on first use.
    for (const [, sql] of statements) await long.exec(sql);
    for (let round = 1; round <= options.rounds; round++) {
      await long.exec('DROP INDEX i; DROP TABLE h');
      await idle(requests, options);
      for (const [title, sql] of statements) await requests.during(title, () => long.exec(sql));
    }
  },
  sort: ({ long, requests }) => requests.during('a sort of 10 million rows', () => long.exec(sort)),
  large: async (server, options) => {
    const { daemon, directory, long, requests } = server;
    const { megabytes, rounds } = options;
    await fill(long, megabytes);
    const index = () => long.exec('CREATE INDEX bi ON big(number)');
    for (let round = 1; round <= rounds; round++) {
      await noSnapshot(directory);
      await idle(requests, options);
      await requests.during(`CREATE INDEX on ${megabytes} MB`, index);
      await requests.during(`DUMP of ${megabytes} MB`, () => dump(daemon));
      await snapshot(server, `a snapshot of ${megabytes} MB`);
      await long.exec('DROP INDEX bi');
    }
  },
  moderate: async ({ daemon, other }) => {
    const query = await queryOf(moderateMs, other);
    const rows = [await moderateTimes(nothing, other, query)];
    await withEndlessQueries(daemon, 16, async () => {
      rows.push(await moderateTimes('16 endless queries', other, query));
    });
    const head = ['beside', `a query of about ${moderateMs} ms`, 'a transaction with it'];
    process.stdout.write(
      `Milliseconds: median / longest of ${repeats}\n\n${table([head, ...rows])}\n`,
    );
  },
} satisfies Record<string, Part>;

type IsolationPart = keyof typeof parts;

/** The parts of the benchmark. Each measures its own idle baseline, so it can be run on its own. */
export const isolationParts = Object.keys(parts) as IsolationPart[];

/**
 * Measures the latency of small requests while the server runs long statements, and prints a table.
 * The requests are reads of the long statement's database, and reads and writes of another
 * database.
 */
export async function measureIsolation(options: IsolationOptions): Promise<void> {
  const directory = directoryUntilExit();
  const daemon = await startDaemon({
    directory,
    flags: ['--log-level', 'error', '--statement-timeout', '0'],
  });
  const echo = await startEcho();
  const disk = await startEcho(join(directoryUntilExit(), 'file'));
  // Raise the client's priority only now that the servers are running, so that they do not inherit
  // it.
  system.setThreadPriority(clientPriority);
  const databases = await Promise.all(
    [large, large, small, small].map((name) => open(daemon, name)),
  );
  const [long, own, other, writer] = databases as [Database, Database, Database, Database];
  const requests = new SmallRequests({ own, other, writer, echo, disk });
  try {
    for (const database of [long, other]) {
      await database.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)');
      await database.exec("INSERT INTO t VALUES (1, 'one')");
    }
    // Warm up, because a server is slower during its first seconds.
    await requests.send(() => pause(warmUpMs));
    for (const part of options.parts) {
      await idle(requests, options);
      await parts[part]({ daemon, directory, long, other, requests }, options);
    }
    for (const database of databases) await database.close();
  } catch (error) {
    process.stderr.write(`The server's log:\n${daemon.log()}\n`);
    throw error;
  } finally {
    echo.close();
    disk.close();
    await daemon.kill();
  }
  process.stdout.write(
    `Milliseconds that small requests take: 99 of 100 at most (times that of an idle server) / the longest\n\n${table([head, ...requests.rows()])}\n`,
  );
}

function idle(requests: SmallRequests, { seconds }: IsolationOptions): Promise<void> {
  return requests.during(nothing, () => pause(seconds * 1000));
}

/** How many times to repeat each moderately long request. */
const repeats = 10;

/**
 * The duration of a moderately long request: one that is too slow for the server to run on its main
 * thread, yet far shorter than the benchmark's long statements.
 */
const moderateMs = 50;

/** Returns a query that takes about `ms` on this machine. */
async function queryOf(ms: number, database: Database): Promise<string> {
  const counting = (steps: number): string => `${numbers(steps)} SELECT count(*) FROM n`;
  const steps = 150_000;
  let minMs = Number.POSITIVE_INFINITY;
  for (let i = 0; i < repeats; i++) {
    const startedAt = performance.now();
    await database.query(counting(steps)).all();
    minMs = Math.min(minMs, performance.now() - startedAt);
  }
  return counting(Math.round((steps * ms) / minMs));
}

async function moderateTimes(title: string, database: Database, query: string): Promise<string[]> {
  const timed = async (work: () => Promise<unknown>): Promise<string> => {
    const times: number[] = [];
    for (let i = 0; i < repeats; i++) {
      const startedAt = performance.now();
      await work();
      times.push(performance.now() - startedAt);
    }
    times.sort((a, b) => a - b);
    return `${times[repeats >> 1]?.toFixed(0)} / ${times.at(-1)?.toFixed(0)}`;
  };
  const read = await timed(() => database.query(query).all());
  const transaction = await timed(() =>
    database.transaction(async (tx) => {
      await tx.exec("INSERT INTO t(v) VALUES ('in a transaction')");
      await tx.query(query).all();
    }),
  );
  return [title, read, transaction];
}

const head = [
  'beside',
  'for (s)',
  'read, same database',
  'read, other database',
  'write, other database',
  'a program that only answers',
  'one that writes 4 KiB first',
];

const sort = `CREATE TABLE s AS ${numbers(10_000_000)} SELECT max(i) AS m FROM (SELECT i FROM n ORDER BY i % 1009, -i LIMIT 9999999)`;

/** Returns statements that each take about a second. */
function shortStatements(rows: number): Readonly<Record<string, string>> {
  return {
    [`INSERT of ${rows} rows`]: `${numbers(rows)} INSERT INTO t(v) SELECT 'the text of row ' || i FROM n`,
    [`UPDATE of ${rows} rows`]: "UPDATE t SET v = v || '.'",
    'CREATE INDEX': 'CREATE INDEX i ON t(v)',
    VACUUM: 'VACUUM',
    'hex() of 100 MB': 'CREATE TABLE h AS SELECT length(hex(zeroblob(100000000))) AS size',
    'DELETE of all rows': 'DELETE FROM t WHERE id > 1',
  };
}

function open(daemon: ServerProcess, database: string): Promise<Database> {
  return connect({
    servers: [daemon.address],
    database,
    connections: 1,
    timeoutMs: Number.POSITIVE_INFINITY,
  });
}

/** Fills a table with rows of 1000 bytes. */
async function fill(database: Database, megabytes: number): Promise<void> {
  await database.exec('CREATE TABLE big(number, filler)');
  for (let left = megabytes; left > 0; left -= partMegabytes) {
    const rows = Math.min(left, partMegabytes) * 1000;
    await database.exec(
      `${numbers(rows)} INSERT INTO big SELECT i * 7919 % 1000003, zeroblob(980) FROM n`,
    );
  }
}

/**
 * Dumps the database over the wire protocol, as C dqlite's clients do. A worker thread reads the
 * dump, so that reading it does not delay the small requests whose latency this thread measures.
 */
async function dump(daemon: ServerProcess): Promise<void> {
  const question = Buffer.concat([handshake, request.dump(large)]);
  const reader = new Worker(new URL('./read-dump.mjs', import.meta.url), {
    workerData: { port: daemon.port, question },
  });
  await new Promise((resolve, reject) => {
    reader.once('exit', resolve);
    reader.once('error', reject);
  });
}

/** Waits for any snapshot in progress to finish. */
async function noSnapshot(directory: string): Promise<void> {
  while (readdirSync(directory).some((name) => name.startsWith('tmp-snapshot'))) await pause(100);
}

/**
 * Writes until the server starts a new snapshot, and waits for it to finish. The writes and the
 * snapshot are reported in separate rows.
 */
async function snapshot({ directory, long, requests }: Server, title: string): Promise<void> {
  await noSnapshot(directory);
  const before = new Set(readdirSync(directory));
  const isNew = (pattern: RegExp): boolean =>
    readdirSync(directory).some((name) => pattern.test(name) && !before.has(name));
  await long.exec('CREATE TABLE IF NOT EXISTS written(id INTEGER PRIMARY KEY, bytes)');
  await requests.during('writes of 4 MB without a pause', async () => {
    // Overwrite the same row, so that the database does not grow.
    while (!isNew(/^(tmp-)?snapshot/)) {
      await long.exec('REPLACE INTO written VALUES (1, randomblob(4000000))');
    }
  });
  await requests.during(title, async () => {
    while (!isNew(/^snapshot.*meta$/)) await pause(100);
  });
}

async function withEndlessQueries(
  daemon: ServerProcess,
  count: number,
  work: () => Promise<unknown>,
): Promise<void> {
  const clients = await Promise.all(
    Array.from({ length: count }, () => WireConnection.connect(daemon.port)),
  );
  for (const [i, client] of clients.entries()) {
    client.send(
      Buffer.concat([
        handshake,
        request.open(i % 2 === 0 ? large : small),
        request.querySql(endless),
      ]),
    );
  }
  await work();
  for (const client of clients) client.destroy();
}
