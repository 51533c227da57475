/**
 * Measures a change to dqlited on small tables, alternating between clusters that stay up and are
 * fully warmed up. A second cluster with the same code serves as the control: its distance from
 * the first shows how much of any other difference is noise.
 *
 * Usage: node --import=tsx bench/paired.ts [--before CHECKOUT] [--tls | --http] [--rows NAME,...]
 *          [--realistic] [--c-dqlite] [--rounds N] [--seconds N] [--warm-up-seconds N]
 */
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { TestAuthority } from '../test/support/certificates.ts';
import { nameOf } from './lib/comparison/cells.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { type Surroundings, surroundingsFor } from './lib/machine/surroundings.ts';
import {
  askAll,
  askLoad,
  createTables,
  type Entrant,
  restart,
  warmUp,
} from './lib/paired/measure.ts';
import { type Load, loads, questions, workloadsOf } from './lib/paired/questions.ts';
import { hardwareKinds } from './lib/shop/hardware.ts';
import { dqliteServers, type RunningCluster } from './lib/systems/contestant.ts';
import { importFile, sqliteFile } from './lib/systems/import.ts';
import { cKind, ourKind } from './lib/systems/kinds.ts';
import { postgres } from './lib/systems/postgres.ts';
import { rqlite } from './lib/systems/rqlite.ts';
import { buildGo, buildLoad, dqliteLoad, environmentFor } from './lib/traffic/load.ts';

type Running = Entrant & { readonly cluster: RunningCluster };

const importMegabytes = 100;
const loadBeforeKillMs = 2500;

const { values } = parseArgs({
  options: {
    before: { type: 'string' },
    tls: { type: 'boolean', default: false },
    http: { type: 'boolean', default: false },
    realistic: { type: 'boolean', default: false },
    'c-dqlite': { type: 'boolean', default: false },
    rows: { type: 'string' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '10' },
    'warm-up-seconds': { type: 'string', default: '5' },
  },
});
const names = questions.map(({ name }) => name);
const rows = values.rows?.split(',') ?? names;
const unknown = rows.find((row) => !names.includes(row));
if (unknown !== undefined) throw new Error(`no row ${unknown}: ${names.join(', ')}`);
const seconds = Number(values.seconds);
const warmUpSeconds = Number(values['warm-up-seconds']);

/** The figures of each round, by system and then by measurement. */
const figures = new Map<string, Map<string, number[]>>();
const closers: (() => Promise<void>)[] = [];
const results = join(import.meta.dirname, 'results');
mkdirSync(results, { recursive: true });
const directory = mkdtempSync(join(results, 'paired-'));
try {
  const entrants = await ourEntrants();
  if (!values.http) await measureNewClusters(entrants);
  await measureLoads(entrants);
  if (!values.http && rows.includes('restart')) await measureRestarts(entrants);
  process.stdout.write(report());
} finally {
  await stopAll();
  rmSync(directory, { recursive: true, force: true });
}

async function ourEntrants(): Promise<Entrant[]> {
  buildLoad();
  const load = values.http ? join(import.meta.dirname, 'bin/load-http') : dqliteLoad;
  if (values.http) buildGo(load, ['-tags', 'http', '.']);
  const authority = values.tls ? await TestAuthority.create(directory) : undefined;
  const certificates = authority && dirname((await authority.issue('server', true)).files.cert);
  const workloads = values.http ? workloadsOf.keys : workloadsOf.dqlited;
  const entrant = (name: string, checkout?: string): Entrant => ({
    ...dqliteServers(name, ourKind({ certificates, checkout })),
    isOurs: true,
    load,
    workloads,
    importFile: (cluster, file) =>
      importFile(cluster, file, checkout && join(checkout, 'bin/dqlited')),
  });
  const { before } = values;
  const earlier = before === undefined ? [] : [entrant(basename(before), before)];
  return [entrant('dqlited'), entrant('control'), ...earlier];
}

/** Takes the measurements that need a new cluster in every round. */
async function measureNewClusters(entrants: readonly Entrant[]): Promise<void> {
  const wanted = rows.filter((row) => row === 'memory' || row === 'import');
  if (wanted.length === 0) return;
  const file = wanted.includes('import') ? sqliteFile(directory, importMegabytes) : '';
  const measuring = {
    surroundings: await newSurroundings(),
    rows: wanted,
    seconds,
    warmUpSeconds,
    file,
  };
  await inRounds(entrants, (one) => askAll(one, { ...measuring, onResult: recorderFor(one) }));
}

