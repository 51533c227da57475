import { type Spread, spreadOf } from '../report.ts';
import { number, table } from '../table.ts';
import { type Question, questions } from './questions.ts';

/** The result of one measurement on one server. */
export interface Answer {
  /** Only results from the same round are comparable. */
  readonly round: number;
  readonly server: string;
  readonly question: string;
  readonly figure: number;
}

/** All results of a benchmark run. */
export interface Results {
  readonly date: string;
  readonly machine: string;
  readonly seconds: number;
  /** The names of the systems that were measured, with dqlited first. */
  readonly servers: readonly string[];
  /**
   * The names of the additional entries that measure dqlited through another client interface, such
   * as HTTP. They are not listed in `servers`.
   */
  readonly doors: readonly string[];
  readonly answers: readonly Answer[];
}

/**
 * Returns the factor by which dqlited (the first entry of `servers`) outperforms the server named
 * `other` in one measurement. A value above 1 means that dqlited is faster or uses fewer resources.
 */
export function advantageOver(
  other: string,
  { name, isMoreBetter, unit }: Question,
  { answers, servers: [ours] }: Results,
): Spread | undefined {
  // Percentages have no meaningful ratio, because they may be zero.
  if (unit === '%') return undefined;
  const of = (server: string | undefined) =>
    answers.filter((answer) => answer.server === server && answer.question === name);
  const ratios = of(ours).flatMap(({ figure, round }) => {
    const partner = of(other).find((answer) => answer.round === round);
    if (partner === undefined) return [];
    return [isMoreBetter ? figure / partner.figure : partner.figure / figure];
  });
  return ratios.length === 0 ? undefined : spreadOf(ratios);
}

/**
 * Returns the number of rounds as text, such as "5" or "3 to 5". It can be a range because, after
 * several runs have been merged, some measurements have more rounds than others.
 */
export function roundsOf({ answers, servers: [ours] }: Results): string {
  const own = answers.filter(({ server }) => server === ours);
  const counts = own.map(({ question }) => own.filter((one) => one.question === question).length);
  return [...new Set([Math.min(...counts), Math.max(...counts)])].join(' to ');
}

/** Renders the generated overview section of docs/reference/benchmarks.md. */
export function overviewOf(results: Results): string {
  const { answers, date, doors, machine, seconds } = results;
  const servers = [...results.servers, ...doors];
  const [ours = '', ...others] = servers;
  const medianOf = (server: string, { name, unit }: Question): string => {
    const own = answers.filter((one) => one.server === server && one.question === name);
    if (own.length === 0) return '';
    return `${number(spreadOf(own.map(({ figure }) => figure)).median)} ${unit}`;
  };
  const figures = questions.map((question) => [
    question.title,
    ...servers.map((server) => medianOf(server, question)),
  ]);
  const ratios = questions.map((question) => [
    question.title,
    ...others.map((other) => textOf(advantageOver(other, question, results))),
  ]);
  const hasFigures = (row: readonly string[]): boolean => row.slice(1).some((cell) => cell !== '');
  return `![How many times better ${ours} is than other servers, for each measurement](../pictures/benchmarks.svg)

Each system ran as a cluster of three servers on ${machine}, on ${date.slice(0, 10)}. The figures are medians of ${roundsOf(results)} rounds, in which each workload ran for ${seconds} s after a warm-up.

${table([['', ...servers], ...figures.filter(hasFigures)])}
The next table shows how many times better ${ours} did than each of the others: the median ratio, with the lowest and highest ratio of any round in parentheses. A ratio below 1 means that the other server did better.

${table([['', ...others], ...ratios.filter(hasFigures)]).trimEnd()}`;
}

/** The measurements that also appear in the README. */
const headlines = [
  'insert@1',
  'insert@64',
  'read@1',
  'read@64',
  'transfer@64',
  'family@16',
  'memory',
];

/**
 * Builds the README's table from selected rows of the overview in docs/reference/benchmarks.md, omitting
 * dqlited's alternative client interfaces.
 */
export function headlineOf(page: string): string {
  const [, overview = ''] = page.split('<!-- begin overview -->');
  const [head = [], ...rows] = (overview.match(/^\|.*\|$/gm) ?? []).map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
  const chosen = headlines.flatMap((headline) => {
    const title = questions.find(({ name }) => name === headline)?.title;
    const row = rows.find(([first]) => first === title);
    return row === undefined ? [] : [row];
  });
  const isShown = (_: string, at: number): boolean => at < 2 || !head[at]?.startsWith('dqlited');
  return table([head, ...chosen].map((row) => row.filter(isShown))).trimEnd();
}

function textOf(spread: Spread | undefined): string {
  if (spread === undefined) return '';
  return `${short(spread.median)} (${short(spread.min)}-${short(spread.max)})`;
}

/** Formats a ratio with two significant digits. */
export function short(ratio: number): string {
  return String(Number(ratio.toPrecision(2)));
}
