/**
 * `npm run bench` compares dqlited with C dqlite. bench/README.md explains it, and `--help` lists
 * the options.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { cpus, release, totalmem } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { TestAuthority } from '../test/support/certificates.ts';
import {
  type Cell,
  type Conditions,
  connectionCounts,
  targetOf,
  workloads,
} from './lib/comparison/cells.ts';
import { measureInTurns, type Sample } from './lib/comparison/measure.ts';
import { pictureOf } from './lib/comparison/picture.ts';
import { perSecond, summarizeCells, titleOf } from './lib/comparison/report.ts';
import { number, tablesOf } from './lib/comparison/table.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { hardwareKinds } from './lib/shop/hardware.ts';
import { measureShop, shopParts, shopSystems } from './lib/shop/run.ts';
import { cKind, type Kind, ourKind } from './lib/systems/kinds.ts';
import { buildLoad } from './lib/traffic/load.ts';

interface Options {
  readonly rounds: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly workloads: readonly string[];
  readonly connections: readonly number[];
  readonly goals?: true;
  readonly quick?: true;
  readonly oursOnly?: true;
  readonly cOnly?: true;
  readonly cLibrary: readonly string[];
  readonly directory: string;
  readonly syncDelayMs: number;
  readonly networkDelayMs: number;
  readonly checkout?: string;
  readonly before?: string;
  readonly tls?: true;
  readonly profile?: string;
  readonly json: string;
  readonly svg: string;
  readonly report?: readonly string[];
}

/** The contents of a run's JSON file. */
interface Results {
  readonly date: string;
  readonly machine: Readonly<Record<string, unknown>>;
  readonly conditions: Conditions;
  readonly seconds: number;
  readonly kinds: readonly string[];
  readonly samples: readonly Sample[];
}

const ours = 'dqlited';
const results = join(import.meta.dirname, 'results');

const numbers = (text: string): number[] => text.split(',').map(positive);
const collect = (value: string, before: readonly string[]): string[] => [...before, value];

function positive(text: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new Error(`${text} is not a number above 0`);
  return value;
}

function notNegative(text: string): number {
  return text === '0' ? 0 : positive(text);
}

const program = new Command('npm run bench --')
  .description('Measures clusters of three dqlited servers and of three C servers in turn.')
  .option('--rounds <n>', 'the number of times to measure each kind of server', positive, 5)
  .option('--seconds <n>', 'the length of a round', positive, 10)
  .option(
    '--warm-up-seconds <n>',
    'how long each workload runs before the first measurement',
    notNegative,
    3,
  )
  .option('--workloads <list>', 'the workloads', (text) => text.split(','), [...workloads])
  .option('--connections <list>', 'the connection counts', numbers, [...connectionCounts])
  .option('--goals', 'measure only the cells that have a goal')
  .option('--quick', 'a smoke test: like --goals, with two one-second rounds')
  .option('--ours-only', 'skip the C servers')
  .option('--c-only', 'skip the dqlited servers')
  .option('--c-library <dir>', 'also measure C servers with the libdqlite.so.0 in DIR', collect, [])
  .option('--checkout <dir>', 'run the dqlited of another checkout')
  .option('--before <dir>', 'compare with the dqlited of another checkout, instead of C')
  .option('--tls', 'compare dqlited with TLS to dqlited in plain text, instead of C')
  .option('--directory <dir>', 'where to create the data directories (use a real disk)', results)
  .option('--sync-delay-ms <ms>', 'delay each disk flush (needs root)', positive, 0)
  .option('--network-delay-ms <ms>', 'delay each packet between servers (needs root)', positive, 0)
  .option('--profile <dir>', 'the dqlited servers write CPU profiles to DIR')
  .option('--json <file>', 'the output file for the samples', join(results, 'latest.json'))
  .option('--svg <file>', 'the output file for the chart', join(results, 'latest.svg'))
  .option('--report <files...>', 'report on these JSON files instead of measuring')
  .action(main);

