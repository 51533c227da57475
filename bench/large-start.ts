/**
 * Measures how soon a single server accepts writes again after `kill -9` under load, when its
 * databases do not fit in memory. With --before, the runs alternate between this checkout's server
 * and another checkout's, on the same data.
 *
 * Usage: node --import=tsx bench/large-start.ts DIR [--gigabytes N] [--memory SIZE] [--rounds N]
 * [--load SECONDS] [--before CHECKOUT] [--transaction N] [--pages N] [--port N]
 *
 * --pages is the number of pages that each write changes. A short --load kills the server before a
 * checkpoint can finish. With --transaction, the server is not killed under load, but right after a
 * transaction that changes that many megabytes. The data in DIR is kept for the next run.
 */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { daemonCommand } from '../test/support/daemon.ts';
import { type ServerProcess, startServer } from '../test/support/server-process.ts';
import { SqlConnection } from '../test/support/sql-connection.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { table } from './lib/comparison/table.ts';
import { cpuTimeUs } from './lib/machine/processes.ts';
import { environment } from './lib/systems/kinds.ts';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    gigabytes: { type: 'string', default: '10' },
    memory: { type: 'string', default: '1GiB' },
    rounds: { type: 'string', default: '5' },
    // How many seconds the write load runs before the server is killed. The default is long enough
    // for several checkpoints.
    load: { type: 'string', default: '17' },
    transaction: { type: 'string', default: '0' },
    pages: { type: 'string', default: '1' },
    before: { type: 'string' },
    // The port is fixed, because a data directory records its server's address.
    port: { type: 'string', default: '21901' },
  },
});
const directory = positionals[0];
if (directory === undefined) throw new Error('name a directory for the data');

/** Each row fills one 4096-byte page, so the row count is the database's size in pages. */
const rows = Math.floor((Number(values.gigabytes) * 1e9) / 4096);
const rowsAtOnce = 8192;
const changedRows = Math.floor((Number(values.transaction) * 1e6) / 4096);
const writers = 32;
const pagesPerWrite = Number(values.pages);

interface Start {
  readonly untilWriteMs: number;
  readonly processorMs: number;
  readonly memoryMb: number;
}

const port = Number(values.port);
const checkouts = {
  ...(values.before && { before: values.before }),
  now: join(import.meta.dirname, '..'),
};
const starts = new Map<string, Start[]>();
mkdirSync(directory, { recursive: true });
let server = await start(checkouts.now);
await fill();
for (let round = 0; round < Number(values.rounds); round++) {
  for (const [name, checkout] of Object.entries(checkouts)) {
    // When two checkouts are compared, restart with the one to be measured before killing the
    // server. That way, each version recovers from a log and a checkpoint that it wrote itself.
    if (values.before !== undefined) {
      await server.stop();
      server = await start(checkout);
    }
    await (changedRows > 0 ? killAfterTransaction() : killUnderLoad());
    const begin = performance.now();
    const starting = start(checkout);
    await firstWrite();
    const untilWriteMs = performance.now() - begin;
    server = await starting;
    const processorMs = cpuTimeUs(server.processId) / 1000;
    const memoryMb = server.residentBytes() / 1e6;
    starts.set(name, [...(starts.get(name) ?? []), { untilWriteMs, processorMs, memoryMb }]);
    process.stderr.write(
      `${name}: ${untilWriteMs.toFixed(0)} ms, ${processorMs.toFixed(0)} ms of CPU time\n`,
    );
  }
}
await server.stop();
const cell = (figures: readonly number[]): string => {
  const { max, median, min } = spreadOf(figures);
  return `${median.toFixed(0)} (${min.toFixed(0)}-${max.toFixed(0)})`;
};
const lines = [...starts].map(([name, all]) => [
  name,
  cell(all.map(({ untilWriteMs }) => untilWriteMs)),
  cell(all.map(({ processorMs }) => processorMs)),
  cell(all.map(({ memoryMb }) => memoryMb)),
]);
const head = ['', 'ms until the next write', 'ms of CPU time until then', 'MB of memory then'];
process.stdout.write(`${table([head, ...lines])}\n`);

function start(checkout: string): Promise<ServerProcess> {
  const command = join(resolve(checkout), 'bin/dqlited');
  const flags = ['--memory', values.memory, '--statement-timeout', '0'];
  const plain = daemonCommand({ directory: directory ?? '', port, flags, command });
  return startServer({ ...plain, environment });
}

async function fill(): Promise<void> {
  const connection = await SqlConnection.open(port, 'big');
  connection.timeoutMs = 120_000;
  await connection.exec('CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, n INT, a BLOB)');
  const [[last] = []] = await connection.query('SELECT coalesce(max(id), 0) FROM t');
  for (let first = Number(last) + 1; first <= rows; first += rowsAtOnce) {
    await connection.exec(`INSERT INTO t WITH RECURSIVE i(id) AS (SELECT ${first} UNION ALL SELECT id + 1 FROM i
      WHERE id < ${first + rowsAtOnce - 1}) SELECT id, 0, randomblob(16) || zeroblob(3900) FROM i`);
  }
  connection.close();
}

/** Kills the server right after a large transaction, so that recovery must replay it. */
async function killAfterTransaction(): Promise<void> {
  const connection = await SqlConnection.open(port, 'big');
  connection.timeoutMs = 600_000;
  await connection.exec(`UPDATE t SET n = n + 1 WHERE id <= ${changedRows}`);
  await server.kill();
}

/** Kills the server while clients are updating random rows. */
async function killUnderLoad(): Promise<void> {
  const write = async (): Promise<void> => {
    const connection = await SqlConnection.open(port, 'big');
    for (;;) {
      const first = 1 + Math.floor(Math.random() * (rows - pagesPerWrite));
      const last = first + pagesPerWrite - 1;
      await connection.exec(`UPDATE t SET n = n + 1 WHERE id BETWEEN ${first} AND ${last}`);
    }
  };
  const ends = Array.from({ length: writers }, () => write().catch(() => {}));
  await pause(Number(values.load) * 1000);
  await server.kill();
  await Promise.all(ends);
}

/** Resolves once the starting server has committed a write. */
async function firstWrite(): Promise<void> {
  for (;;) {
    try {
      const connection = await SqlConnection.open(port, 'big');
      await connection.exec('UPDATE t SET n = n + 1 WHERE id = 1');
      connection.close();
      return;
    } catch {
      // Wait 10 ms between attempts. Retrying faster would take CPU time from the starting server.
      await pause(10);
    }
  }
}