async function measureLoads(ours: readonly Entrant[]): Promise<void> {
  const wanted = loads.filter((cell) => rows.includes(nameOf(cell)));
  if (wanted.length === 0) return;
  const others = values.http ? [] : [reference()];
  const all = await startAll([...ours, ...others]);
  // The two ways of choosing ids are compared with each other, so they share their rounds.
  const groupOf = ({ workload }: Load): string =>
    workload === 'family-client-ids' ? 'family-reserved' : workload;
  for (const group of new Set(wanted.map(groupOf))) {
    const runs = wanted
      .filter((cell) => groupOf(cell) === group)
      .flatMap((cell) => all.map((one) => ({ one, cell })))
      .filter(({ one, cell }) => one.workloads.includes(cell.workload));
    for (const { one, cell } of runs) await warmUp(one, one.cluster, cell, warmUpSeconds);
    await inRounds(runs, ({ one, cell }) =>
      askLoad(one, one.cluster, cell, { seconds, onResult: recorderFor(one) }),
    );
  }
}

/** Returns the other system that runs the workloads. */
function reference(): Entrant {
  if (!values['c-dqlite']) return { ...postgres(), workloads: workloadsOf.postgres };
  const kind = cKind();
  return { ...dqliteServers(kind.name, kind), workloads: workloadsOf.c };
}

/** Kills all servers while 64 clients are writing, and measures the time until the next write. */
async function measureRestarts(ours: readonly Entrant[]): Promise<void> {
  // Start afresh, so that no system has to recover data from workloads that the others did not run.
  await stopAll();
  const all = await startAll([...ours, { ...rqlite(), workloads: workloadsOf.keys }]);
  await inRounds(all, async (one) => {
    const { cluster, load = dqliteLoad } = one;
    const args = ['run', cluster.addresses.join(), 'insert', '64', String(10 * loadBeforeKillMs)];
    const writers = spawn(load, args, {
      env: environmentFor(cluster),
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    await new Promise((resolve, reject) => {
      writers.stdout.once('data', resolve);
      writers.once('exit', () => reject(new Error(`the load on ${one.name} did not start`)));
    });
    await pause(loadBeforeKillMs);
    recorderFor(one)('restart', await restart(load, cluster, () => writers.kill('SIGKILL')));
  });
}

/** Reverses the order in every other round, so that drift in the machine's speed cancels out. */
async function inRounds<T>(all: readonly T[], measure: (one: T) => Promise<void>): Promise<void> {
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const one of round % 2 === 0 ? all : all.toReversed()) await measure(one);
  }
}

async function newSurroundings(): Promise<Surroundings> {
  const hardware = values.realistic ? hardwareKinds.realistic : hardwareKinds.loopback;
  const surroundings = await surroundingsFor(hardware, results);
  closers.push(() => surroundings.close());
  return surroundings;
}

async function startAll(entrants: readonly Entrant[]): Promise<Running[]> {
  const all: Running[] = [];
  for (const entrant of entrants) {
    const cluster = await entrant.start(await newSurroundings());
    closers.push(() => cluster.stop());
    await createTables(entrant, cluster);
    all.push({ ...entrant, cluster });
  }
  return all;
}

async function stopAll(): Promise<void> {
  for (const close of closers.splice(0).reverse()) await close();
}

function recorderFor({ name }: Entrant): (row: string, figure: number) => void {
  const byRow = figures.get(name) ?? new Map<string, number[]>();
  figures.set(name, byRow);
  return (row, figure) => {
    byRow.set(row, [...(byRow.get(row) ?? []), figure]);
    process.stderr.write(`${name}, ${row}: ${number(figure)}\n`);
  };
}

/** Returns a table of dqlited's medians, and of how many times better it did than each of the others. */
function report(): string {
  const [ours, ...others] = figures.values();
  const lines = questions.flatMap(({ isMoreBetter, name, title, unit }) => {
    const own = ours?.get(name);
    // A round has too few conflicts for their ratio to mean anything.
    if (own === undefined || name === 'conflicts') return [];
    const ratios = others.map((other) =>
      isMoreBetter ? ratio(own, other.get(name)) : ratio(other.get(name), own),
    );
    return [[title, `${number(spreadOf(own).median)} ${unit}`, ...ratios]];
  });
  const ids = ratio(ours?.get('family-reserved@64'), ours?.get('family-client-ids@64'));
  const footer = ids && `Reserved ids, relative to client-supplied ids: ${ids}\n`;
  return table([['', ...figures.keys()], ...lines]) + footer;
}

/** Formats the median and range of the ratios of each round, or nothing if a round is missing. */
function ratio(above: readonly number[] = [], below: readonly number[] = []): string {
  if (above.length === 0 || above.length !== below.length) return '';
  const { median, min, max } = spreadOf(
    above.map((figure, round) => figure / (below[round] ?? Number.NaN)),
  );
  return `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`;
}