program
  .enablePositionalOptions()
  .command('shop')
  .description(
    'measures speed and bytes per commit on a database with indexes, beside PostgreSQL and rqlite',
  )
  .addOption(
    new Option('--parts <names...>', 'what to measure').choices(shopParts).default([...shopParts]),
  )
  .addOption(
    new Option('--systems <names...>', 'what to run; the control is a second cluster of dqlited')
      .choices(shopSystems)
      .default(['dqlited', 'postgres', 'rqlite']),
  )
  .option('--before <commit>', 'also run the dqlited of this commit, or of this built checkout')
  .addOption(
    new Option('--hardware <kind>', 'the disks and the network of `speed`; realistic needs root')
      .choices(Object.keys(hardwareKinds))
      .default('realistic'),
  )
  .option('--speed-cells <cells...>', 'the cells of `speed`; the default depends on the hardware')
  .option('--byte-cells <cells...>', 'the cells of `bytes`', [
    'insert@200/s',
    'insert@1',
    'insert@64',
  ])
  .option('--rounds <n>', 'the number of times to measure each cell of `speed`', positive, 5)
  .option('--seconds <n>', 'the length of such a round', positive, 3)
  .option('--failovers <n>', 'how often `speed` kills each leader at its end', notNegative, 5)
  .option('--warm-up-seconds <n>', 'how long a new cluster runs unmeasured', positive, 10)
  .option('--byte-seconds <n>', 'how long each unpaced cell of `bytes` runs', positive, 60)
  .option('--paced-seconds <n>', 'how long each paced cell of `bytes` runs', positive, 300)
  .option('--orders <n>', 'the initial number of orders', positive, 1_000_000)
  .option('--aging-inserts <n>', 'the orders added once the indexes exist', notNegative, 100_000)
  .option('--directory <dir>', 'where to create the data directories (use a real disk)', results)
  .option('--json <file>', 'the output file for the samples', join(results, 'shop.json'))
  .addOption(new Option('--isolated').hideHelp())
  .action(measureShop);

program
  .command('regress')
  .description('lists the workloads that take more CPU time or memory than in the last release')
  .option('--before <commit>', 'compare with this commit, or with this built checkout')
  .option('--checkout <commit>', 'measure this commit or built checkout, instead of this checkout')
  .option('--only <names...>', 'the workloads to compare')
  .option('--rounds <n>', 'the number of rounds; long operations get half as many', positive, 5)
  .option('--seconds <n>', 'the length of a round of short operations', positive, 0.2)
  .option('--scale <factor>', 'multiplies the sizes of files and of long operations', positive, 1)
  .option('--timeout-seconds <n>', 'how long a workload may take', positive, 180)
  .action(async (options) => {
    // Loading this installs the drivers that it uses.
    const { findRegressions } = await import('./lib/regress/run.ts');
    // The clients of a workload that failed may still be retrying.
    process.exit(await findRegressions(options));
  });

