/** The shop benchmark: speed and running costs on a database with indexes. See bench/README.md. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { number } from '../comparison/table.ts';
import { checkoutOf } from '../systems/kinds.ts';
import { buildLoad } from '../traffic/load.ts';
import { comparisonOf, type Method, type Speed } from './comparison.ts';
import { shopFile, shopSize } from './database.ts';
import { hardwareKinds, type Probe, probeTable, verifyDelays } from './hardware.ts';
import { type Sample, type Setup, Shop } from './measure.ts';
import { errorsOf, shopTable } from './report.ts';
import { cSystem, dqlitedSystem, postgresSystem, rqliteSystem, type System } from './systems.ts';
import { cellOf, type ShopCell } from './workloads.ts';

export const shopParts = ['speed', 'bytes'] as const;
export const shopSystems = ['dqlited', 'control', 'postgres', 'c-dqlite', 'rqlite'] as const;

export interface ShopOptions {
  readonly parts: readonly (typeof shopParts)[number][];
  readonly systems: readonly (typeof shopSystems)[number][];
  readonly before?: string;
  readonly hardware: keyof typeof hardwareKinds;
  readonly speedCells?: readonly string[];
  readonly byteCells: readonly string[];
  readonly rounds: number;
  readonly seconds: number;
  readonly failovers: number;
  readonly warmUpSeconds: number;
  readonly byteSeconds: number;
  readonly pacedSeconds: number;
  readonly orders: number;
  readonly agingInserts: number;
  readonly directory: string;
  readonly json: string;
  /** Set in the process that has a network namespace of its own. */
  readonly isolated?: true;
}

const root = join(import.meta.dirname, '../../..');
/** V8 needs about this long to optimize the code for another workload. */
const cellWarmUpSeconds = 3;
const warmUpCell = cellOf('mix@64');

export async function measureShop(options: ShopOptions): Promise<void> {
  const hardware = hardwareKinds[options.hardware];
  const speedCells = (options.speedCells ?? hardware.cells).map(cellOf);
  const byteCells = options.byteCells.map(cellOf);
  // Building may need the network, so it comes first.
  const systems = await builtSystems(options);
  if (!options.isolated && runIsolated()) return;
  mkdirSync(options.directory, { recursive: true });
  const directory = mkdtempSync(join(resolve(options.directory), 'shop-'));
  // PostgreSQL runs as another user.
  chmodSync(directory, 0o711);
  const results: { speed?: Speed; bytes?: Sample[] } = {};
  try {
    const size = shopSize(options.orders, options.agingInserts);
    const setup = { directory, file: shopFile(dirname(directory), size), size, log };
    for (const part of options.parts) {
      if (part === 'speed') {
        const speed = await measureSpeed(systems, speedCells, { ...setup, hardware }, options);
        results.speed = speed;
        print(comparisonOf(speed, methodOf(options)) + errorsOf(speed.samples));
      } else {
        // The network's bytes are counted on the loopback interface.
        const onLoopback = { ...setup, hardware: hardwareKinds.loopback };
        const bytes = await measureBytes(systems, byteCells, onLoopback, options);
        results.bytes = bytes;
        print(`Bytes are per operation.\n\n${shopTable(bytes)}${errorsOf(bytes)}`);
      }
      mkdirSync(dirname(options.json), { recursive: true });
      writeFileSync(options.json, JSON.stringify({ options, ...results }, null, 1));
    }
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

async function builtSystems({ before, systems }: ShopOptions): Promise<System[]> {
  buildLoad();
  const { buildAddon } = await import(join(root, 'scripts/addon.mjs'));
  buildAddon(join(root, 'native-aio'), log);
  const [first, ...others] = systems.map((name) => {
    if (name === 'postgres') return postgresSystem();
    if (name === 'c-dqlite') return cSystem();
    return name === 'rqlite' ? rqliteSystem() : dqlitedSystem(name);
  });
  const earlier = before === undefined ? [] : [dqlitedSystem('before', checkoutOf(before))];
  return [first as System, ...earlier, ...others];
}

/**
 * Runs the benchmark again in a network namespace, whose loopback interface carries nothing else.
 * Returns false if that is not possible.
 */
function runIsolated(): boolean {
  const isolate = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
  if (spawnSync('unshare', [...isolate, 'true']).status !== 0) {
    log("without root, the network figures include other programs' loopback traffic");
    return false;
  }
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1), '--isolated'];
  const { status } = spawnSync('unshare', [...isolate, ...command], { stdio: 'inherit' });
  process.exitCode = status ?? 1;
  return true;
}

