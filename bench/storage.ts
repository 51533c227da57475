/** What the shop database costs in disk and archive, and in time to recover. See bench/README.md. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { table } from './lib/comparison/table.ts';
import { shopFile, shopSize } from './lib/shop/database.ts';
import { medianAndRange, pairedRatio } from './lib/shop/report.ts';
import { ArchivedCluster, type Setup } from './lib/storage/cluster.ts';
import { type Figures, measureArchives, measurePeak, measureWrites } from './lib/storage/cycles.ts';
import { measureRecovery, measureRestart } from './lib/storage/recovery.ts';
import { checkoutOf } from './lib/systems/kinds.ts';
import { buildLoad } from './lib/traffic/load.ts';

const root = join(import.meta.dirname, '..');
const parts = ['peak', 'writes', 'archive', 'recovery', 'restart'] as const;

interface Options {
  readonly parts: readonly (typeof parts)[number][];
  readonly before?: string;
  readonly rounds: number;
  readonly connections: number;
  readonly orders: number;
  readonly directory: string;
}

const options = new Command('node --import=tsx bench/storage.ts')
  .addOption(new Option('--parts <names...>', 'what to measure').choices(parts).default([...parts]))
  .option('--before <commit>', 'also run the dqlited of this commit, or of this built checkout')
  .option('--rounds <n>', 'the cycles of `peak`, and the rounds of the later parts', Number, 5)
  .option('--connections <n>', 'the clients of `archive`', Number, 64)
  .option('--orders <n>', 'the initial number of orders', Number, 1_000_000)
  .option('--directory <dir>', 'where to create the files', join(import.meta.dirname, 'results'))
  .parse()
  .opts<Options>();

// A smaller import leads to no snapshot, so no cycle would begin.
if (!(options.orders >= 700_000)) throw new Error('--orders must be at least 700000');
buildLoad();
const { setUpOrExit } = await import(join(root, 'scripts/setup.mjs'));
const { installedProgram } = await import(join(root, 'scripts/runner/installed-program.mjs'));
await setUpOrExit();
// A checkout checks its build on every start, which would count toward the times.
const installed = join(installedProgram(root), '../..');
const checkouts: [name: string, directory: string][] = [['dqlited', installed]];
if (options.before !== undefined) checkouts.push(['before', checkoutOf(options.before)]);
const parent = resolve(options.directory);
mkdirSync(parent, { recursive: true });
const size = shopSize(options.orders, Math.ceil(options.orders / 10));
const file = shopFile(parent, size);
const setup: Setup = { directory: mkdtempSync(join(parent, 'storage-')), file, size };
try {
  for (const part of options.parts) await measure(part);
} finally {
  rmSync(setup.directory, { recursive: true, force: true });
}

async function measure(part: Options['parts'][number]): Promise<void> {
  const all: typeof checkouts = [...checkouts, ['control', installed]];
  if (part === 'archive') {
    return print(
      all,
      await withClusters(checkouts, (clusters) => measureArchives(clusters, options)),
    );
  }
  if (part === 'recovery') {
    return print(
      all,
      await withClusters(all, (clusters) => measureRecovery(clusters, options.rounds)),
    );
  }
  if (part === 'restart') {
    return print(
      checkouts,
      await withClusters(checkouts, (clusters) => measureRestart(clusters, options.rounds)),
    );
  }
  const measureOne = {
    peak: (cluster: ArchivedCluster) => measurePeak(cluster, options.rounds),
    writes: measureWrites,
  }[part];
  // One cluster at a time, because the device's count would include the other.
  const columns: Figures[][] = [];
  for (const checkout of checkouts) {
    columns.push(await withClusters([checkout], (one) => Promise.all(one.map(measureOne))));
  }
  print(checkouts, columns);
}

async function withClusters<Result>(
  which: typeof checkouts,
  use: (clusters: readonly ArchivedCluster[]) => Promise<Result>,
): Promise<Result> {
  const clusters = which.map(([name, checkout]) => new ArchivedCluster(name, setup, checkout));
  try {
    for (const cluster of clusters) await cluster.start();
    return await use(clusters);
  } finally {
    for (const cluster of clusters) await cluster.close();
  }
}

/** @param columns the rounds of each checkout */
function print(which: typeof checkouts, columns: readonly Figures[][]): void {
  const names = which.map(([name]) => name);
  const rows = Object.keys(columns[0]?.[0] ?? {}).map((title) => {
    const values = columns.map((rounds) => rounds.map((figures) => figures[title] ?? Number.NaN));
    const [ours = [], ...others] = values;
    const medians = values.map(medianAndRange);
    return [title, ...medians, ...others.map((other) => pairedRatio(ours, other))];
  });
  const head = ['', ...names, ...names.slice(1).map((name) => `dqlited / ${name}`)];
  process.stdout.write(`${table([head, ...rows])}\n`);
}
