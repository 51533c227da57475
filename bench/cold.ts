/**
 * Compares a server's throughput in its first second with that in a later second: after startup,
 * after an idle period, and after it becomes the leader.
 *
 * Usage: node --import=tsx bench/cold.ts [--rounds N] [--seconds N] [--workloads LIST]
 * [--connections N] [--checkout DIR]
 */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../src/wire/queries/cluster.ts';
import { titles, type Workload } from './lib/comparison/cells.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad, prepareTables, runLoad } from './lib/traffic/load.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '30' },
    workloads: { type: 'string', default: 'read,insert,mix' },
    connections: { type: 'string', default: '64' },
    checkout: { type: 'string' },
  },
});
const seconds = Number(values.seconds);
const connections = Number(values.connections);
const kind = ourKind({ checkout: values.checkout && resolve(values.checkout) });

/**
 * The length of the idle period. It is long enough for the idle server to run garbage collection.
 */
const pauseMs = 20_000;

/** The number of operations completed in the first second of a run, and in its last second. */
interface Ends {
  readonly first: number;
  readonly last: number;
}

const results = join(import.meta.dirname, 'results');
mkdirSync(results, { recursive: true });
buildLoad();
const rows: string[][] = [];
for (const workload of values.workloads.split(',') as Workload[]) {
  const after: Record<'a start' | 'a pause' | 'a change of leader', Ends[]> = {
    'a start': [],
    'a pause': [],
    'a change of leader': [],
  };
  for (let round = 0; round < Number(values.rounds); round++) {
    const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, results);
    const servers = await ThreeServers.start(kind, surroundings);
    try {
      await prepareTables(servers);
      after['a start'].push(await measure(servers, workload));
      await pause(pauseMs);
      after['a pause'].push(await measure(servers, workload));
      await new Cluster(servers.addresses).transfer(0n, AbortSignal.timeout(10_000));
      after['a change of leader'].push(await measure(servers, workload));
    } finally {
      await servers.stop();
      await surroundings.close();
    }
  }
  for (const [event, ends] of Object.entries(after)) {
    const ratio = spreadOf(ends.map(({ first, last }) => first / last));
    rows.push([
      `${titles[workload]}, after ${event}`,
      number(spreadOf(ends.map(({ first }) => first)).median),
      number(spreadOf(ends.map(({ last }) => last)).median),
      `${ratio.median.toFixed(2)} (${ratio.min.toFixed(2)}-${ratio.max.toFixed(2)})`,
    ]);
  }
}
const head = [`at ${connections} connections`, 'in second 1', `in second ${seconds}`, 'ratio'];
process.stdout.write(`${table([head, ...rows])}\n`);

async function measure(servers: ThreeServers, workload: Workload): Promise<Ends> {
  const { errors, inSecond } = await runLoad(servers, { workload, connections }, seconds * 1000);
  const [error] = Object.keys(errors);
  if (error !== undefined) throw new Error(`${workload}: ${error}`);
  process.stderr.write(`${workload}: ${inSecond.join(' ')}\n`);
  return { first: inSecond[0] ?? 0, last: inSecond[seconds - 1] ?? 0 };
}