// Exit quietly if stdout is closed early, as happens when the output is piped to `head`.
process.stdout.on('error', () => process.exit(0));
try {
  await program.parseAsync();
} catch (error) {
  process.stderr.write(`bench: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}

async function main(options: Options): Promise<void> {
  const all = options.report === undefined ? await measure(options) : merge(options.report);
  write(options.json, JSON.stringify(all, null, 1));
  const cells = summarizeCells(all.samples, ours, all.conditions);
  process.stdout.write(`\n${tablesOf(cells)}`);
  write(options.svg, pictureOf(cells, describe(all)));
  process.stdout.write(`\n${options.json}\n${options.svg}\n`);
}

async function measure(options: Options): Promise<Results> {
  const { syncDelayMs, networkDelayMs } = options;
  const conditions = { syncDelayMs, networkDelayMs };
  const seconds = options.quick ? 1 : options.seconds;
  const rounds = options.quick ? 2 : options.rounds;
  const kinds = options.tls ? await kindsWithTls(options) : kindsOf(options);
  const cells = cellsOf(options, conditions);
  buildLoad();
  mkdirSync(options.directory, { recursive: true });
  const newSurroundings = () => surroundingsFor(conditions, resolve(options.directory));
  const warmUpSeconds = options.quick ? 1 : options.warmUpSeconds;
  const measuring = { cells, rounds, seconds, warmUpSeconds, onSample: printSample };
  const samples = await measureInTurns(kinds, newSurroundings, measuring);
  const names = kinds.map(({ name }) => name);
  return {
    date: new Date().toISOString(),
    machine: machine(resolve(options.checkout ?? import.meta.dirname)),
    conditions,
    seconds,
    kinds: names,
    samples,
  };
}

function kindsOf(options: Options): Kind[] {
  const { profile, checkout } = options;
  const own = {
    profile: profile && resolve(profile),
    checkout: checkout && resolve(checkout),
  };
  const ours = options.cOnly ? [] : [ourKind(own)];
  if (options.before !== undefined) {
    return [...ours, { ...ourKind({ checkout: resolve(options.before) }), name: 'before' }];
  }
  if (options.oursOnly) return ours;
  return [...ours, cKind(), ...options.cLibrary.map((directory) => cKind(resolve(directory)))];
}

/** Returns dqlited with and without TLS. */
async function kindsWithTls({ directory }: Options): Promise<Kind[]> {
  mkdirSync(directory, { recursive: true });
  const authority = await TestAuthority.create(mkdtempSync(join(resolve(directory), 'tls-')));
  const { files } = await authority.issue('server', true);
  const secure = ourKind({ certificates: dirname(files.cert) });
  return [secure, { ...ourKind({}), name: 'plain text' }];
}

function cellsOf(options: Options, conditions: Conditions): Cell[] {
  const wanted = workloads.filter((workload) => options.workloads.includes(workload));
  const unknown = options.workloads.find(
    (name) => !(workloads as readonly string[]).includes(name),
  );
  if (unknown !== undefined) throw new Error(`no workload ${unknown}: ${workloads.join(', ')}`);
  const all = wanted.flatMap((workload) =>
    options.connections.map((connections) => ({ workload, connections })),
  );
  const goalsOnly = options.quick || options.goals;
  return goalsOnly ? all.filter((cell) => targetOf(cell, conditions) !== undefined) : all;
}

/** Prints one line for a sample. */
function printSample(sample: Sample): void {
  const errors = Object.values(sample.load.errors).reduce((sum, count) => sum + count, 0);
  const failed = errors === 0 ? '' : `, ${errors} errors`;
  const figure = `${number(perSecond(sample))}/s, p99 ${number(sample.load.p99Us)} us${failed}`;
  process.stdout.write(
    `round ${sample.round + 1}  ${sample.kind.padEnd(12)} ${titleOf(sample).padEnd(26)} ${figure}\n`,
  );
}

function machine(checkout: string): Record<string, unknown> {
  return {
    commit: commit(checkout),
    processors: cpus().length,
    model: cpus()[0]?.model,
    memoryBytes: totalmem(),
    kernel: release(),
    node: process.version,
  };
}

/** Returns a checkout's commit, or undefined if the directory is not a git checkout. */
function commit(checkout: string): string | undefined {
  const args = ['describe', '--always', '--dirty'];
  const { status, stdout } = spawnSync('git', args, { cwd: checkout, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/** Merges the results of several runs, renumbering their rounds to keep them distinct. */
function merge(files: readonly string[]): Results {
  const parts = files.map((file) => JSON.parse(readFileSync(file, 'utf8')) as Results);
  const [first] = parts;
  if (first === undefined) throw new Error('--report needs files');
  let offset = 0;
  const samples = parts.flatMap((part) => {
    const rounds = 1 + Math.max(0, ...part.samples.map(({ round }) => round));
    const counted = part.samples.map((sample) => ({ ...sample, round: sample.round + offset }));
    offset += rounds;
    return counted;
  });
  const kinds = [...new Set(parts.flatMap((part) => part.kinds))];
  return { ...first, kinds, samples };
}

/** Returns the chart's subtitle. */
function describe(all: Results): string {
  const rounds = new Set(all.samples.map(({ round }) => round)).size;
  const { processors, model } = all.machine;
  const { syncDelayMs, networkDelayMs } = all.conditions;
  return [
    `median and spread of ${rounds} paired rounds of ${all.seconds} s`,
    ...(syncDelayMs > 0 ? [`${syncDelayMs} ms added to each flush`] : []),
    ...(networkDelayMs > 0 ? [`${networkDelayMs} ms added to each packet between servers`] : []),
    `${processors} x ${model}`,
    all.date.slice(0, 10),
  ].join('; ');
}

function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
