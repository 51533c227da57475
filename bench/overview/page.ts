import { type Spread, spreadOf } from '../report.ts';
import { number, table } from '../table.ts';
import { type Question, questions } from './questions.ts';

/** One answer to a question. */
export interface Answer {
  /** Answers of one round may be compared. */
  readonly round: number;
  readonly server: string;
  readonly question: string;
  readonly figure: number;
}

/** All that a run has found. */
export interface Results {
  readonly date: string;
  readonly machine: string;
  readonly seconds: number;
  /** Ours is the first. */
  readonly servers: readonly string[];
  /** Other ways into ours. */
  readonly doors: readonly string[];
  readonly answers: readonly Answer[];
}

/** How many times better the first server is than another one: above 1 it is faster, or needs less. */
export function advantageOver(
  other: string,
  { name, isMoreBetter, unit }: Question,
  { answers, servers: [ours] }: Results,
): Spread | undefined {
  // A share may be zero.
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

/** The number of rounds. Runs that were merged may have given some rows more than others. */
export function roundsOf({ answers, servers: [ours] }: Results): string {
  const own = answers.filter(({ server }) => server === ours);
  const counts = own.map(({ question }) => own.filter((one) => one.question === question).length);
  return [...new Set([Math.min(...counts), Math.max(...counts)])].join(' to ');
}

/** The section of docs/benchmarks.md that a run of the overview replaces. */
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
  return `![How many times better ${ours} is than other servers, for each question](pictures/benchmarks.svg)

Three servers of each kind, on ${machine}, on ${date.slice(0, 10)}. Medians of ${roundsOf(results)} rounds, each load for ${seconds} s after a warm-up:

${table([['', ...servers], ...figures.filter(hasFigures)])}
How many times better ${ours} was, with the lowest and the highest ratio of a round. Below 1 the other server was better:

${table([['', ...others], ...ratios.filter(hasFigures)]).trimEnd()}`;
}

/** The questions that the README repeats. */
const headlines = ['insert@64', 'read@64', 'transfer@64', 'memory'];

/** The table of the README: some rows of the overview in docs/benchmarks.md, without the other ways into our server. */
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

/** A ratio with two significant digits. */
export function short(ratio: number): string {
  return String(Number(ratio.toPrecision(2)));
}
