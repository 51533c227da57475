import type { Conditions } from '../comparison/cells.ts';
import { spreadOf } from '../comparison/report.ts';
import { number, table } from '../comparison/table.ts';
import type { Sample } from './measure.ts';
import { cellOf } from './workloads.ts';

/** What a reader must know to judge the figures. */
export interface Method extends Conditions {
  readonly machine: string;
  /** The major version of Node.js. */
  readonly node: number;
  readonly orders: number;
  readonly rounds: number;
  readonly seconds: number;
}

/** The results of the part `speed`. */
export interface Speed {
  readonly samples: readonly Sample[];
  /** By system, the milliseconds from each kill of the leader until the next write. */
  readonly failovers: Readonly<Record<string, readonly number[]>>;
}

interface Row {
  readonly title: string;
  readonly clients: number;
  /** More is better for rates, and less for times. */
  readonly unit: '/s' | 'ms';
  roundsOf(system: string): readonly number[];
}

/**
 * Compares the first system with the others in two Markdown tables: one of throughput and failover,
 * and one of p99 latency.
 */
export function comparisonOf({ failovers, samples }: Speed, method: Method): string {
  const systems = [...new Set([...samples.map(({ system }) => system), ...Object.keys(failovers)])];
  const rates = rowsOf(samples, 'perSecond', '/s');
  if (Object.keys(failovers).length > 0) {
    const title = 'next write after the leader is killed';
    rates.push({ title, clients: 1, unit: 'ms', roundsOf: (system) => failovers[system] ?? [] });
  }
  return [
    `${describe(method)}\n`,
    tableOf('', rates, systems),
    tableOf('p99 latency', rowsOf(samples, 'p99Ms', 'ms'), systems),
  ].join('\n');
}

function rowsOf(
  samples: readonly Sample[],
  figure: 'perSecond' | 'p99Ms',
  unit: Row['unit'],
): Row[] {
  const titleOf = ({ cell, isConcurrent }: Sample): string => {
    const { isInteractive, title } = cellOf(cell);
    return isInteractive ? `${title}, ${isConcurrent ? 'concurrent' : 'default'} settings` : title;
  };
  const isSameRow = (a: Sample, b: Sample): boolean =>
    a.cell === b.cell && a.isConcurrent === b.isConcurrent;
  const firsts = samples.filter((one) => one === samples.find((other) => isSameRow(one, other)));
  return firsts.map((first) => {
    const rounds = samples.filter((one) => isSameRow(one, first));
    return {
      title: titleOf(first),
      clients: cellOf(first.cell).connections,
      unit,
      roundsOf: (system) => rounds.filter((one) => one.system === system).map((one) => one[figure]),
    };
  });
}

function tableOf(heading: string, rows: readonly Row[], systems: readonly string[]): string {
  const [ours = '', ...others] = systems;
  const lines = rows.map(({ clients, roundsOf, title, unit }) => {
    const medianOf = (rounds: readonly number[]): string =>
      `${number(spreadOf(rounds).median)} ${unit}`;
    const own = roundsOf(ours);
    const compared = others.map(roundsOf).flatMap((theirs) => {
      if (theirs.length === 0) return ['', ''];
      return [medianOf(theirs), unit === '/s' ? verdict(own, theirs) : verdict(theirs, own)];
    });
    return [title, String(clients), medianOf(own), ...compared];
  });
  const head = [
    heading,
    'clients',
    ours,
    ...others.flatMap((other) => [other, `${ours}'s result`]),
  ];
  return table([head, ...lines]);
}

/** Only a difference that shows in every round counts as a win or a loss. */
function verdict(above: readonly number[], below: readonly number[]): string {
  const { max, median, min } = spreadOf(above.map((one, round) => one / (below[round] ?? 0)));
  const [low, middle, high] = [min, median, max].map((ratio) => ratio.toFixed(2));
  const result = Number(low) > 1 ? '**win**' : Number(high) < 1 ? '**loss**' : 'tie';
  return `${result}, ${middle} (${low}-${high})`;
}

function describe(method: Method): string {
  const { machine, networkDelayMs, node, orders, rounds, seconds, syncDelayMs } = method;
  const count = orders.toLocaleString('en-US').replaceAll(',', ' ');
  return [
    `The database has ${count} orders. The servers and the clients share ${machine}, and dqlited runs on Node.js ${node}.`,
    `Every flush takes ${syncDelayMs} ms longer, and every packet between servers ${networkDelayMs} ms.`,
    `The figures are medians of ${rounds} alternating rounds of ${seconds} s. A result shows how many times better dqlited did, with the range over all rounds, and is a tie if that range includes 1.`,
  ].join('\n');
}
