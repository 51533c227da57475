/** Measures what each fast path saves, by switching it in a running server. See bench/README.md. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Argument, Command } from 'commander';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { mainThreadCpuTimeUs } from './lib/machine/processes.ts';
import { type FastPath, fastPaths, type Patch } from './lib/mechanisms/list.ts';
import { buildVariant } from './lib/mechanisms/variant.ts';
import { InsertDatabase, usageOf } from './lib/shop/insert-database.ts';
import { pairedRatio } from './lib/shop/report.ts';
import { ourKind } from './lib/systems/kinds.ts';
import type { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad } from './lib/traffic/load.ts';

const warmUpRounds = 8;
const turnUs = 200_000;
/** A server ignores both of these signals, so the benchmark can use them. */
const signals = { with: 'SIGURG', without: 'SIGWINCH', control: 'SIGURG' } as const;
const listener: Patch = {
  file: 'src/runtime/process/v8-flags.ts',
  from: 'const alreadySet',
  to: `process.on('${signals.with}', () => { globalThis.isSwitchedOff = false; });
    process.on('${signals.without}', () => { globalThis.isSwitchedOff = true; }); const alreadySet`,
};

const root = join(import.meta.dirname, '..');
const program = new Command('node --import=tsx bench/fast-paths.ts')
  .addArgument(new Argument('[names...]', 'what to measure').choices(Object.keys(fastPaths)))
  .option('--rounds <n>', 'the number of times to measure each load', Number, 45)
  .option('--orders <n>', 'the size of the shop', Number, 1_000_000)
  .parse();
const { orders, rounds } = program.opts<{ orders: number; rounds: number }>();

buildLoad();
const { setUpOrExit } = await import(join(root, 'scripts/setup.mjs'));
await setUpOrExit();
mkdirSync(join(root, 'bench/results'), { recursive: true });
const base = mkdtempSync(join(root, 'bench/results/fast-paths-'));
const database = new InsertDatabase(base, orders);
const clusters: ThreeServers[] = [];
try {
  const rows = [['fast path', 'load', 'µs', 'with / without', 'control']];
  for (const [name, path] of Object.entries(fastPaths)) {
    if (program.args.length > 0 && !program.args.includes(name)) continue;
    const checkout = join(base, name);
    await buildVariant(checkout, [switchable(path), listener]);
    const cluster = await database.serve(ourKind({ checkout }), clusters);
    for (const load of path.loads) rows.push([name, load, ...(await compare(cluster, load))]);
    await clusters.pop()?.stop();
  }
  process.stdout.write(table(rows));
} finally {
  await clusters.pop()?.stop();
  rmSync(base, { recursive: true, force: true });
}

function switchable({ file, from, to }: FastPath): Patch {
  return { file, from, to: `(globalThis.isSwitchedOff ? ${to} : ${from})` };
}

/** Returns the CPU time of an operation on the leader's main thread, and its two ratios. */
async function compare(cluster: ThreeServers, cell: string): Promise<string[]> {
  const [workload = '', clients] = cell.split('@');
  const { processId } = (await usageOf(cluster)).leader;
  const costs = { with: [] as number[], without: [] as number[], control: [] as number[] };
  const turns = Object.keys(costs) as (keyof typeof costs)[];
  const load = database.load(cluster, workload, Number(clients));
  let operations = 500;
  try {
    for (let round = -warmUpRounds; round < rounds; round++) {
      for (const turn of round % 2 === 0 ? turns : turns.toReversed()) {
        process.kill(processId, signals[turn]);
        // The previous turn has left the caches of this path cold.
        await load.run(Math.ceil(operations / 5));
        const before = mainThreadCpuTimeUs(processId);
        await load.run(operations);
        const cost = (mainThreadCpuTimeUs(processId) - before) / operations;
        if (round < 0) operations = Math.ceil(turnUs / cost);
        else costs[turn].push(cost);
      }
    }
  } finally {
    load.close();
  }
  const ratios = [costs.without, costs.control].map((other) => pairedRatio(costs.with, other));
  return [number(spreadOf(costs.with).median), ...ratios];
}
