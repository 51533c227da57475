import { spreadOf } from '../report.ts';
import { number, table } from '../table.ts';
import type { Sample } from './measure.ts';
import { cellOf } from './workloads.ts';

/** What a reader must know to judge the figures. */
export interface Conditions {
  readonly machine: string;
  /** The major version of Node.js. */
  readonly node: number;
  readonly orders: number;
  readonly rounds: number;
  readonly seconds: number;
}

const figures = [
  { name: 'perSecond', suffix: '', unit: '/s', isMoreBetter: true },
  { name: 'p99Ms', suffix: ', p99 latency', unit: 'ms', isMoreBetter: false },
] as const;

/** The cells whose latency is shown too. */
const latencyCells = ['insert@64', 'report@4'];

/** Formats the README's table, which compares the first system with the others, as Markdown. */
export function comparisonOf(samples: readonly Sample[], conditions: Conditions): string {
  const [ours = '', ...others] = new Set(samples.map(({ system }) => system));
  const rows = [...new Set(samples.map(({ cell }) => cell))].flatMap((cell) => {
    const { connections, title } = cellOf(cell);
    const shown = figures.filter(({ name }) => name === 'perSecond' || latencyCells.includes(cell));
    return shown.map(({ isMoreBetter, name, suffix, unit }) => {
      const roundsOf = (system: string): number[] =>
        samples.filter((one) => one.system === system && one.cell === cell).map((one) => one[name]);
      const medianOf = (rounds: number[]): string => `${number(spreadOf(rounds).median)} ${unit}`;
      const own = roundsOf(ours);
      const compared = others.map(roundsOf).flatMap((theirs) => {
        if (theirs.length === 0) return ['', ''];
        return [medianOf(theirs), isMoreBetter ? verdict(own, theirs) : verdict(theirs, own)];
      });
      return [title + suffix, String(connections), medianOf(own), ...compared];
    });
  });
  const head = ['', 'clients', ours, ...others.flatMap((other) => [other, `${ours}'s result`])];
  return `${describe(conditions)}\n\n${table([head, ...rows])}`;
}

/** Only a difference that shows in every round counts as a win or a loss. */
function verdict(above: readonly number[], below: readonly number[]): string {
  const { max, median, min } = spreadOf(above.map((one, round) => one / (below[round] ?? 0)));
  const [low, middle, high] = [min, median, max].map((ratio) => ratio.toFixed(2));
  const result = Number(low) > 1 ? '**win**' : Number(high) < 1 ? '**loss**' : 'tie';
  return `${result}, ${middle} (${low}-${high})`;
}

function describe({ machine, node, orders, rounds, seconds }: Conditions): string {
  const count = orders.toLocaleString('en-US').replaceAll(',', ' ');
  return [
    `The database has ${count} orders with three indexes. Each system runs as three servers without TLS, which share ${machine} with the clients.`,
    `dqlited runs on Node.js ${node} with its default settings, and uses \`BEGIN CONCURRENT\` for transactions.`,
    'PostgreSQL has 512 MB of buffers, waits for one of two standbys, and runs transactions as serializable. Both get prepared statements.',
    `The figures are medians of ${rounds} alternating rounds of ${seconds} s. A result shows how many times better dqlited did, with the range over all rounds, and is a tie if that range includes 1.`,
  ].join('\n');
}
