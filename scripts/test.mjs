/**
 * `npm test`: sets up the checkout, checks types, lint and format, and runs the tests as test/plan.ts says. Prints a line with the time
 * of each file, the report of each failure, and at the end what did not run. test.log keeps all reports and times. The last line is
 * `N passed, N failed[, N skipped]`. Each file runs once. Arguments are test files: `npm test -- test/raft/paper.test.ts`.
 */
import { spawn } from 'node:child_process';
import { createWriteStream, readdirSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { Progress } from './progress.mjs';
import { setUpOrExit } from './setup.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));

/** How many tasks run at the same time. */
const PARALLEL = 2;
/** A test has a timeout of its own. This timeout ends a file that hangs in a loop, where no timer of its own can run. */
const FILE_TIMEOUT_MS = 20 * 60_000;
/** How many of the slowest files the end of a run names. */
const SLOWEST_SHOWN = 10;

// biome-ignore lint/style/noProcessEnv: the tests inherit the environment
const inherited = process.env;
const isCi = Boolean(inherited.CI);
/** The tools of others that tests run must not report to their makers. */
const noTelemetry = { DO_NOT_TRACK: '1', CHECKPOINT_DISABLE: '1' };

const checks = [
  { name: 'types', args: ['node_modules/typescript/bin/tsc', '-p', '.'] },
  {
    name: 'types of the console',
    args: ['node_modules/typescript/bin/tsc', '-p', 'packages/console'],
  },
  {
    name: 'lint and format',
    args: ['node_modules/@biomejs/biome/bin/biome', 'ci', '--colors=off', '.'],
  },
];

const counts = { passed: 0, failed: 0, skipped: 0 };
/** What the tests did not run, or ran only in part. */
const leftOut = [];
/** The names of the tasks that failed. */
const failedTasks = [];
/** How long each task took. */
const times = [];
/** The processes of the tasks that have not ended. */
const running = new Set();

// Each task has a session of its own (see `run`), which the signals of the terminal do not reach.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.once(signal, () => {
    for (const child of running) signalGroup(child, signal);
    process.kill(process.pid, signal);
  });
}

await setUpOrExit();
// The loader for TypeScript is there only after the set-up.
const { tsImport } = await import('tsx/esm/api');
const plan = await tsImport('../test/plan.ts', import.meta.url);

const named = process.argv.slice(2).map((path) => relative(root, resolve(path)));
const tests = (named.length > 0 ? named : plannedFiles()).map((name) => ({
  name,
  isTest: true,
  args: ['--import=./scripts/typescript.mjs', name],
}));
const tasks = [...(named.length > 0 ? [] : checks), ...tests];

const log = createWriteStream('test.log');
const progress = new Progress(tasks.length);
const together = tasks.filter(({ name }) => !plan.runsAlone(name)).values();
await Promise.all(Array.from({ length: PARALLEL }, () => runTasks(together)));
await runTasks(tasks.filter(({ name }) => plan.runsAlone(name)));
progress.end();

const slowestFirst = times
  .sort((a, b) => b.seconds - a.seconds)
  .map(({ name, seconds }) => `${seconds.toFixed(1).padStart(8)} s  ${name}`);
