/**
 * `npm run mutate` plants one small fault at a time, and reports the faults that no test
 * notices. `--help` lists the options.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { plansUnder } from '../../plan.ts';
import { BuiltTrials } from './built-trials.ts';
import { changeIn } from './changes.ts';
import { InProcessTrials } from './in-process-trials.ts';
import { type Instrumented, instrument, type Mutant, sampleOf } from './mutants.ts';
import { entriesFor, recordedSurvivors, survivorsDirectory } from './survivors.ts';

const root = join(import.meta.dirname, '../../..');

/** The code that keeps data safe. */
const defaultPaths = [
  'src/raft',
  'src/replica',
  'src/run/server/state',
  'src/storage/log',
  'src/storage/recovery',
  'src/storage/checkpoint',
];
/** The largest share of a sample that may survive without a recorded reason. */
const maxAlivePercent = 5;

const program = new Command('npm run mutate --')
  .description(
    'Tests a random sample of mutants with the tests that CI runs for their directories. Exits ' +
      `with 1 if more than ${maxAlivePercent} % survive without a reason in ${survivorsDirectory}.`,
  )
  .argument('[paths...]', 'the source files and directories to mutate', defaultPaths)
  .option('--seed <n>', 'the seed of the sample', wholeNumber, 1)
  .option('--count <n>', 'the size of the sample', wholeNumber, 20)
  .option(
    '--changed [base]',
    'mutate only the lines changed since base (default: the upstream branch)',
  )
  .option('--mutant <id...>', 'test these mutants, even if they are recorded, and no sample')
  .option('--budget <seconds>', 'run only in-process tests, and only this long per mutant', seconds)
  .option('--tests <pattern>', 'run only the test files that match this regular expression')
  .option('--refresh', 'record anew which lines each in-process test reaches')
  .option('--jobs <n>', 'the number of mutants to test at a time', wholeNumber, 2)
  .option('--list', 'print the sample, and test nothing')
  .parse();
const options = program.opts();

// Exit normally, so that the sandboxes are removed.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.prependListener(signal, () => process.exit(1));
}
await main().catch((error) => program.error(`error: ${error.message}`));

async function main(): Promise<void> {
  const paths = program.processedArgs[0];
  const sources: Instrumented[] = [];
  // The tests' coverage is recorded for all the usual files at once.
  for (const file of filesIn([...defaultPaths, ...paths])) {
    sources.push(await instrument(file, readFileSync(join(root, file), 'utf8')));
  }
  const explained = explainedIds(sources);
  const all = candidates(sources, paths);
  const sample =
    options.mutant?.flatMap((id) => byId(all, id)) ?? sampleOf(all, options.seed, options.count);
  say(`${sample.length} of ${all.length} mutants${options.mutant ? '' : `, seed ${options.seed}`}`);
  if (options.list) return sample.forEach((mutant) => void say(describe(mutant)));

  const recorded = options.mutant ? [] : sample.filter(({ id }) => explained.has(id));
  for (const mutant of recorded) say(`recorded  ${describe(mutant)}`);
  const wanted = new Set(sample.filter((mutant) => !recorded.includes(mutant)));
  // Neighbors are tested in a row, because the same test often kills them.
  const survived = await survivorsOf(
    all.filter((mutant) => wanted.has(mutant)),
    sources,
  );
  const alive = survived.filter(({ id }) => !explained.has(id));
  if (alive.length > 0) {
    say(`\nDelete the code, add a test, or give the reason in ${survivorsDirectory}:\n`);
    say(entriesFor(alive));
  }
  const percent = (100 * alive.length) / (sample.length || 1);
  say(
    `${wanted.size - survived.length} killed, ${survived.length} survived, ` +
      `${recorded.length} recorded: ${percent.toFixed(1)} % alive without a reason`,
  );
  process.exit(percent > maxAlivePercent ? 1 : 0);
}

async function survivorsOf(waiting: Mutant[], sources: Instrumented[]): Promise<Mutant[]> {
  const plans = plansUnder('test').filter(({ file }) => new RegExp(options.tests ?? '').test(file));
  const budgetMs = 1000 * (options.budget ?? Number.POSITIVE_INFINITY);
  const inProcess = await InProcessTrials.prepare(sources, plans, { ...options, budgetMs, say });
  const built = options.budget === undefined ? new BuiltTrials(plans, say) : undefined;
  const survived: Mutant[] = [];
  const work = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const startedAt = performance.now();
      const verdict = await inProcess.judge(mutant);
      const killer = verdict.killer ?? (await built?.killerOf(mutant));
      const took = `${((performance.now() - startedAt) / 1000).toFixed(2)} s`;
      if (killer !== undefined)
        say(`killed    ${describe(mutant)} (${took})\n          by ${killer}`);
      else say(`SURVIVED  ${describe(mutant)} (${took}, ${verdict.coverage})`);
      if (killer === undefined) survived.push(mutant);
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
  return survived;
}

function filesIn(paths: readonly string[]): string[] {
  const args = ['ls-files', '--cached', '--others', '--exclude-standard', '--', ...paths];
  const files = execFileSync('git', args, { cwd: root, encoding: 'utf8' })
    .split('\n')
    .filter((file) => file.endsWith('.ts') && existsSync(join(root, file)));
  if (files.length === 0) throw new Error(`there is no TypeScript file in ${paths.join(' ')}`);
  return files;
}

/** Returns the mutants of the given paths, or of their changed lines. */
function candidates(sources: readonly Instrumented[], paths: readonly string[]): Mutant[] {
  const files = new Set(filesIn(paths));
  const mutants = sources.flatMap(({ file, mutants }) => (files.has(file) ? mutants : []));
  if (!options.changed) return mutants;
  const change = changeIn(root, options.changed === true ? undefined : options.changed);
  say(`The change is everything ${change.description}.`);
  return mutants.filter(({ file, firstLine, lastLine }) =>
    change.lines.get(file)?.some((line) => line >= firstLine && line <= lastLine),
  );
}

/** Returns the ids of the recorded survivors, and warns of those that no longer exist. */
function explainedIds(sources: readonly Instrumented[]): Set<string> {
  const existing = new Set(sources.flatMap(({ mutants }) => mutants.map(({ id }) => id)));
  const entries = recordedSurvivors();
  for (const { id, file } of entries) {
    if (!existing.has(id)) say(`The recorded mutant ${id} of ${file} no longer exists.`);
  }
  return new Set(entries.filter(({ reason }) => reason).map(({ id }) => id));
}

function byId(mutants: readonly Mutant[], id: string): Mutant[] {
  const found = mutants.filter((one) => one.id === id);
  if (found.length === 0) say(`There is no mutant ${id} in these files.`);
  return found;
}

function describe({ id, file, firstLine, fault }: Mutant): string {
  return `${id}  ${file}:${firstLine}  ${fault}`;
}

function seconds(text: string): number {
  if (!(Number(text) > 0)) throw new InvalidArgumentError('It must be a positive number.');
  return Number(text);
}

function wholeNumber(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('It must be a positive integer.');
  return Number(text);
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
