/**
 * Compares a server whose data exceeds its memory with one that holds everything in memory.
 * Measures small requests alone, and while other clients read cold rows, scan the whole table or
 * write.
 *
 * Usage: node --import=tsx bench/larger-than-memory.ts [--megabytes N] [--memory BYTES] [--seconds
 * N] [--rounds N] [--parts LIST] [--directory DIR] [--small-only]
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { connect, type Database } from '../src/client/index.ts';
import { system } from '../src/runtime/native/system.ts';
import { directoryUntilExit, startDaemon } from '../test/support/daemon.ts';
import type { ServerProcess } from '../test/support/server-process.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { table } from './lib/comparison/table.ts';
import { type OtherLoad, otherLoads } from './lib/traffic/other-load.ts';

const { values } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '5000' },
    memory: { type: 'string', default: '512MiB' },
    seconds: { type: 'string', default: '10' },
    rounds: { type: 'string', default: '3' },
    parts: { type: 'string', default: ['nothing', ...Object.keys(otherLoads)].join() },
    directory: { type: 'string' },
    'small-only': { type: 'boolean', default: false },
  },
});

const forMs = Number(values.seconds) * 1000;
const rowCount = Number(values.megabytes) * 1000;
/**
 * The number of frequently read rows. They are spread across the table, each on a different page.
 */
const hotRows = 4000;
/**
 * The number of rows that each transaction inserts while filling the table. At about 1 KB per row,
 * that is 50 MB.
 */
const rowsTogether = 50_000;
const warmUpMs = 8000;
/**
 * The client runs at a raised priority, which requires root. In production, small requests come
 * from other machines, so the client should not have to wait for a CPU.
 */
const clientPriority = -10;

/** Request latencies, in milliseconds. */
type Times = Readonly<Record<'read' | 'insert', number[]>>;

interface Contestant {
  readonly name: string;
  readonly server: ServerProcess;
  readonly database: Database;
  /** The results of each round, keyed by the name of the benchmark part. */
  readonly results: Map<string, Times[]>;
}

const base = values.directory ?? directoryUntilExit();
const memories = {
  'larger than the memory': values.memory,
  ...(!values['small-only'] && { 'all in memory': `${Number(values.megabytes) * 2}MiB` }),
};
const contestants: Contestant[] = [];
for (const [name, memory] of Object.entries(memories)) contestants.push(await start(name, memory));
system.setThreadPriority(clientPriority);
const parts = values.parts.split(',');
try {
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const part of parts) {
      for (const one of round % 2 === 0 ? contestants : contestants.toReversed()) {
        const times = await measure(one, part);
        one.results.set(part, [...(one.results.get(part) ?? []), times]);
        process.stderr.write(`${one.name}, beside ${part}: ${summary([times]).join(', ')}\n`);
      }
    }
  }
} finally {
  for (const { database, server } of contestants) {
    database.close();
    await server.stop();
  }
}
report();

async function start(name: string, memory: string): Promise<Contestant> {
  const directory = join(base, name.replaceAll(' ', '-'));
  const info = join(directory, 'info.yaml');
  const isFilled = existsSync(info);
  mkdirSync(directory, { recursive: true });
  const flags = ['--memory', memory, '--log-level', 'warn', '--statement-timeout', '0'];
  // A data directory records its server's address, so reuse the port of the run that filled it.
  const port = isFilled && Number(/:(\d+)$/m.exec(readFileSync(info, 'utf8'))?.[1]);
  const server = await startDaemon({ directory, flags, ...(port && { port }) });
  const database = await connect({
    servers: [server.address],
    database: 'data',
    connections: 2,
    timeoutMs: Number.POSITIVE_INFINITY,
  });
  if (!isFilled) await fill(database);
  // Warm up, because a server speeds up during its first seconds.
  await repeat([], warmUpMs, () => readHot(database));
  return { name, server, database, results: new Map() };
}

async function fill(database: Database): Promise<void> {
  await database.exec('CREATE TABLE data(id INTEGER PRIMARY KEY, filler BLOB)');
  await database.exec('CREATE TABLE small(id INTEGER PRIMARY KEY, filler TEXT)');
  for (let first = 1; first <= rowCount; first += rowsTogether) {
    const last = Math.min(rowCount, first + rowsTogether - 1);
    await database.exec(
      `WITH RECURSIVE n(i) AS (VALUES(${first}) UNION ALL SELECT i+1 FROM n WHERE i < ${last})
       INSERT INTO data SELECT i, randomblob(980) FROM n`,
    );
  }
}

async function measure({ database, server }: Contestant, part: string): Promise<Times> {
  const other =
    part === 'nothing' ? undefined : startOther(server, part as keyof typeof otherLoads);
  const times: Times = { read: [], insert: [] };
  // Warm the cache with the hot rows before measuring.
  const warmUp = repeat([], forMs / 5, () => readHot(database));
  await warmUp;
  await Promise.all([
    repeat(times.read, forMs, () => readHot(database)),
    repeat(times.insert, forMs, async () => {
      await database.exec("INSERT INTO small(filler) VALUES ('a small row')");
    }),
  ]);
  other?.kill('SIGKILL');
  return times;
}

async function readHot(database: Database): Promise<void> {
  const id = 1 + Math.floor(Math.random() * hotRows) * Math.floor(rowCount / hotRows);
  await database.query('SELECT filler FROM data WHERE id = ?', [id]).all();
}

/**
 * Runs the background load in its own process, so that generating it does not delay the small
 * requests whose latency this process measures.
 */
function startOther({ port }: ServerProcess, load: OtherLoad): ChildProcess {
  const file = join(import.meta.dirname, 'lib/traffic/other-load.ts');
  return spawn(process.execPath, ['--import=tsx', file, load, String(port), String(rowCount)], {
    stdio: ['ignore', 'inherit', 'inherit'],
  });
}

async function repeat(list: number[], ms: number, run: () => Promise<void>): Promise<void> {
  const until = performance.now() + ms;
  for (let from = performance.now(); from < until; ) {
    await run();
    const now = performance.now();
    list.push(now - from);
    from = now;
  }
}

/** Returns the reads per second, and the p99 and maximum latency of reads and inserts. */
function summary(rounds: readonly Times[]): string[] {
  const reads = rounds.flatMap(({ read }) => read).sort((a, b) => a - b);
  const inserts = rounds.flatMap(({ insert }) => insert).sort((a, b) => a - b);
  const perSecond = (reads.length / rounds.length / forMs) * 1000;
  const tail = (list: readonly number[]): string =>
    `${(list[Math.floor(list.length * 0.99)] ?? 0).toFixed(1)} / ${(list.at(-1) ?? 0).toFixed(0)}`;
  return [perSecond.toFixed(0), tail(reads), tail(inserts)];
}

function report(): void {
  const [small, whole] = contestants;
  const rows = parts.map((part) => {
    const cells = contestants.map(({ results }) => results.get(part) ?? []);
    const ratios = cells[0]?.map(
      ({ read }, round) => read.length / (cells[1]?.[round]?.read.length ?? Number.NaN),
    );
    const { max, median, min } = spreadOf(ratios ?? []);
    const ratio = `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`;
    return [part, ...(whole === undefined ? [] : [ratio]), ...cells.flatMap(summary)];
  });
  const head = [
    'beside',
    ...(whole === undefined ? [] : ['hot reads: ratio']),
    ...[small, whole].flatMap((one) =>
      one === undefined ? [] : [`${one.name}: reads /s`, 'read p99 / longest (ms)', 'insert (ms)'],
    ),
  ];
  process.stdout.write(`\n${table([head, ...rows])}\n`);
}
