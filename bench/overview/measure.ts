import { statSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { startServer } from '../../test/support/server-process.ts';
import { nameOf } from '../cells.ts';
import type { Contestant, RunningCluster } from '../contestant.ts';
import { untilWrite } from '../first-write.ts';
import { dqliteLoad, type LoadReport, prepareTables, runLoad } from '../load.ts';
import type { Surroundings } from '../surroundings.ts';
import { type Load, loads } from './questions.ts';

/** A contestant, and which questions of the overview it can answer. */
export interface Entrant extends Contestant {
  readonly workloads: readonly Load['workload'][];
  /** The server is dqlited. */
  readonly isOurs?: boolean;
  /** Memory, restart and import are not measured. */
  readonly hasOnlyLoads?: boolean;
}

export interface Measuring {
  readonly surroundings: Surroundings;
  /** The names of the questions to ask. */
  readonly rows: readonly string[];
  readonly seconds: number;
  /** How long each load runs on dqlited before it is measured: servers run for months, and V8 compiles in the first seconds. */
  readonly warmUpSeconds: number;
  /** An SQLite file to load. */
  readonly file: string;
  /** Called with each answer: the name of the question, and the figure in its unit. */
  readonly onAnswer: (question: string, figure: number) => void;
}

/** Servers in C and Go only have to fill their caches. */
const COMPILED_WARM_UP_SECONDS = 0.25;
const SETTLE_MS = 1000;
const ATTEMPTS = 3;

/** Starts three servers, asks all questions that they can answer, and stops them. */
export async function askAll(entrant: Entrant, measuring: Measuring): Promise<void> {
  const asks = (row: string): boolean => !entrant.hasOnlyLoads && measuring.rows.includes(row);
  const cluster = await entrant.start(measuring.surroundings);
  try {
    if (asks('memory')) {
      await pause(SETTLE_MS);
      measuring.onAnswer('memory', idleMemory(cluster));
    }
    await askLoads(entrant, cluster, measuring);
    const { importFile, load = dqliteLoad } = entrant;
    const { file, onAnswer } = measuring;
    if (asks('restart')) onAnswer('restart', await restart(load, cluster));
    if (asks('import') && importFile !== undefined) {
      const ms = await timeOf(() => importFile(cluster, file));
      onAnswer('import', statSync(file).size / 1000 / ms);
    }
  } finally {
    await cluster.stop();
  }
}

/** Of the server that needs most. */
function idleMemory({ servers }: RunningCluster): number {
  return Math.max(...servers.map((server) => server.residentBytes())) / 1e6;
}

async function askLoads(
  { isOurs, load, name, workloads }: Entrant,
  cluster: RunningCluster,
  { onAnswer, rows, seconds, warmUpSeconds }: Measuring,
): Promise<void> {
  // The load for HTTP makes no tables.
  await prepareTables(cluster, isOurs ? dqliteLoad : load);
  const { addresses, certificates } = cluster;
  const target = { addresses, certificates, begin: isOurs ? 'BEGIN CONCURRENT' : undefined };
  const wanted = loads.filter(
    (cell) => workloads.includes(cell.workload) && rows.includes(nameOf(cell)),
  );
  const run = (cell: Load, forSeconds: number): Promise<LoadReport> =>
    runLoad(target, cell, Math.round(forSeconds * 1000), undefined, load);
  for (const cell of wanted) await run(cell, isOurs ? warmUpSeconds : COMPILED_WARM_UP_SECONDS);
  for (const cell of wanted) {
    const report = await run(cell, seconds);
    const { conflicts, errors, operations } = report;
    const row = nameOf(cell);
    for (const [error, count] of Object.entries(errors)) {
      process.stdout.write(`${name}, ${row}: ${count} times ${error}\n`);
    }
    if (operations === 0) continue;
    onAnswer(row, operations / report.seconds);
    if (row === 'insert@64') onAnswer('wait', report.p99WaitUs / 1000);
    if (row === 'transfer@16') onAnswer('conflicts', (100 * conflicts) / (operations + conflicts));
  }
}

async function restart(load: string, cluster: RunningCluster): Promise<number> {
  await Promise.all(cluster.servers.map((server) => server.kill()));
  return untilWrite(load, cluster, async () => {
    cluster.servers.splice(0, 3, ...(await Promise.all(cluster.commands.map(startServer))));
  });
}

/** The milliseconds of the first attempt that succeeds. Soon after a restart the leader may change once more. */
async function timeOf(attempt: () => Promise<unknown>): Promise<number> {
  for (let left = ATTEMPTS - 1; ; left--) {
    await pause(SETTLE_MS);
    const begin = performance.now();
    try {
      await attempt();
      return performance.now() - begin;
    } catch (error) {
      if (left === 0) throw error;
    }
  }
}
