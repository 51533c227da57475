import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { startServer } from '../../test/support/server-process.ts';
import { nameOf } from '../cells.ts';
import type { Contestant, RunningCluster } from '../contestant.ts';
import { dqliteLoad, type LoadReport, prepareTables, runLoad } from '../load.ts';
import type { Surroundings } from '../surroundings.ts';
import { loads } from './questions.ts';

/** A contestant, and which questions of the overview it can answer. */
export interface Entrant extends Contestant {
  /** The server has transactions and updates. */
  readonly isSql: boolean;
  /** Another way into a server that takes part by itself: only its loads are measured. */
  readonly isDoor: boolean;
}

export interface Measuring {
  readonly surroundings: Surroundings;
  readonly seconds: number;
  /** An SQLite file to load. */
  readonly file: string;
  /** Called with each answer: the name of the question, and the figure in its unit. */
  readonly onAnswer: (question: string, figure: number) => void;
}

/** Servers run for months: their first seconds are not measured. */
const WARM_UP = 2;
const SETTLE_MS = 1000;
const ATTEMPTS = 3;

/** Starts three servers, asks all questions that they can answer, and stops them. */
export async function askAll(entrant: Entrant, measuring: Measuring): Promise<void> {
  const cluster = await entrant.start(measuring.surroundings);
  try {
    await pause(SETTLE_MS);
    if (!entrant.isDoor) measuring.onAnswer('memory', idleMemory(cluster));
    await askLoads(entrant, cluster, measuring);
    if (!entrant.isDoor) await askEvents(entrant, cluster, measuring);
  } finally {
    await cluster.stop();
  }
}

/** Of the server that needs most. */
function idleMemory({ servers }: RunningCluster): number {
  return Math.max(...servers.map((server) => server.residentBytes())) / 1e6;
}

async function askLoads(
  { isDoor, isSql, load }: Entrant,
  cluster: RunningCluster,
  { onAnswer, seconds }: Measuring,
): Promise<void> {
  // A door to the same databases has no tables of its own.
  await prepareTables(cluster, isDoor ? undefined : load);
  const possible = loads.filter((cell) => isSql || !cell.isSql);
  const run = (cell: (typeof loads)[number], forSeconds: number): Promise<LoadReport> =>
    runLoad(cluster, cell, forSeconds * 1000, undefined, load);
  for (const cell of possible) await run(cell, WARM_UP * seconds);
  for (const cell of possible) {
    const report = await run(cell, seconds);
    onAnswer(nameOf(cell), report.operations / report.seconds);
    if (nameOf(cell) === 'insert@64' && !isDoor) onAnswer('wait', report.p99WaitUs / 1000);
  }
}

async function askEvents(
  { importFile, load = dqliteLoad }: Entrant,
  cluster: RunningCluster,
  { file, onAnswer }: Measuring,
): Promise<void> {
  const leader = await cluster.leader();
  const others = cluster.addresses.filter((address) => address !== leader);
  const dead = cluster.addresses.indexOf(leader);
  onAnswer(
    'failover',
    await untilWrite(load, others, async () => void (await cluster.servers[dead]?.kill())),
  );
  await Promise.all(cluster.servers.map((server) => server.kill()));
  const restart = async (): Promise<void> => {
    cluster.servers.splice(0, 3, ...(await Promise.all(cluster.commands.map(startServer))));
  };
  onAnswer('restart', await untilWrite(load, cluster.addresses, restart));
  if (importFile === undefined) return;
  const ms = await timeOf(() => importFile(cluster, file));
  onAnswer('import', statSync(file).size / 1000 / ms);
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

/** The milliseconds from the begin of an event to the first write that a client can make after it. */
async function untilWrite(
  load: string,
  addresses: readonly string[],
  event: () => Promise<void>,
): Promise<number> {
  const client = spawn(load, ['first', addresses.join()], { stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(client, 'exit');
  await once(client.stdout, 'data');
  const begin = performance.now();
  const happened = event();
  // Without servers the client would try for ever.
  happened.catch(() => client.kill());
  client.stdin.end('\n');
  await exited;
  const took = performance.now() - begin;
  await happened;
  return took;
}
