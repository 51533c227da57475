/**
 * `npm run sim` runs simulated clusters for a range of random seeds, or checks that the simulation
 * detects bugs that were planted on purpose. `--help` lists the options.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { plantedBugs } from '../test/suites/sim/planted-bugs.ts';
import { plantedTable } from '../test/suites/sim/planted-table.ts';
import { longRunMs, runSeed } from '../test/suites/sim/run-seed.ts';
import { type ScenarioName, scenarios } from '../test/suites/sim/scenarios.ts';
import { type Found, seekAll } from '../test/suites/sim/seek.ts';
import { replaced } from './docs.ts';

const page = { file: 'test/suites/sim/README.md', marker: 'planted bugs' };

const program = new Command('npm run sim --')
  .description(
    'Runs simulated clusters by seed, and reports the seeds that fail. With --planted it plants each bug in turn ' +
      'and searches for it. Exits with 1 when a seed failed or a bug was not found.',
  )
  .option('--seeds <a..b>', 'the seeds to run', rangeOf, [1, 1000])
  .addOption(
    new Option('--scenario <name>', 'run the seeds in a directed scenario').choices(
      Object.keys(scenarios),
    ),
  )
  .option('--long', `inject faults for ${longRunMs / 1000} simulated seconds`)
  .option('--trace <lines>', 'how many of the last events to show for a failure', count, 0)
  .option('--planted <seeds>', 'look for the planted bugs, each in up to this many seeds', count)
  .option('--bug <text...>', 'look only for the planted bugs with such a text in their names')
  .option('--parallel <n>', 'how many planted bugs to look for at a time', count, 2)
  .option('--write', `write the table of planted bugs to ${page.file}`)
  .parse();
const { seeds, scenario, long, trace, planted, bug, parallel, write } = program.opts<{
  readonly seeds: readonly [number, number];
  readonly scenario?: ScenarioName;
  readonly long?: true;
  readonly trace: number;
  readonly planted?: number;
  readonly bug?: readonly string[];
  readonly parallel: number;
  readonly write?: true;
}>();
if (write && bug !== undefined)
  program.error('error: --write needs all bugs, so it cannot go with --bug');
const failed =
  planted === undefined
    ? await runSeeds(...seeds, trace)
    : await runPlanted(planted, parallel, write === true);
process.exitCode = failed > 0 ? 1 : 0;

function count(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 0) {
    throw new InvalidArgumentError('Give a whole number.');
  }
  return value;
}

function rangeOf(text: string): [number, number] {
  const [first = 1, last = first, ...more] = text.split('..').map(count);
  if (more.length > 0 || last < first) {
    throw new InvalidArgumentError('Give a range such as 1..1000.');
  }
  return [first, last];
}

/** @returns the number of seeds that failed */
async function runSeeds(first: number, last: number, lines: number): Promise<number> {
  const startedAt = performance.now();
  const sum = new Map<string, number>();
  let failed = 0;
  const progress = (done: number): void => {
    const perSecond = (done / (performance.now() - startedAt)) * 1000;
    const cpuSeconds = process.cpuUsage().user / 1e6 / done;
    const speed = `${perSecond.toFixed(1)}/s, ${cpuSeconds.toFixed(3)} CPU seconds each`;
    const counted = [...sum].map(([name, count]) => `${count} ${name}`).join(', ');
    print(`${done} seeds, ${failed} failed, ${speed}: ${counted}`);
  };
  for (let seed = first; seed <= last; seed++) {
    const outcome = await runSeed(seed, lines, scenario && scenarios[scenario], long && longRunMs);
    const { hash, ...counts } = outcome.summary;
    for (const [name, count] of Object.entries(counts)) sum.set(name, (sum.get(name) ?? 0) + count);
    if (outcome.kind === 'failed') {
      failed++;
      for (const line of outcome.lines) print(line);
      const { error } = outcome;
      print(`seed ${seed} failed: ${error instanceof Error ? error.stack : String(error)}`);
      const where = scenario === undefined ? '' : ` --scenario '${scenario}'`;
      print(
        `run it again: npm run sim --${where}${long ? ' --long' : ''} --seeds ${seed}..${seed} --trace 200`,
      );
    }
    if ((seed - first + 1) % 500 === 0) progress(seed - first + 1);
  }
  progress(last - first + 1);
  return failed;
}

/** @returns the number of planted bugs that were not found */
async function runPlanted(limit: number, parallel: number, write: boolean): Promise<number> {
  const found = new Map<string, Found>();
  const names = Object.keys(plantedBugs).filter(
    (name) => bug?.some((text) => name.includes(text)) ?? true,
  );
  let totalSeconds = 0;
  await seekAll(
    names,
    limit,
    (name, { found: result, otherFailures, cpuSeconds }) => {
      if (result !== undefined) found.set(name, result);
      totalSeconds += cpuSeconds;
      const how = result ? `seed ${result.seed} violates "${result.invariant}"` : `not in ${limit}`;
      print(`${name}: ${how} (${cpuSeconds.toFixed(1)} s of CPU)`);
      for (const failure of otherFailures) print(`  does not count: ${failure}`);
    },
    parallel,
  );
  print(`${found.size} of ${names.length} found in ${totalSeconds.toFixed(0)} s of CPU`);
  if (write) {
    const table = plantedTable(plantedBugs, found, limit);
    const path = join(import.meta.dirname, '..', page.file);
    writeFileSync(path, replaced(readFileSync(path, 'utf8'), { ...page, print: () => table }));
  }
  return names.length - found.size;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
