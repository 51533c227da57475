/** What the shop database costs in disk and archive, and in time to recover. See bench/README.md. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { builtRelease } from '../../test/support/built-release.ts';
import { program } from '../../test/support/daemon.ts';
import { buildLoad } from '../load.ts';
import { shopFile, shopSize } from '../shop/database.ts';
import { number, table } from '../table.ts';
import { ArchivedCluster, type Setup } from './cluster.ts';
import { type Figures, measureArchive, measurePeak, measureWrites } from './cycles.ts';
import { measureRecovery } from './recovery.ts';

const parts = ['peak', 'writes', 'archive', 'recovery'] as const;

interface Options {
  readonly parts: readonly (typeof parts)[number][];
  readonly before?: string;
  readonly rounds: number;
  readonly connections: number;
  readonly orders: number;
  readonly directory: string;
}

const options = new Command('node --import=tsx bench/storage/run.ts')
  .addOption(new Option('--parts <names...>', 'what to measure').choices(parts).default([...parts]))
  .option('--before <commit>', 'also run the dqlited of this commit')
  .option('--rounds <n>', 'the cycles of `peak`, and the rounds of `recovery`', Number, 3)
  .option('--connections <n>', 'the clients of `archive`', Number, 64)
  .option('--orders <n>', 'the initial number of orders', Number, 1_000_000)
  .option('--directory <dir>', 'where to create the files', join(import.meta.dirname, '../results'))
  .parse()
  .opts<Options>();

// A smaller import leads to no snapshot, so no cycle would begin.
if (!(options.orders >= 700_000)) throw new Error('--orders must be at least 700000');
buildLoad();
// Compile the program now, so that no server's start includes that.
execFileSync(program, ['--version']);
const checkouts: [string, string | undefined][] = [['dqlited', undefined]];
if (options.before !== undefined) {
  checkouts.push(['before', join(builtRelease(options.before, { withAddon: true }), '../..')]);
}
const parent = resolve(options.directory);
mkdirSync(parent, { recursive: true });
const size = shopSize(options.orders, Math.ceil(options.orders / 10));
const file = shopFile(parent, size);
const setup: Setup = { directory: mkdtempSync(join(parent, 'storage-')), file, size };
try {
  for (const part of options.parts) print(await measure(part));
} finally {
  rmSync(setup.directory, { recursive: true, force: true });
}

async function measure(part: Options['parts'][number]): Promise<Figures[]> {
  if (part === 'recovery') {
    return withClusters(checkouts, (clusters) => measureRecovery(clusters, options.rounds));
  }
  const measureOne = {
    peak: (cluster: ArchivedCluster) => measurePeak(cluster, options.rounds),
    writes: measureWrites,
    archive: (cluster: ArchivedCluster) => measureArchive(cluster, options.connections),
  }[part];
  // One cluster at a time, because the device's count would include the other.
  const columns: Figures[] = [];
  for (const checkout of checkouts) {
    columns.push(...(await withClusters([checkout], (all) => Promise.all(all.map(measureOne)))));
  }
  return columns;
}

async function withClusters(
  which: typeof checkouts,
  use: (clusters: readonly ArchivedCluster[]) => Promise<Figures[]>,
): Promise<Figures[]> {
  const clusters = which.map(([name, checkout]) => new ArchivedCluster(name, setup, checkout));
  try {
    for (const cluster of clusters) await cluster.start();
    return await use(clusters);
  } finally {
    for (const cluster of clusters) await cluster.close();
  }
}

function print(columns: readonly Figures[]): void {
  const names = checkouts.map(([name]) => name);
  const rows = Object.keys(columns[0] ?? {}).map((title) => {
    const values = columns.map((figures) => figures[title] ?? Number.NaN);
    const [ours = Number.NaN, ...others] = values;
    return [title, ...[...values, ...others.map((other) => ours / other)].map(number)];
  });
  const head = ['', ...names, ...names.slice(1).map((name) => `dqlited / ${name}`)];
  process.stdout.write(`${table([head, ...rows])}\n`);
}
