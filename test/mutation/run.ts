/**
 * `npm run mutate` plants one small fault at a time in a copy of the working tree, and reports the
 * faults that no test notices. `--help` lists the options.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { parse, stringify } from 'yaml';
import { changeIn } from '../../scripts/changes.ts';
import { plansUnder } from '../plan.ts';
import { type Judge, judgesOf } from './judges.ts';
import { type Mutant, mutantsOf, sampleOf } from './mutants.ts';
import { Sandbox } from './sandbox.ts';

const root = join(import.meta.dirname, '../..');
const survivorsFile = 'test/mutation/survivors.yaml';

/** The code that keeps data safe. */
const defaultPaths = [
  'src/raft',
  'src/replica',
  'src/storage/log',
  'src/storage/recovery',
  'src/storage/checkpoint',
];
/** The largest share of a sample that may survive without a recorded reason. */
const maxAlivePercent = 5;

const program = new Command('npm run mutate --')
  .description(
    'Tests a random sample of mutants with the tests that CI runs for their directories. Exits ' +
      `with 1 if more than ${maxAlivePercent} % survive without a reason in ${survivorsFile}.`,
  )
  .argument('[paths...]', 'the source files and directories to mutate', defaultPaths)
  .option('--seed <n>', 'the seed of the sample', wholeNumber, 1)
  .option('--count <n>', 'the size of the sample', wholeNumber, 20)
  .option('--changed [base]', 'mutate only the lines changed since base (default: as in .ci/run)')
  .option('--mutant <id...>', 'test these mutants, even if they are recorded, and no sample')
  .option('--short', 'judge by the short tests only, for a quick first look')
  .option('--jobs <n>', 'the number of mutants to test at a time', wholeNumber, 2)
  .option('--list', 'print the sample, and test nothing')
  .parse();
const options = program.opts();
const plans = plansUnder('test');
/** What each judge that has failed on a mutant says about the unchanged code. */
const baselines = new Map<string, Promise<string | undefined>>();

// Exit normally, so that the sandboxes are removed.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.prependListener(signal, () => process.exit(1));
}
await main().catch((error) => program.error(`error: ${error.message}`));

async function main(): Promise<void> {
  const explained = explainedIds();
  const all = await candidates(program.processedArgs[0]);
  const sample =
    options.mutant?.map((id) => byId(all, id)) ?? sampleOf(all, options.seed, options.count);
  say(`${sample.length} of ${all.length} mutants${options.mutant ? '' : `, seed ${options.seed}`}`);
  if (options.list) return sample.forEach((mutant) => void say(describe(mutant)));

  const recorded = options.mutant ? [] : sample.filter(({ id }) => explained.has(id));
  for (const mutant of recorded) say(`recorded  ${describe(mutant)}`);
  const waiting = sample.filter((mutant) => !recorded.includes(mutant));
  const killed: number[] = [];
  const survived: { mutant: Mutant; seconds: number }[] = [];
  const work = async (): Promise<void> => {
    const sandbox = new Sandbox();
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const { killer, seconds } = await trial(mutant, sandbox);
      if (killer === undefined) survived.push({ mutant, seconds });
      else killed.push(seconds);
      say(`${killer ? 'killed  ' : 'SURVIVED'}  ${describe(mutant)} (${seconds.toFixed(0)} s)`);
      if (killer) say(`          by ${killer}`);
    }
  };
  await Promise.all(Array.from({ length: Math.min(options.jobs, waiting.length) }, work));

  const alive = survived.map(({ mutant }) => mutant).filter(({ id }) => !explained.has(id));
  if (alive.length > 0) {
    say(`\nDelete the code, add a test, or give the reason in ${survivorsFile}:\n`);
    const entries = alive.map(({ id, file, fault }) => ({ id, file, fault, reason: '' }));
    say(stringify(entries, { lineWidth: 0 }));
  }
  const percent = (100 * alive.length) / (sample.length || 1);
  say(
    `${killed.length} killed${each(killed)}, ` +
      `${survived.length} survived${each(survived.map(({ seconds }) => seconds))}, ` +
      `${recorded.length} recorded: ${percent.toFixed(1)} % alive without a reason`,
  );
  process.exitCode = percent > maxAlivePercent ? 1 : 0;
}

