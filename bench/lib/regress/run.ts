/** `npm run bench -- regress` lists what costs more than in the last release. See bench/README.md. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { lastRelease } from '../../../test/support/releases.ts';
import { spreadOf } from '../comparison/report.ts';
import { number } from '../comparison/table.ts';
import { checkoutOf } from '../systems/kinds.ts';
import { buildIn } from './builds.ts';
import { type Comparing, type Costs, compare, reasonToSkip } from './compare.ts';
import { Inputs } from './inputs.ts';
import type { Workload } from './jobs.ts';
import type { Cost } from './site.ts';
import { conclusionOf, type Verdict, verdictOf } from './verdict.ts';
import { workloads } from './workloads.ts';

interface Options extends Pick<Comparing, 'rounds' | 'seconds' | 'timeoutSeconds'> {
  readonly before?: string;
  readonly checkout?: string;
  readonly only?: readonly string[];
  readonly scale: number;
}

type Verdicts = Readonly<Record<keyof Cost, Verdict>>;

const titles: Readonly<Record<keyof Cost, string>> = {
  serverCpuMs: 'server CPU ms',
  serverMegabytes: 'server MB',
  commandCpuMs: 'command CPU ms',
  commandMegabytes: 'command MB',
};
const figures = Object.keys(titles) as (keyof Cost)[];
const root = join(import.meta.dirname, '../../..');

const print = (line: string): void => void process.stdout.write(`${line}\n`);

/** Compares the workloads, prints the results, and returns the exit code. */
export async function findRegressions(options: Options): Promise<number> {
  const { before, checkout, only, scale, ...rest } = options;
  const names = Object.keys(workloads);
  const unknown = only?.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`no workload ${unknown}: ${names.join(', ')}`);
  execFileSync(process.execPath, [join(root, 'scripts/setup.mjs')], { stdio: 'inherit' });
  const later = checkout === undefined ? root : checkoutOf(checkout);
  const earlier = before ?? lastRelease().commit;
  print(
    `Comparing with ${earlier}. A cell has the checkout's figure, its ratio and the control's.`,
  );
  const builds = { before: buildIn(checkoutOf(earlier)), checkout: buildIn(later) };
  const comparing = { ...rest, ...builds, inputs: new Inputs(scale) };
  printRow('', Object.values(titles));
  const findings: string[] = [];
  for (const [name, workload] of Object.entries(workloads)) {
    if (only?.includes(name) !== false) findings.push(...(await judge(name, workload, comparing)));
  }
  print(findings.length === 0 ? '\nNothing is worse.' : `\n${findings.join('\n')}`);
  return findings.length === 0 ? 0 : 1;
}

/** Prints a workload's results, and returns a line for each regression or failure. */
async function judge(name: string, workload: Workload, comparing: Comparing): Promise<string[]> {
  const reason = reasonToSkip(workload, comparing);
  if (reason !== undefined) {
    printRow(name, [`skipped: ${reason}`]);
    return [];
  }
  try {
    const runs: Verdicts[] = [];
    const runsOf = (figure: keyof Cost): Verdict[] => runs.map((run) => run[figure]);
    while (figures.some((figure) => conclusionOf(runsOf(figure)) === 'run again')) {
      runs.push(judged(runs.length === 0 ? name : '  again', await compare(workload, comparing)));
    }
    return figures
      .filter((figure) => conclusionOf(runsOf(figure)) === 'worse')
      .map((figure) => {
        const ratios = runsOf(figure).map(({ ratio }) => ratio.toFixed(2));
        return `worse: ${name}, ${titles[figure]}: ${ratios.join(' and ')} times as much`;
      });
  } catch (error) {
    const message = error instanceof Error ? error.message.trim() : String(error);
    printRow(name, [`failed: ${message}`]);
    return [`failed: ${name}: ${message.split('\n')[0]}`];
  }
}

/** Prints a row, and returns the verdict on each figure. */
function judged(name: string, costs: Costs): Verdicts {
  const cells: string[] = [];
  const entries = figures.map((figure) => {
    const of = (side: keyof Costs): number[] => costs[side].map((cost) => cost[figure]);
    const rounds = { checkout: of('checkout'), before: of('before'), control: of('control') };
    const verdict = verdictOf(rounds);
    const own = spreadOf(rounds.checkout).median;
    const ratios = `${verdict.ratio.toFixed(2)} (${verdict.control.toFixed(2)})`;
    cells.push(own === 0 ? '' : `${number(own).padEnd(6)}${ratios}${verdict.isWorse ? ' !' : ''}`);
    return [figure, verdict];
  });
  printRow(name, cells);
  return Object.fromEntries(entries);
}

function printRow(name: string, cells: readonly string[]): void {
  const row = [name, ...cells].map((cell) => cell.padEnd(24));
  print(row.join('').trimEnd());
}
