/**
 * Looks for sizes at which the same kind of work suddenly costs much more. bench/README.md explains
 * the two parts. It needs Node.js 26, which the servers then use too.
 *
 *   node --import=tsx bench/cliffs.ts ratios [NAME...] [--rounds N] [--ms N] [--checkout DIR]
 *   node --import=tsx bench/cliffs.ts doubling [AXIS...] [--via client,libsql@follower] [...]
 */
import { delimiter, dirname } from 'node:path';
import { parseArgs } from 'node:util';
import { contendingClients, type Outcomes } from './lib/cliffs/contention.ts';
import { interfaces } from './lib/cliffs/links.ts';
import {
  type InterfaceName,
  inTurns,
  onNativeSqlite,
  onPostgres,
  Site,
  type Subject,
} from './lib/cliffs/site.ts';
import * as work from './lib/cliffs/workloads.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { medianAndRange, pairedRatio } from './lib/shop/report.ts';
import { checkoutOf } from './lib/systems/kinds.ts';

// Our client always finds the leader.
const allWays = Object.keys(interfaces).flatMap((via) =>
  via === 'client' ? [via] : [via, `${via}@follower`],
);
const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string' },
    ms: { type: 'string' },
    via: { type: 'string', default: allWays.join() },
    checkout: { type: 'string' },
  },
});
const [part = 'ratios', ...names] = positionals;
const isDoubling = part === 'doubling';
const turns = {
  rounds: Number(values.rounds ?? (isDoubling ? 3 : 7)),
  ms: Number(values.ms ?? (isDoubling ? 100 : 300)),
};
const median = (costs: readonly number[] = []): number => spreadOf(costs).median;

// The servers take `node` from the PATH.
const { env } = process;
env.PATH = `${dirname(process.execPath)}${delimiter}${env.PATH}`;
const site = await Site.start(isDoubling ? 3 : 1, values.checkout && checkoutOf(values.checkout));

function isWanted(name: string): boolean {
  return names.length === 0 || names.includes(name);
}

type Side = () => Promise<Subject>;

function ours(workload: work.Workload, via?: InterfaceName): Side {
  return async () => site.subject(workload, await site.link(await site.create(workload), via));
}

const besideNative = (workload: work.Workload, via?: InterfaceName): [Side, Side] => [
  ours(workload, via),
  () => onNativeSqlite(workload),
];

/** The pairs whose costs the part `ratios` compares. */
const pairs: Readonly<Record<string, () => [Side, Side]>> = {
  'join/postgres': () => [ours(work.ormJoin('all')), () => onPostgres(work.ormJoin('all'))],
  'join/short': () => [ours(work.ormJoin('all')), ours(work.ormJoin('ids'))],
  'padded/short': () => [ours(work.paddedJoin(1600)), ours(work.ormJoin('ids'))],
  '24-texts/12': () => [ours(work.textsInTransaction(24)), ours(work.textsInTransaction(12))],
  'slow-read/none': () => [ours(work.afterRead(100_000)), ours(work.afterRead(1))],
  'json-6k/3k': () => [ours(work.jsonSet(6000, 1000)), ours(work.jsonSet(3000, 1000))],
  'batch/native': () => besideNative(work.batch(50_000)),
  'http-batch/native': () => besideNative(work.batch(50_000), 'http'),
  'insert-40k/native': () => besideNative(work.literalInsert(40_000, 1000)),
  'sum/native': () => besideNative(work.sum(30_000)),
  'wide-rows/native': () => besideNative(work.wideRows(200, 2000)),
};

async function printRatios(): Promise<void> {
  const rows = [['', 'CPU ms', "the baseline's", 'ratio', 'control']];
  for (const [name, sidesOf] of Object.entries(pairs).filter(([name]) => isWanted(name))) {
    const [openMeasured, openBaseline] = sidesOf();
    const [measured, baseline] = [await openMeasured(), await openBaseline()];
    const [costs = [], base = [], control = []] = await inTurns(
      [measured, baseline, baseline],
      turns,
    );
    const medians = [costs, base].map((us) => number(median(us) / 1000));
    rows.push([name, ...medians, pairedRatio(costs, base), pairedRatio(control, base)]);
    await Promise.all([measured.close(), baseline.close()]);
  }
  if (rows.length > 1) process.stdout.write(table(rows));
}

async function printContention(): Promise<void> {
  const clients = await contendingClients(site);
  const begins = ['BEGIN IMMEDIATE', 'BEGIN', 'BEGIN CONCURRENT', 'BEGIN IMMEDIATE'];
  const results = begins.map((): Outcomes[] => []);
  for (let round = 0; round < turns.rounds; round++) {
    for (const [i, begin] of begins.entries()) {
      results[i]?.push(await clients.measure(begin, turns.ms * 3));
    }
  }
  await clients.close();
  const rates = results.map((all) => all.map(({ commitsPerSecond }) => commitsPerSecond));
  const rows = results.map((all, i) => [
    begins[i] ?? '',
    medianAndRange(rates[i] ?? []),
    pairedRatio(rates[i] ?? [], rates[0] ?? []),
    medianAndRange(all.map(({ failedShare }) => 100 * failedShare)),
  ]);
  process.stdout.write(table([['', 'commits per second', 'ratio', '% failed'], ...rows]));
}

async function printDoubling(name: string, { from, to, at }: work.Axis): Promise<void> {
  const steps = [];
  for (let size = from; size <= to; size *= 2) {
    const workload = at(size);
    steps.push({ size, workload, database: await site.create(workload) });
  }
  const rows = [[`${name}, CPU ms`, ...steps.map(({ size }) => String(size)), 'worst step']];
  for (const way of values.via.split(',')) {
    const [via, place] = way.split('@') as [InterfaceName, string?];
    const subjects: Subject[] = [];
    for (const { workload, database } of steps) {
      subjects.push(site.subject(workload, await site.link(database, via, place === 'follower')));
    }
    const costs = (await inTurns(subjects, turns)).map(median);
    await Promise.all(subjects.map((subject) => subject.close()));
    const worst = Math.max(...costs.slice(1).map((cost, i) => cost / (costs[i] ?? 0)));
    if (!Number.isNaN(worst))
      rows.push([way, ...costs.map((us) => number(us / 1000)), number(worst)]);
  }
  process.stdout.write(`${table(rows)}\n`);
}

try {
  if (isDoubling) {
    for (const [name, axis] of Object.entries(work.axes)) {
      if (isWanted(name)) await printDoubling(name, axis);
    }
  } else {
    await printRatios();
    if (isWanted('begin')) await printContention();
  }
} finally {
  await site.stop();
}
