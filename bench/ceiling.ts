/**
 * What is possible at all: dqlited, C dqlite and etcd beside a program that does only what no server can avoid
 * (native/ceiling.c). All run at the same time, and take turns in each cell.
 * Usage: node --import=tsx bench/ceiling.ts [--rounds N] [--seconds N] [--warm-up-seconds N] [--cells read@64,insert@1] [--entry-bytes N]
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { lastingPort, startServer } from '../test/support/server-process.ts';
import { type Cell, nameOf, titles } from './cells.ts';
import { type Contestant, dqliteServers, type RunningCluster } from './contestant.ts';
import { etcd } from './etcd.ts';
import { cKind, ourKind } from './kinds.ts';
import { buildLoad, type LoadReport, prepareTables, runLoad } from './load.ts';
import { compile } from './native.ts';
import { type Spread, spreadOf } from './report.ts';
import { type Surroundings, surroundingsFor } from './surroundings.ts';
import { number, table } from './table.ts';

type Name = 'ceiling' | 'dqlited' | 'C' | 'etcd';

/** A goal: how many times as much as another server, in one cell. */
interface Goal extends Cell {
  readonly than: 'C' | 'etcd';
  readonly ratio: number;
}

const goals: readonly Goal[] = [
  { workload: 'read', connections: 1, than: 'C', ratio: 1.3 },
  { workload: 'read', connections: 64, than: 'C', ratio: 1.3 },
  { workload: 'mix', connections: 16, than: 'C', ratio: 1.3 },
  { workload: 'mix', connections: 64, than: 'C', ratio: 1.5 },
  { workload: 'insert', connections: 1, than: 'C', ratio: 2 },
  { workload: 'insert', connections: 1, than: 'etcd', ratio: 1.5 },
  { workload: 'insert', connections: 64, than: 'etcd', ratio: 3 },
  { workload: 'transaction', connections: 1, than: 'C', ratio: 2 },
  { workload: 'transaction', connections: 16, than: 'C', ratio: 8 },
];

const SETTLE = 0.2;
/** As dqlited's setting `--busy-poll`. */
const POLL_US = '100';

const cells = [...new Map(goals.map((goal) => [nameOf(goal), goal])).values()];
const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1' },
    // Servers get faster until V8 has compiled their code. cold.ts measures the time before that.
    'warm-up-seconds': { type: 'string', default: '20' },
    cells: { type: 'string', default: cells.map(nameOf).join() },
    'entry-bytes': { type: 'string', default: '0' },
  },
});
const wanted = cells.filter((cell) => values.cells.split(',').includes(nameOf(cell)));
const [rounds, ms] = [Number(values.rounds), Number(values.seconds) * 1000];
const warmUpMs = Number(values['warm-up-seconds']) * 1000;

/** The program for the ceiling: one process that starts its two followers. */
function ceiling(): Contestant {
  const command = compile('ceiling');
  return {
    name: 'ceiling',
    async start(surroundings) {
      const port = await lastingPort();
      const directory = await surroundings.newDirectory(1);
      const args = [String(port), directory, POLL_US, values['entry-bytes']];
      const server = await startServer({ command, args, port, ready: 'ready' });
      const { address } = server;
      return {
        addresses: [address],
        commands: [],
        servers: [server],
        leader: async () => address,
        stop: async () => void (await server.stop()),
      };
    },
  };
}

buildLoad();
const contestants: Readonly<Record<Name, Contestant>> = {
  ceiling: ceiling(),
  dqlited: dqliteServers('dqlited', ourKind({})),
  C: dqliteServers('C', cKind()),
  etcd: etcd(),
};
const results = join(import.meta.dirname, 'results');
mkdirSync(results, { recursive: true });
const places: Surroundings[] = [];
const running = new Map<Name, RunningCluster>();
/** By server and cell: one report for each round. */
const figures = new Map<string, LoadReport[]>();

const perSecond = ({ operations, seconds }: LoadReport): number => operations / seconds;

async function measure(name: Name, cell: Cell, forMs: number): Promise<LoadReport> {
  const cluster = running.get(name);
  if (cluster === undefined) throw new Error(`${name} does not run`);
  const { load } = contestants[name];
  return runLoad(cluster, cell, forMs, undefined, load);
}

/** Which servers take part in a cell: etcd has neither SQL nor transactions. */
function namesFor(cell: Cell): Name[] {
  const isCompared = goals.some((goal) => goal.than === 'etcd' && nameOf(goal) === nameOf(cell));
  return isCompared ? ['ceiling', 'dqlited', 'C', 'etcd'] : ['ceiling', 'dqlited', 'C'];
}

function ratio(of: Name, to: Name, cell: Cell, figureOf = perSecond): Spread {
  const [above = [], below = []] = [of, to].map((name) =>
    figures.get(`${name} ${nameOf(cell)}`)?.map(figureOf),
  );
  return spreadOf(above.map((figure, round) => figure / (below[round] ?? Number.NaN)));
}

const text = ({ median, min, max }: Spread): string =>
  `${number(median)} (${number(min)}-${number(max)})`;

try {
  for (const name of Object.keys(contestants) as Name[]) {
    const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, results);
    places.push(surroundings);
    const cluster = await contestants[name].start(surroundings);
    running.set(name, cluster);
    await prepareTables(cluster, contestants[name].load);
  }
  for (const cell of wanted) {
    const names = namesFor(cell);
    for (const name of names) {
      await measure(name, cell, name === 'dqlited' ? warmUpMs : SETTLE * 1000);
    }
    for (let round = 0; round < rounds; round++) {
      for (const name of round % 2 === 0 ? names : names.toReversed()) {
        await measure(name, cell, SETTLE * ms);
        const key = `${name} ${nameOf(cell)}`;
        figures.set(key, [...(figures.get(key) ?? []), await measure(name, cell, ms)]);
      }
    }
  }
} finally {
  await Promise.all([...running.values()].map((cluster) => cluster.stop()));
  await Promise.all(places.map((surroundings) => surroundings.close()));
}

const head = [
  'operation',
  'connections',
  'beside',
  'goal',
  'possible',
  'dqlited',
  'of what is possible',
  'p99 wait / C',
];
const rows = goals
  .filter((goal) => wanted.some((cell) => nameOf(cell) === nameOf(goal)))
  .map((goal) => [
    titles[goal.workload],
    String(goal.connections),
    goal.than,
    String(goal.ratio),
    text(ratio('ceiling', goal.than, goal)),
    text(ratio('dqlited', goal.than, goal)),
    text(ratio('dqlited', 'ceiling', goal)),
    text(ratio('dqlited', 'C', goal, ({ p99WaitUs }) => p99WaitUs)),
  ]);
process.stdout.write(`${table([head, ...rows])}\n`);
for (const [key, all] of figures)
  process.stdout.write(`${key}: ${number(spreadOf(all.map(perSecond)).median)}/s\n`);
