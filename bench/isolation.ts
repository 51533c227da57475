import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { connect, type Database } from '../packages/client/src/index.ts';
import { system } from '../src/native/system.ts';
import { directoryUntilExit, startDaemon } from '../test/support/daemon.ts';
import type { ServerProcess } from '../test/support/server-process.ts';
import { handshake, request, WireConnection } from '../test/support/wire.ts';
import { startEcho } from './echo.ts';
import { nothing, pause, SmallRequests } from './small-requests.ts';
import { table } from './table.ts';

/** What `measureIsolation` measures. */
export interface IsolationOptions {
  readonly parts: readonly IsolationPart[];
  /** How long each group of endless queries runs, and how long nothing else does. */
  readonly seconds: number;
  /** How often each measurement is repeated: a single statement leaves time for only a few small requests. */
  readonly rounds: number;
  /** The rows of the table that is changed as a whole. */
  readonly rows: number;
  /** The size of the table that gets an index, and is sent and stored as a whole. */
  readonly megabytes: number;
}

/**
 * Other machines send the small requests, usually. So here they do not wait for a processor that the long statement uses. Only root may
 * have such a priority.
 */
const CLIENT_PRIORITY = -10;

const WARM_UP_MS = 15_000;

/** A table is filled in parts: each is one transaction. */
const PART_MEGABYTES = 64;

const large = 'large';
const small = 'small';
const numbers = (last: number): string =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${last})`;
const endless =
  'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n';

/** What the parts of the measurement use. */
interface Server {
  readonly daemon: ServerProcess;
  readonly directory: string;
  readonly requests: SmallRequests;
  /** Runs the long statements. */
  readonly long: Database;
  /** Uses another database. */
  readonly other: Database;
}

type Part = (server: Server, options: IsolationOptions) => Promise<void>;

const parts = {
  queries: async ({ daemon, requests }, options) => {
    for (let round = 1; round <= options.rounds; round++) {
      for (const count of [1, 4, 16]) {
        await requests.during(`${count} endless queries`, () =>
          besideEndless(daemon, count, () => pause(options.seconds * 1000)),
        );
      }
      await idle(requests, options);
    }
  },
  rows: async ({ long, requests }, options) => {
    const statements = Object.entries(shortStatements(options.rows));
    // What a server does for the first time takes longer: V8 compiles it.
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
    const query = await queryOf(MODERATE_MS, other);
    const rows = [await moderateTimes(nothing, other, query)];
    await besideEndless(daemon, 16, async () => {
      rows.push(await moderateTimes('16 endless queries', other, query));
    });
    const head = ['beside', `a query of about ${MODERATE_MS} ms`, 'a transaction with it'];
    process.stdout.write(
      `Milliseconds: median / longest of ${REPEATS}\n\n${table([head, ...rows])}\n`,
    );
  },
} satisfies Record<string, Part>;

type IsolationPart = keyof typeof parts;

/** Each part compares with a server that does nothing else, so it can run alone. */
export const isolationParts = Object.keys(parts) as IsolationPart[];

/**
 * Measures small requests while the same server runs long statements: reads of the database that the long statement uses, reads of
 * another database, and writes to that. Prints a table.
 */
export async function measureIsolation(options: IsolationOptions): Promise<void> {
  const directory = directoryUntilExit();
  const daemon = await startDaemon({
    directory,
    flags: ['--log-level', 'error', '--statement-timeout', '0'],
  });
  const echo = await startEcho();
  const disk = await startEcho(join(directoryUntilExit(), 'file'));
  // The servers have the usual priority: they run already.
  system.setThreadPriority(CLIENT_PRIORITY);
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
    // The first seconds of a server are slower than all others.
    await requests.send(() => pause(WARM_UP_MS));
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

/** How often requests of moderate length are repeated. */
const REPEATS = 10;

/** Too long for the main thread, but not long. */
const MODERATE_MS = 50;

/** A query that takes about this time on this machine. */
async function queryOf(ms: number, database: Database): Promise<string> {
  const counting = (steps: number): string => `${numbers(steps)} SELECT count(*) FROM n`;
  const steps = 150_000;
  let leastMs = Number.POSITIVE_INFINITY;
  for (let i = 0; i < REPEATS; i++) {
    const startedAt = performance.now();
    await database.query(counting(steps)).all();
    leastMs = Math.min(leastMs, performance.now() - startedAt);
  }
  return counting(Math.round((steps * ms) / leastMs));
}

async function moderateTimes(title: string, database: Database, query: string): Promise<string[]> {
  const timed = async (work: () => Promise<unknown>): Promise<string> => {
    const times: number[] = [];
    for (let i = 0; i < REPEATS; i++) {
      const startedAt = performance.now();
      await work();
      times.push(performance.now() - startedAt);
    }
    times.sort((a, b) => a - b);
    return `${times[REPEATS >> 1]?.toFixed(0)} / ${times.at(-1)?.toFixed(0)}`;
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

/** Each takes about a second. */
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
  for (let left = megabytes; left > 0; left -= PART_MEGABYTES) {
    const rows = Math.min(left, PART_MEGABYTES) * 1000;
    await database.exec(
      `${numbers(rows)} INSERT INTO big SELECT i * 7919 % 1000003, zeroblob(980) FROM n`,
    );
  }
}

/** Reads the database as C dqlite's clients copy it, on another thread than the small requests. */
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

/** Waits until the server has stored the snapshot that it is writing, if there is one. */
async function noSnapshot(directory: string): Promise<void> {
  while (readdirSync(directory).some((name) => name.startsWith('tmp-snapshot'))) await pause(100);
}

/** Writes until the server begins another snapshot, and waits until it is stored. The writes and the snapshot have a row each. */
async function snapshot({ directory, long, requests }: Server, title: string): Promise<void> {
  await noSnapshot(directory);
  const before = new Set(readdirSync(directory));
  const isNew = (pattern: RegExp): boolean =>
    readdirSync(directory).some((name) => pattern.test(name) && !before.has(name));
  await long.exec('CREATE TABLE IF NOT EXISTS written(id INTEGER PRIMARY KEY, bytes)');
  await requests.during('writes of 4 MB without a pause', async () => {
    // The database does not grow.
    while (!isNew(/^(tmp-)?snapshot/)) {
      await long.exec('REPLACE INTO written VALUES (1, randomblob(4000000))');
    }
  });
  await requests.during(title, async () => {
    while (!isNew(/^snapshot.*meta$/)) await pause(100);
  });
}

async function besideEndless(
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
