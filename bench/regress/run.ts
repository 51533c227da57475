/** `npm run bench -- regress` lists what costs more than in the last release. See bench/README.md. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { lastRelease } from '../../test/support/releases.ts';
import { spreadOf } from '../comparison/report.ts';
import { number } from '../comparison/table.ts';
import { checkoutOf } from '../systems/kinds.ts';
import { buildIn } from './builds.ts';
import { type Comparing, type Costs, compare, reasonToSkip } from './compare.ts';
import { Inputs } from './inputs.ts';
import type { Workload } from './jobs.ts';
import type { Cost } from './site.ts';
import { verdictOf } from './verdict.ts';
import { workloads } from './workloads.ts';

interface Options extends Pick<Comparing, 'rounds' | 'seconds' | 'timeoutSeconds'> {
  readonly before?: string;
  readonly only?: readonly string[];
  readonly scale: number;
}

const titles: Readonly<Record<keyof Cost, string>> = {
  cpuMs: 'CPU ms',
  serverMegabytes: 'server MB',
  commandMegabytes: 'command MB',
};
const figures = Object.keys(titles) as (keyof Cost)[];
const root = join(import.meta.dirname, '../..');

const print = (line: string): void => void process.stdout.write(`${line}\n`);

/** Compares the workloads, prints the results, and returns the exit code. */
export async function findRegressions({ before, only, scale, ...rest }: Options): Promise<number> {
  const names = Object.keys(workloads);
  const unknown = only?.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`no workload ${unknown}: ${names.join(', ')}`);
  execFileSync(process.execPath, [join(root, 'scripts/setup.mjs')], { stdio: 'inherit' });
  const earlier = before ?? lastRelease().commit;
  print(
    `Comparing with ${earlier}. A cell has the checkout's figure, its ratio and the control's.`,
  );
  const builds = { before: buildIn(checkoutOf(earlier)), checkout: buildIn(root) };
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
    const first = judged(name, await compare(workload, comparing));
    if (!first.some(({ isWorse }) => isWorse)) return [];
    // Each process gets its own machine code and heap, so some of these many figures are off by chance.
    const second = judged('  again', await compare(workload, comparing));
    return second.flatMap(({ isWorse, ratio, title }, i) => {
      const earlier = first[i];
      if (!isWorse || !earlier?.isWorse) return [];
      return `worse: ${name}, ${title}: ${earlier.ratio.toFixed(2)} and ${ratio.toFixed(2)} times`;
    });
  } catch (error) {
    const message = error instanceof Error ? error.message.trim() : String(error);
    printRow(name, [`failed: ${message}`]);
    return [`failed: ${name}: ${message.split('\n')[0]}`];
  }
}

/** Prints a row, and returns the verdict on each figure. */
function judged(name: string, costs: Costs) {
  const verdicts = figures.map((figure) => {
    const of = (side: keyof Costs): number[] => costs[side].map((cost) => cost[figure]);
    const rounds = { checkout: of('checkout'), before: of('before'), control: of('control') };
    return { ...verdictOf(rounds), title: titles[figure], own: spreadOf(rounds.checkout).median };
  });
  const cells = verdicts.map(({ control, isWorse, own, ratio }) => {
    const ratios = `${ratio.toFixed(2)} (${control.toFixed(2)})${isWorse ? ' !' : ''}`;
    return own === 0 ? '' : `${number(own).padEnd(6)}${ratios}`;
  });
  printRow(name, cells);
  return verdicts;
}

function printRow(name: string, cells: readonly string[]): void {
  const row = [name, ...cells].map((cell) => cell.padEnd(24));
  print(row.join('').trimEnd());
}
