/** Measures what each optimization gains, by turning it off. See bench/README.md. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Argument, Command } from 'commander';
import { TestAuthority } from '../test/support/certificates.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { mechanisms } from './lib/mechanisms/list.ts';
import { buildVariant } from './lib/mechanisms/variant.ts';
import { hardwareKinds } from './lib/shop/hardware.ts';
import { pairedRatio } from './lib/shop/report.ts';
import { ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad, prepareTables, runLoad } from './lib/traffic/load.ts';
import { plainRead, runWrk } from './lib/traffic/wrk.ts';

const root = join(import.meta.dirname, '..');
const warmUpSeconds = 6;
/** V8 collects the garbage of an idle process after eight seconds. */
const idleMs = 12_000;
const idleRounds = 5;

const program = new Command('node --import=tsx bench/mechanisms.ts')
  .addArgument(new Argument('[names...]', 'what to measure').choices(Object.keys(mechanisms)))
  .option('--rounds <n>', 'the number of times to measure each load', Number, 21)
  .option('--seconds <n>', 'the length of a round', Number, 0.4)
  .parse();
const { rounds, seconds } = program.opts<{ rounds: number; seconds: number }>();
const names = program.args.length > 0 ? program.args : Object.keys(mechanisms);
const loadsOf = (name: string): readonly string[] => mechanisms[name]?.loads ?? [];

// Every slow disk and network cleans up after itself when the process exits.
process.setMaxListeners(0);
buildLoad();
const { setUpOrExit } = await import(join(root, 'scripts/setup.mjs'));
await setUpOrExit();
mkdirSync(join(root, 'bench/results'), { recursive: true });
const base = mkdtempSync(join(root, 'bench/results/mechanisms-'));
const { files } = await (await TestAuthority.create(base)).issue('server', true);
/** The running clusters, by their conditions and their variant. */
const clusters = new Map<string, ThreeServers>();
const closers: (() => Promise<void>)[] = [];
try {
  for (const name of ['unchanged', ...names]) {
    await buildVariant(join(base, name), mechanisms[name]?.off ?? []);
  }
  const rows: string[][] = [];
  for (const loads of byConditions([...new Set(names.flatMap(loadsOf))])) {
    for (const load of loads) rows.push(...(await compare(load)));
    await stopClusters();
  }
  const head = ['mechanism', 'load', 'with, /s', 'without, /s', 'gain', 'control'];
  process.stdout.write(table([head, ...rows.sort()]));
} finally {
  await stopClusters();
  rmSync(base, { recursive: true, force: true });
}

/** Groups the loads that can share clusters. */
function byConditions(loads: readonly string[]): string[][] {
  const kinds = [...new Set(loads.map((load) => parse(load).conditions))];
  return kinds.map((kind) => loads.filter((load) => parse(load).conditions === kind));
}

function parse(load: string) {
  const [, conditions = '', workload = '', clients] = /^(?:(\w+):)?(\w+)@(\d+)$/.exec(load) ?? [];
  return { conditions, workload, connections: Number(clients) };
}

/** Returns a row for each mechanism that should gain in this load. */
async function compare(load: string): Promise<string[][]> {
  const own = names.filter((name) => loadsOf(name).includes(load));
  const variants = ['unchanged', ...own, 'control'];
  const rates = new Map(variants.map((name) => [name, [] as number[]]));
  for (const name of variants) await rateOf(name, load, warmUpSeconds);
  const isIdle = parse(load).conditions === 'idle';
  for (let round = 0; round < (isIdle ? idleRounds : rounds); round++) {
    if (isIdle) await pause(idleMs);
    for (const name of round % 2 === 0 ? variants : variants.toReversed()) {
      rates.get(name)?.push(await rateOf(name, load, seconds));
    }
  }
  const [unchanged = [], control = []] = [rates.get('unchanged'), rates.get('control')];
  return own.map((name) => {
    const off = rates.get(name) ?? [];
    const medians = [unchanged, off].map((values) => number(spreadOf(values).median));
    const row = [
      name,
      load,
      ...medians,
      pairedRatio(unchanged, off),
      pairedRatio(unchanged, control),
    ];
    process.stderr.write(`${row.join('  ')}\n`);
    return row;
  });
}

async function rateOf(variant: string, load: string, forSeconds: number): Promise<number> {
  const { conditions, ...cell } = parse(load);
  const cluster = clusters.get(variant) ?? (await startCluster(variant, conditions));
  if (conditions === 'http') {
    // `wrk` takes only whole seconds.
    const whole = Math.ceil(forSeconds);
    return (await runWrk(await cluster.leader(), plainRead, cell.connections, whole)).perSecond;
  }
  const report = await runLoad(cluster, cell, Math.round(1000 * forSeconds));
  const [error] = Object.keys(report.errors);
  if (error !== undefined) throw new Error(`${variant}, ${load}: ${error}`);
  return report.operations / report.seconds;
}

async function startCluster(variant: string, conditions: string): Promise<ThreeServers> {
  const hardware = hardwareKinds[conditions === 'slow' ? 'realistic' : 'loopback'];
  const surroundings = await surroundingsFor(hardware, base);
  closers.push(() => surroundings.close());
  const checkout = join(base, variant === 'control' ? 'unchanged' : variant);
  const certificates = conditions === 'tls' ? dirname(files.cert) : undefined;
  const kind = ourKind({ checkout, certificates });
  const cluster = await ThreeServers.start(kind, surroundings);
  closers.push(() => cluster.stop());
  clusters.set(variant, cluster);
  await prepareTables(cluster);
  return cluster;
}

async function stopClusters(): Promise<void> {
  clusters.clear();
  for (const close of closers.splice(0).reverse()) await close();
}
