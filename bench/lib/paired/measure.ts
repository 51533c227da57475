import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { program } from '../../../test/support/daemon.ts';
import { startServer } from '../../../test/support/server-process.ts';
import { nameOf } from '../comparison/cells.ts';
import type { Surroundings } from '../machine/surroundings.ts';
import type { Contestant, RunningCluster } from '../systems/contestant.ts';
import { untilWrite } from '../systems/first-write.ts';
import { tlsFlags } from '../systems/kinds.ts';
import { dqliteLoad, type LoadReport, prepareTables, runLoad } from '../traffic/load.ts';
import { type Load, loads } from './questions.ts';

/** A system under test, and the measurements that it supports. */
export interface Entrant extends Contestant {
  readonly workloads: readonly Load['workload'][];
  /** Whether this system is dqlited. */
  readonly isOurs?: boolean;
}

export interface Measuring {
  readonly surroundings: Surroundings;
  /** The names of the measurements to run. */
  readonly rows: readonly string[];
  readonly seconds: number;
  /**
   * How long to warm up dqlited with each workload. V8 spends the first seconds on JIT compilation,
   * which is irrelevant to servers that run for months.
   */
  readonly warmUpSeconds: number;
  /** The SQLite file to import. */
  readonly file: string;
  /** Called with the name and the value of each measurement. */
  readonly onResult: (question: string, figure: number) => void;
}

/** Servers written in C or Go need only a short warm-up, to fill their caches. */
const compiledWarmUpSeconds = 0.25;
const settleMs = 1000;
const attempts = 3;

/** Starts three servers, runs every measurement that they support, and stops them. */
export async function askAll(entrant: Entrant, measuring: Measuring): Promise<void> {
  const asks = (row: string): boolean => measuring.rows.includes(row);
  const cluster = await entrant.start(measuring.surroundings);
  try {
    if (asks('memory')) {
      await pause(settleMs);
      measuring.onResult('memory', idleMemory(cluster));
    }
    await askLoads(entrant, cluster, measuring);
    const { importFile, load = dqliteLoad } = entrant;
    const { file, onResult } = measuring;
    if (asks('restart')) onResult('restart', await restart(load, cluster));
    if (asks('import') && importFile !== undefined) {
      const ms = await timeOf(() => importFile(cluster, file));
      onResult('import', statSync(file).size / 1000 / ms);
    }
  } finally {
    await cluster.stop();
  }
}

/** Returns the largest resident memory of any server, in MB. */
function idleMemory({ servers }: RunningCluster): number {
  return Math.max(...servers.map((server) => server.residentBytes())) / 1e6;
}

async function askLoads(
  entrant: Entrant,
  cluster: RunningCluster,
  { onResult, rows, seconds, warmUpSeconds }: Measuring,
): Promise<void> {
  await createTables(entrant, cluster);
  const wanted = loads.filter(
    (cell) => entrant.workloads.includes(cell.workload) && rows.includes(nameOf(cell)),
  );
  for (const cell of wanted) await warmUp(entrant, cluster, cell, warmUpSeconds);
  for (const cell of wanted) await askLoad(entrant, cluster, cell, { onResult, seconds });
}

/** Creates the tables that the workloads use. */
export function createTables({ isOurs, load }: Entrant, cluster: RunningCluster): Promise<void> {
  // dqlited is also measured with an HTTP load generator, which cannot create the tables. So for
  // dqlited, always create them with the load generator for the dqlite protocol.
  return prepareTables(cluster, isOurs ? dqliteLoad : load);
}

/** Runs a workload without measuring it: for `seconds` on dqlited, and briefly on other servers. */
export async function warmUp(
  entrant: Entrant,
  cluster: RunningCluster,
  cell: Load,
  seconds: number,
): Promise<void> {
  await run(entrant, cluster, cell, entrant.isOurs ? seconds : compiledWarmUpSeconds);
}

/** Runs a workload once, and reports every measurement that is derived from it. */
export async function askLoad(
  entrant: Entrant,
  cluster: RunningCluster,
  cell: Load,
  { onResult, seconds }: Pick<Measuring, 'onResult' | 'seconds'>,
): Promise<void> {
  const report = await run(entrant, cluster, cell, seconds);
  const { conflicts, errors, operations } = report;
  const row = nameOf(cell);
  for (const [error, count] of Object.entries(errors)) {
    process.stdout.write(`${entrant.name}, ${row}: ${count} times ${error}\n`);
  }
  if (operations === 0) return;
  onResult(row, operations / report.seconds);
  if (row === 'insert@64') onResult('wait', report.p99WaitUs / 1000);
  if (row === 'transfer@16') onResult('conflicts', (100 * conflicts) / (operations + conflicts));
}

async function run(
  { isOurs, load }: Entrant,
  cluster: RunningCluster,
  cell: Load,
  seconds: number,
): Promise<LoadReport> {
  const { addresses, certificates } = cluster;
  const target = { addresses, certificates, begin: isOurs ? 'BEGIN CONCURRENT' : undefined };
  const reservesIds = isOurs && cell.workload === 'family-reserved';
  if (reservesIds) await setIds(cluster, 'reserved');
  const report = await runLoad(target, cell, Math.round(seconds * 1000), undefined, load);
  if (reservesIds) await setIds(cluster, 'ordered');
  return report;
}

async function setIds({ addresses, certificates }: RunningCluster, value: string): Promise<void> {
  const servers = ['--servers', addresses.join(), ...(certificates ? tlsFlags(certificates) : [])];
  await promisify(execFile)(program, ['database', 'set', ...servers, 'bench', 'ids', value]);
}

/**
 * Kills and restarts all servers, and returns the milliseconds until the first write succeeds.
 * @param onKilled called while the servers are down
 */
export async function restart(
  load: string,
  cluster: RunningCluster,
  onKilled?: () => void,
): Promise<number> {
  await Promise.all(cluster.servers.map((server) => server.kill()));
  onKilled?.();
  return untilWrite(load, cluster, async () => {
    cluster.servers.splice(0, 3, ...(await Promise.all(cluster.commands.map(startServer))));
  });
}

/**
 * Returns the duration of the first successful attempt, in milliseconds. Retries are needed because
 * the leader may change again shortly after a restart.
 */
async function timeOf(attempt: () => Promise<unknown>): Promise<number> {
  for (let left = attempts - 1; ; left--) {
    await pause(settleMs);
    const begin = performance.now();
    try {
      await attempt();
      return performance.now() - begin;
    } catch (error) {
      if (left === 0) throw error;
    }
  }
}
