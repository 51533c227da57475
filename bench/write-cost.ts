/** Measures the CPU time of an insert in several builds, in lockstep. See bench/README.md. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { InsertDatabase, usageOf } from './lib/shop/insert-database.ts';
import { checkoutOf, ourKind } from './lib/systems/kinds.ts';
import type { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad } from './lib/traffic/load.ts';

/** Followers apply entries up to 100 ms late. */
const settleMs = 120;
const figures = {
  main: "leader's main thread, µs",
  all: 'all servers, µs',
  latency: 'median latency, µs',
};
type Sample = Record<keyof typeof figures, number>;

const root = join(import.meta.dirname, '..');
const allCells = ['shop', 'chat'].flatMap((name) => [64, 8, 1].map((n) => `${name}-insert@${n}`));
const program = new Command('node --import=tsx bench/write-cost.ts')
  .argument('<builds...>', 'commits or built checkouts')
  .option('--cells <cells...>', 'workloads of the load generator, with their clients', allCells)
  .option('--batches <n>', 'the number of batches in each cell', Number, 40)
  .option(
    '--warm-up-batches <n>',
    'the number of batches that each workload runs first',
    Number,
    16,
  )
  .option('--orders <n>', 'the size of the shop', Number, 200_000)
  .option('--profile <directory>', "write CPU profiles of the control's servers")
  .parse();
const { batches, cells, orders, profile, warmUpBatches } = program.opts<
  { cells: string[]; profile?: string } & Record<'batches' | 'orders' | 'warmUpBatches', number>
>();
const names = ['this', ...program.args, 'control'];

buildLoad();
const { setUpOrExit } = await import(join(root, 'scripts/setup.mjs'));
await setUpOrExit();
const results = join(root, 'bench/results');
mkdirSync(results, { recursive: true });
const base = mkdtempSync(join(results, 'write-cost-'));
const database = new InsertDatabase(base, orders);
const clusters: ThreeServers[] = [];
try {
  for (const checkout of [root, ...program.args.map(checkoutOf)])
    await database.serve(ourKind({ checkout }), clusters);
  await database.serve(ourKind({ profile: profile && resolve(profile) }), clusters);
  const rows: string[][] = [];
  const warm = new Set<string>();
  for (const cell of cells) {
    const [workload = '', clients] = cell.split('@');
    const warmUp = warm.has(workload) ? Math.ceil(warmUpBatches / 8) : warmUpBatches;
    warm.add(workload);
    rows.push(...rowsOf(cell, await measure(workload, Number(clients), warmUp)));
    process.stderr.write(`measured ${cell}\n`);
  }
  const others = names.slice(1).map((name) => `this / ${basename(name)}`);
  process.stdout.write(table([['', '', 'this', ...others], ...rows]));
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(base, { recursive: true, force: true });
}

/**
 * Gives all clusters the same batches at the same time, so that they all feel each change in the
 * machine's speed. Returns a sample for each cluster.
 */
async function measure(workload: string, connections: number, warmUp: number): Promise<Sample[]> {
  // Fewer clients need longer for an operation.
  const batchSize = Math.round(150 * Math.sqrt(connections));
  const loads = clusters.map((cluster) => database.load(cluster, workload, connections));
  const runBatches = async (count: number) => {
    const reports = [];
    while (reports.length < count)
      reports.push(await Promise.all(loads.map((load) => load.run(batchSize))));
    await pause(settleMs);
    return { reports, usage: await Promise.all(clusters.map(usageOf)) };
  };
  try {
    const { usage: before } = await runBatches(warmUp);
    const { reports, usage } = await runBatches(batches);
    return usage.map(({ all, leader, main }, i) => {
      const start = before[i];
      if (start?.leader !== leader) throw new Error(`the leader of ${names[i]} changed`);
      return {
        main: (main - start.main) / (batches * batchSize),
        all: (all - start.all) / (batches * batchSize),
        latency: spreadOf(reports.map((batch) => batch[i]?.p50Us ?? Number.NaN)).median,
      };
    });
  } finally {
    for (const load of loads) load.close();
  }
}

/** Returns a row for each figure: this checkout's value, and its ratio to each other build. */
function rowsOf(cell: string, samples: readonly Sample[]): string[][] {
  return (Object.keys(figures) as (keyof Sample)[]).map((figure) => {
    const [own = Number.NaN, ...others] = samples.map((sample) => sample[figure]);
    return [cell, figures[figure], number(own), ...others.map((other) => (own / other).toFixed(2))];
  });
}
