/** The shop benchmark: speed and running costs on a database with indexes. See bench/README.md. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { builtRelease } from '../../test/support/built-release.ts';
import { buildLoad } from '../load.ts';
import { number } from '../table.ts';
import { type Conditions, comparisonOf } from './comparison.ts';
import { shopFile, shopSize } from './database.ts';
import { type Sample, type Setup, Shop } from './measure.ts';
import { shopTable } from './report.ts';
import { dqlitedSystem, postgresSystem, rqliteSystem, type System } from './systems.ts';
import { cellOf, type ShopCell } from './workloads.ts';

export const shopParts = ['speed', 'bytes'] as const;
export const shopSystems = ['dqlited', 'control', 'postgres', 'rqlite'] as const;

export interface ShopOptions {
  readonly parts: readonly (typeof shopParts)[number][];
  readonly systems: readonly (typeof shopSystems)[number][];
  readonly before?: string;
  readonly speedCells: readonly string[];
  readonly byteCells: readonly string[];
  readonly rounds: number;
  readonly seconds: number;
  readonly byteSeconds: number;
  readonly pacedSeconds: number;
  readonly orders: number;
  readonly agingInserts: number;
  readonly directory: string;
  readonly json: string;
  /** Set in the process that has a network namespace of its own. */
  readonly isolated?: true;
}

const root = join(import.meta.dirname, '../..');
/** V8 needs about this long to optimize a new server's code. */
const warmUpSeconds = 10;
const warmUpCell = cellOf('mix@64');

export async function measureShop(options: ShopOptions): Promise<void> {
  const [speedCells, byteCells] = [options.speedCells.map(cellOf), options.byteCells.map(cellOf)];
  // Building may need the network, so it comes first.
  const systems = await builtSystems(options);
  if (!options.isolated && runIsolated()) return;
  mkdirSync(options.directory, { recursive: true });
  const directory = mkdtempSync(join(resolve(options.directory), 'shop-'));
  // PostgreSQL runs as another user.
  chmodSync(directory, 0o711);
  const results: Record<string, Sample[]> = {};
  try {
    const size = shopSize(options.orders, options.agingInserts);
    const setup = { directory, file: shopFile(dirname(directory), size), size, log };
    for (const part of options.parts) {
      const samples = await (part === 'speed'
        ? measureSpeed(systems, speedCells, setup, options)
        : measureBytes(systems, byteCells, setup, options));
      results[part] = samples;
      process.stdout.write(
        `\n${part === 'bytes' ? 'Bytes are per operation.\n\n' : ''}${shopTable(samples)}\n`,
      );
      if (part === 'speed')
        process.stdout.write(`${comparisonOf(samples, conditionsOf(options))}\n`);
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
    return name === 'rqlite' ? rqliteSystem() : dqlitedSystem(name);
  });
  const earlier = before === undefined ? [] : [dqlitedSystem('before', checkoutOf(before))];
  return [first as System, ...earlier, ...others];
}

/** Returns a directory as it is, or builds a commit. */
function checkoutOf(before: string): string {
  if (existsSync(join(before, 'bin/dqlited'))) return resolve(before);
  const args = ['-C', root, 'rev-parse', '--quiet', '--verify', '--short=8', `${before}^{commit}`];
  const { status, stdout } = spawnSync('git', args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${before} is neither a checkout nor a commit`);
  return join(builtRelease(stdout.trim(), { withAddon: true }), '../..');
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
  { rounds, seconds }: ShopOptions,
): Promise<Sample[]> {
  const shops: Shop[] = [];
  const samples: Sample[] = [];
  try {
    for (const system of systems) shops.push(await Shop.open(system, setup, false));
    for (const shop of shops) await shop.time(warmUpCell, Math.min(warmUpSeconds, seconds));
    for (const cell of cells) {
      const able = shops.filter((shop) => shop.supports(cell));
      for (const shop of able) await shop.time(cell, seconds / 3);
      for (let round = 0; round < rounds; round++) {
        for (const shop of round % 2 === 0 ? able : able.toReversed()) {
          samples.push(logged(await shop.time(cell, seconds)));
        }
      }
    }
    return samples;
  } finally {
    for (const shop of shops) await shop.close();
  }
}

/** Runs one cluster at a time, because the counts would include another's background traffic. */
async function measureBytes(
  systems: readonly System[],
  cells: readonly ShopCell[],
  setup: Setup,
  { byteSeconds, pacedSeconds }: ShopOptions,
): Promise<Sample[]> {
  const samples: Sample[] = [];
  for (const system of systems) {
    const shop = await Shop.open(system, setup, true);
    try {
      await shop.time(warmUpCell, Math.min(warmUpSeconds, byteSeconds));
      for (const cell of cells.filter((one) => shop.supports(one))) {
        samples.push(logged(await shop.count(cell, cell.rate ? pacedSeconds : byteSeconds)));
      }
    } finally {
      await shop.close();
    }
  }
  return samples;
}

function conditionsOf({ orders, rounds, seconds }: ShopOptions): Conditions {
  // The servers run on the Node.js that PATH names, which need not be the one that runs this file.
  const node = execFileSync('node', ['--print', 'process.versions.node'], { encoding: 'utf8' });
  const machine = `${cpus().length} CPUs (${cpus()[0]?.model.trim()})`;
  return { machine, node: Number.parseInt(node, 10), orders, rounds, seconds };
}

function logged(sample: Sample): Sample {
  const { cell, p99Ms, perSecond, system } = sample;
  log(`${system}, ${cell}: ${number(perSecond)}/s, p99 ${number(p99Ms)} ms`);
  return sample;
}

function log(line: string): void {
  process.stderr.write(`${line}\n`);
}