/** Alternates between clusters that stay up, so that each round's figures can be compared. */
async function measureSpeed(
  systems: readonly System[],
  cells: readonly ShopCell[],
  setup: Setup,
  options: ShopOptions,
): Promise<Speed> {
  const shops: Shop[] = [];
  const samples: Sample[] = [];
  try {
    for (const system of systems) shops.push(await Shop.open(system, setup, false));
    // Otherwise, the kernel would write out one system's initial data during another's rounds.
    execFileSync('sync');
    for (const shop of shops) await shop.time(warmUpCell, options.warmUpSeconds);
    if (setup.hardware.syncDelayMs > 0) await checkHardware(shops, setup);
    for (const cell of cells) samples.push(...(await measureCell(shops, cell, options)));
    // Failovers come last, because a restarted server is slow until it has warmed up again.
    const failovers = await measureFailovers(shops, options.failovers);
    return { failovers, samples };
  } finally {
    await Promise.all(shops.map((shop) => shop.close()));
  }
}

/** Prints the delays that each system meets, and throws if one of the systems escapes them. */
async function checkHardware(shops: readonly Shop[], { hardware }: Setup): Promise<void> {
  const probes: Probe[] = [];
  for (const shop of shops) probes.push(await shop.probe());
  print(probeTable(probes));
  for (const probe of probes) verifyDelays(probe, hardware);
}

async function measureCell(
  shops: readonly Shop[],
  cell: ShopCell,
  { rounds, seconds }: ShopOptions,
): Promise<Sample[]> {
  const able = shops.filter((shop) => shop.supports(cell));
  const samples: Sample[] = [];
  for (const shop of able) await shop.timeEachSetting(cell, Math.min(cellWarmUpSeconds, seconds));
  for (let round = 0; round < rounds; round++) {
    for (const shop of round % 2 === 0 ? able : able.toReversed()) {
      samples.push(...(await shop.timeEachSetting(cell, seconds)).map(logged));
    }
  }
  return samples;
}

/** A cluster that does not recover fails the run, but the other figures are still reported. */
async function measureFailovers(
  shops: readonly Shop[],
  count: number,
): Promise<Speed['failovers']> {
  const failovers: Record<string, number[]> = {};
  for (const shop of shops.filter(({ failsOver }) => failsOver && count > 0)) {
    try {
      const times = await shop.timeFailovers(count);
      log(`${shop.name}, failover: ${times.map(number).join(', ')} ms`);
      failovers[shop.name] = times;
    } catch (error) {
      log(`${shop.name} did not fail over: ${(error as Error).message}`);
      process.exitCode = 1;
    }
  }
  return failovers;
}

/** Runs one cluster at a time, because the counts would include another's background traffic. */
async function measureBytes(
  systems: readonly System[],
  cells: readonly ShopCell[],
  setup: Setup,
  { byteSeconds, pacedSeconds, warmUpSeconds }: ShopOptions,
): Promise<Sample[]> {
  const samples: Sample[] = [];
  for (const system of systems) {
    const shop = await Shop.open(system, setup, true);
    try {
      await shop.time(warmUpCell, warmUpSeconds);
      for (const cell of cells.filter((one) => shop.supports(one))) {
        samples.push(logged(await shop.count(cell, cell.rate ? pacedSeconds : byteSeconds)));
      }
    } finally {
      await shop.close();
    }
  }
  return samples;
}

function methodOf({ hardware, orders, rounds, seconds }: ShopOptions): Method {
  // The servers run on the Node.js that PATH names, which need not be the one that runs this file.
  const node = execFileSync('node', ['--print', 'process.versions.node'], { encoding: 'utf8' });
  const machine = `${cpus().length} CPUs (${cpus()[0]?.model.trim()})`;
  const major = Number.parseInt(node, 10);
  return { ...hardwareKinds[hardware], machine, node: major, orders, rounds, seconds };
}

function logged(sample: Sample): Sample {
  const { cell, isConcurrent, p99Ms, perSecond, system } = sample;
  const settings = isConcurrent ? ', concurrent' : '';
  log(`${system}, ${cell}${settings}: ${number(perSecond)}/s, p99 ${number(p99Ms)} ms`);
  return sample;
}

function print(text: string): void {
  process.stdout.write(`\n${text}`);
}

function log(line: string): void {
  process.stderr.write(`${line}\n`);
}