log.end(`# Times\n${slowestFirst.join('\n')}\n`);
if (named.length === 0) progress.print('Slowest:', ...slowestFirst.slice(0, SLOWEST_SHOWN));
if (leftOut.length > 0) progress.print('Not run, or run in part:', ...leftOut);
if (failedTasks.length > 0) progress.print('Failed:', ...failedTasks.map((name) => `  ${name}`));
const { passed, failed, skipped } = counts;
progress.print(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
process.exitCode = failed > 0 ? 1 : 0;

/** The files of this run, in the order in which they begin. A long file that is left out counts as one skip. */
function plannedFiles() {
  const all = readdirSync(join(root, 'test'), { recursive: true })
    // Packages that tests have installed may bring tests of their own.
    .filter((path) => path.endsWith('.test.ts') && !path.includes('node_modules'))
    .map((path) => join('test', path))
    .sort((a, b) => plan.rank(a) - plan.rank(b) || (a < b ? -1 : 1));
  if (isCi) return all;
  const long = all.filter(plan.isLong);
  counts.skipped += long.length;
  leftOut.push(`  ${long.length} long files, which test/plan.ts names: they run with CI=1`);
  return all.filter((file) => !long.includes(file));
}

/** Runs the tasks that still wait, one after the other. */
async function runTasks(waiting) {
  for (const { name, isTest, args } of waiting) {
    progress.begin(name);
    const startedAt = performance.now();
    const { code, lines } = await run(args);
    const seconds = (performance.now() - startedAt) / 1000;
    times.push({ name, seconds });
    log.write(`# Subtest: ${name} (${seconds.toFixed(1)} s)\n${lines.join('\n')}\n\n`);
    const failedBefore = counts.failed;
    const problems = isTest ? countTests(name, code, lines) : countCheck(code, lines);
    const isOk = counts.failed === failedBefore;
    if (!isOk) failedTasks.push(name);
    progress.finish(name, isOk, problems);
  }
}

/** Counts a check, and returns what to print of its output. */
function countCheck(code, lines) {
  counts[code === 0 ? 'passed' : 'failed'] += 1;
  return code === 0 ? [] : lines;
}

/** Counts the tests of a file from its report (TAP version 14), and returns what to print of the report. */
function countTests(name, code, lines) {
  // "# { total: 9, pass: 7, fail: 1, skip: 1 }"
  const totals = lines.findLast((line) => line.startsWith('# {')) ?? '';
  const of = (outcome) => Number(new RegExp(`\\b${outcome}: (\\d+)`).exec(totals)?.[1] ?? 0);
  // A test that is left to be written counts as failed.
  const failed = of('fail') + of('todo');
  const hasCrashed = code !== 0 && failed === 0;
  const skips = lines.flatMap(skipIn);
  const isSilent = code === 0 && of('pass') + failed + skips.length === 0;
  const forbidden = isCi ? skips.filter(({ reason }) => !plan.maySkip(name, reason)) : [];
  counts.passed += of('pass');
  counts.failed += (hasCrashed || isSilent ? 1 : failed) + forbidden.length;
  counts.skipped += skips.length - forbidden.length;
  // The comments are those of test/support/settings.ts.
  const shortened = lines.flatMap((line) => /^# shortened: (.*)$/.exec(line)?.[1] ?? []);
  const notRun = [...skips.map(({ test, reason }) => `${test}: ${reason}`), ...shortened];
  leftOut.push(...notRun.map((what) => `  ${name}: ${what}`));
  const remarks = lines.flatMap((line) => /^\s*# told: (.*)$/.exec(line)?.[1] ?? []);
  if (hasCrashed) return lines;
  if (isSilent) return [...lines, '  The file has reported no test.'];
  return [
    ...(failed > 0 ? failures(lines) : []),
    ...forbidden.map(({ test, reason }) => `  test/plan.ts allows no skip of "${test}": ${reason}`),
    ...remarks.map((remark) => `  ${remark}`),
  ];
}

/** The skip that a line of a report tells of, in a list of one or none. A plan without tests skips all of them. */
function skipIn(line) {
  const found = /^\s*(?:ok \d+(?: - (.*?))?|1\.\.0) # SKIP ?(.*)$/.exec(line);
  return found === null ? [] : [{ test: found[1] ?? 'all tests', reason: found[2] }];
}

/** The lines of a report without those of tests that passed. */
function failures(lines) {
  return lines.filter((line) => !/^\s*(ok \d+|TAP version|1\.\.\d+|# (Subtest|time)|$)/.test(line));
}

/**
 * Runs a script with Node, and returns its exit code and the lines of its output. The script gets a session of its own, because Linux
 * divides the processors among sessions first. Otherwise one busy test file starves the threads of low priority in another one's servers.
 */
function run(args) {
  const env = { ...inherited, ...noTelemetry, TAP_TIMEOUT: '300' };
  const stdio = ['ignore', 'pipe', 'pipe'];
  const child = spawn(process.execPath, args, { cwd: root, stdio, env, detached: true });
  running.add(child);
  const timer = setTimeout(() => signalGroup(child, 'SIGKILL'), FILE_TIMEOUT_MS);
  const lines = [];
  for (const stream of [child.stdout, child.stderr]) {
    createInterface({ input: stream }).on('line', (line) => lines.push(line));
  }
  return new Promise((resolve) => {
    child.on('close', (code) => {
      clearTimeout(timer);
      running.delete(child);
      resolve({ code, lines });
    });
  });
}

/** Sends a signal to a script and to the processes that it has started. */
function signalGroup(child, signal) {
  try {
    process.kill(-child.pid, signal);
  } catch {
    // The script and its processes have ended already.
  }
}