/** Returns the mutants of the given paths, and warns of recorded survivors that no longer exist. */
async function candidates(paths: readonly string[]): Promise<Mutant[]> {
  const args = ['ls-files', '--cached', '--others', '--exclude-standard', '--', ...paths];
  const files = execFileSync('git', args, { cwd: root, encoding: 'utf8' })
    .split('\n')
    .filter((file) => file.endsWith('.ts') && existsSync(join(root, file)));
  if (files.length === 0) throw new Error(`there is no TypeScript file in ${paths.join(' ')}`);
  const base = options.changed === true ? undefined : options.changed;
  const change = options.changed && changeIn(root, base);
  if (change) say(`The change is everything ${change.description}.`);
  const entries = recordedSurvivors();
  const mutants: Mutant[] = [];
  for (const file of files) {
    const lines = change?.lines.get(file);
    if (change && !lines?.length) continue;
    const own = await mutantsOf(file, readFileSync(join(root, file), 'utf8'));
    for (const { id } of entries.filter((entry) => entry.file === file)) {
      if (!own.some((mutant) => mutant.id === id)) say(`${survivorsFile}: ${id} no longer exists`);
    }
    const isChanged = ({ firstLine, lastLine }: Mutant): boolean =>
      !change || lines.some((line) => line >= firstLine && line <= lastLine);
    mutants.push(...own.filter(isChanged));
  }
  return mutants;
}

/** Runs the judges of a mutant until one fails. The time excludes runs on the unchanged code. */
async function trial(mutant: Mutant, sandbox: Sandbox) {
  let seconds = 0;
  sandbox.apply(mutant);
  for (const judge of judgesOf(mutant.file, plans, options.short)) {
    if (await baselines.get(judge.name)) continue;
    const startedAt = performance.now();
    const failure = await sandbox.failureOf(judge.files, timeoutMsOf(judge));
    seconds += (performance.now() - startedAt) / 1000;
    if (failure === undefined) continue;
    // A failure counts only if the same tests pass without the mutant.
    if (!baselines.has(judge.name)) baselines.set(judge.name, baselineOf(judge, sandbox));
    if (!(await baselines.get(judge.name))) return { killer: `${judge.name}: ${failure}`, seconds };
    sandbox.apply(mutant);
  }
  return { killer: undefined, seconds };
}

async function baselineOf(judge: Judge, sandbox: Sandbox): Promise<string | undefined> {
  sandbox.apply(undefined);
  const failure = await sandbox.failureOf(judge.files, timeoutMsOf(judge));
  if (failure) say(`${judge.name} judges nothing, because it fails without a mutant: ${failure}`);
  return failure;
}

/** A mutant that makes a test take this long has put it into an endless loop. */
function timeoutMsOf({ seconds }: Judge): number {
  return (30 + 4 * seconds) * 1000;
}

function recordedSurvivors(): { id: string; file: string; reason?: string }[] {
  // With this schema, an id that consists of digits is still a string.
  return parse(readFileSync(join(root, survivorsFile), 'utf8'), { schema: 'failsafe' }) ?? [];
}

function explainedIds(): Set<string> {
  return new Set(recordedSurvivors().flatMap(({ id, reason }) => (reason ? [id] : [])));
}

function byId(mutants: readonly Mutant[], id: string): Mutant {
  const mutant = mutants.find((one) => one.id === id);
  if (mutant === undefined) throw new Error(`there is no mutant ${id} in these files`);
  return mutant;
}

function describe({ id, file, firstLine, fault }: Mutant): string {
  return `${id}  ${file}:${firstLine}  ${fault}`;
}

function each(seconds: readonly number[]): string {
  const sum = seconds.reduce((a, b) => a + b, 0);
  return seconds.length === 0 ? '' : ` (${(sum / seconds.length).toFixed(0)} s each)`;
}

function wholeNumber(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('It must be a positive integer.');
  return Number(text);
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
