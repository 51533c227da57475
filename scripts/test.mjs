/**
 * `npm test` sets up the checkout, checks types, lint and formatting, and runs the tests according
 * to their tags (test/plan.ts). No file is retried. The output has one line per task and a report
 * for each failure, and ends with `N passed, N failed[, N skipped]`. Each task's report is appended
 * to test.log as soon as the task finishes. The log ends with what was skipped and how long each
 * task took.
 *
 * Arguments are test files or directories: `npm test -- test/raft/paper.test.ts test/storage`.
 * `--list` prints the files that would run and their estimated times, and runs nothing.
 */
import { spawn } from 'node:child_process';
import { appendFileSync, statSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join, relative, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { oldestNodeVersion, shippedNodeVersion } from './packages/node-releases.mjs';
import { installedProgram } from './runner/installed-program.mjs';
import { childCpuSeconds, runInParallel } from './runner/parallel.mjs';
import { cleanCommit, headCommit, recordRun } from './runner/passed-runs.mjs';
import { Progress } from './runner/progress.mjs';
import { startTestClock } from './runner/test-clock.mjs';
import { setUpOrExit } from './setup.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));

/** The number of slowest tasks to list at the end of a CI run. */
const slowestShown = 20;
const logFile = 'test.log';

// biome-ignore lint/style/noProcessEnv: the tests inherit the environment
const inherited = process.env;
const isCi = Boolean(inherited.CI);
const isNightly = isCi && Boolean(inherited.NIGHTLY);
const isListing = process.argv.includes('--list');
/** A CI run's deadline is its budget plus this allowance for the setup and for wrong estimates. */
const graceMinutes = 6;
/**
 * A test file is killed after this long, in case it is stuck in a loop where its own timeout cannot
 * fire.
 */
const fileTimeoutMs = (isNightly ? 240 : 30) * 60_000;
/** The third-party tools that tests run must not send telemetry. */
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
/** The tests that were skipped or shortened. */
const leftOut = [];
/** The names of the tasks that failed. */
const failedTasks = [];
/** How long each task took. */
const times = [];
/** The child processes of unfinished tasks. */
const running = new Set();
/** The clock that the tests run on, or undefined if they run in real time. */
let clock;

// Each task runs in its own Unix session (see `run`) and so does not receive signals from the
// terminal, such as Ctrl+C. Forward them.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.once(signal, () => {
    for (const child of running) signalGroup(child, signal);
    void clock?.stop();
    process.kill(process.pid, signal);
  });
}

await setUpOrExit({ extras: isListing ? 'never' : 'now' });
// Imported dynamically, because the compiler is not installed until setup has run.
const { compiledPath, compileTests, withSourcePositions } = await import(
  './runner/compile-tests.mjs'
);
await compileTests();
const load = (path) => import(pathToFileURL(compiledPath(path)).href);
const { leftToNightly, planOf, plansUnder, sharedDirectory } = await load('test/plan.ts');
const { nodeRelease } = await load('test/suites/interop/tools.ts');
const { changeIn } = await load('scripts/runner/changes.ts');
const { budgetMinutes, describeSelection, jobOf, nightlyJobs, runSeconds, runsNightly, select } =
  await load('scripts/runner/selection.ts');

const named = process.argv.slice(2).filter((argument) => argument !== '--list');
const isWholeRun = named.length === 0;
const testedCommit = isCi && isWholeRun ? cleanCommit(root) : undefined;
const minutes = Number(inherited.CI_MINUTES || budgetMinutes);
const { required, optional, explanation } = chooseJobsOrExit();
if (isListing) {
  await printList();
  process.exit(0);
}

const program = installedProgram(root);
if (!['real', 'inherited'].includes(inherited.TEST_CLOCK)) {
  clock = await startTestClock().catch(({ message }) => {
    process.stdout.write(`The test clock is unavailable, so tests run in real time: ${message}\n`);
  });
}
// The longest tasks start first, so that none is left running alone at the end.
const tasks = [
  ...(isWholeRun && !isNightly ? checks : []),
  ...tasksFor(required).sort((a, b) => b.seconds - a.seconds),
  ...tasksFor(optional).map((task) => ({ ...task, isOptional: true })),
];
/** The tasks that run one at a time at the end, and have not yet started. */
const lastTasks = tasks.filter(({ runsAlone }) => runsAlone);
// `childCpuSeconds` returns the CPU time used since its last call. Call it once now, so that setup
// and compilation are not charged to the first task.
childCpuSeconds();

writeFileSync(logFile, '');
const progress = new Progress(tasks.length);
progress.print(...explanation);
await runInParallel(
  tasks.filter(({ runsAlone }) => !runsAlone),
  runTask,
);
while (lastTasks.length > 0) await runTask(lastTasks.shift());
progress.end();
if (clock !== undefined) {
  const seconds = (await clock.stop()) / 1000;
  appendFileSync(logFile, `# The test clock waited ${seconds.toFixed(1)} s for the machine\n`);
}
printSummary();
if (testedCommit !== undefined && testedCommit === cleanCommit(root)) {
  recordRun(root, testedCommit, isNightly ? 'nightly' : 'run', counts.failed === 0);
}
process.exitCode = counts.failed > 0 ? 1 : 0;

/**
 * Returns the jobs that must run, those that run if there is time, and the lines that explain the
 * choice.
 */
function chooseJobsOrExit() {
  try {
    if (isCi && isWholeRun && !isNightly) return selectedJobs();
    return {
      required: (isWholeRun ? [join(root, 'test')] : named).flatMap(jobsAt),
      optional: [],
      explanation: [],
    };
  } catch ({ message }) {
    process.stderr.write(`dqlited: ${message}\n`);
    process.exit(1);
  }
}

function selectedJobs() {
  if (!(minutes > 0)) throw new Error('CI_MINUTES must be a positive number');
  const plans = plansUnder('test');
  const change = changeIn(root, inherited.CI_BASE);
  const selection = select(plans, headCommit(root) ?? '0', change, minutes);
  const { always, share, touched, others } = selection;
  const selected = new Set([...always, ...share, ...touched, ...others].map(({ plan }) => plan));
  for (const plan of plans) if (!selected.has(plan)) leaveOut(plan.file);
  return {
    required: [...always, ...share],
    optional: [...touched, ...others],
    explanation: [
      describeSelection(selection, change),
      `To repeat its share of the nightly run: .ci/nightly ${share.map(({ name }) => name).join(' ')}`,
    ],
  };
}

/** Returns the jobs for an argument: a directory, a file, or one part of it as `FILE:NUMBER`. */
function jobsAt(argument) {
  const [path, part] = relative(root, resolve(argument)).split(/:(?=\d+$)/);
  const stats = statSync(resolve(root, path), { throwIfNoEntry: false });
  if (stats === undefined) throw new Error(`there is no test file or directory ${argument}`);
  if (!stats.isDirectory()) {
    const plan = planOf(path);
    if (part === undefined) return isNightly ? nightlyJobs(plan) : [jobOf(plan)];
    const job = nightlyJobs(plan).find((job) => (job.part ?? 1) === Number(part));
    if (job === undefined) throw new Error(`${path} has no part ${part}`);
    return [{ ...job, isNightly }];
  }
  const plans = plansUnder(path);
  if (isNightly) return plans.filter(runsNightly).flatMap(nightlyJobs);
  const belongs = ({ kind }) => (isCi ? kind !== 'nightly' : kind === 'short');
  for (const plan of plans) if (!belongs(plan)) leaveOut(plan.file);
  return plans.filter(belongs).map(jobOf);
}

/** Counts a file that does not run as one skip. */
function leaveOut(name) {
  counts.skipped += 1;
  leftOut.push(`  ${name}`);
}

function printList() {
  const jobs = [...required, ...optional];
  const lines = jobs.map(({ name, plan, seconds, isNightly }) => {
    const times = isCi && plan.traits.has('both-nodes') ? '2 x ' : '';
    return `${`${times}${seconds}`.padStart(8)} s  ${(isNightly ? 'nightly' : plan.kind).padEnd(7)}  ${name}`;
  });
  const total = `${jobs.length} files and parts, about ${(runSeconds(jobs) / 60).toFixed(1)} minutes in CI`;
  const text = `${[...lines, ...explanation, total].join('\n')}\n`;
  return new Promise((resolve) => process.stdout.write(text, resolve));
}

/**
 * Groups jobs into tasks. In some directories, the short test files run in one shared process, so
 * each such directory is one task. Every other job has tasks of its own.
 */
function tasksFor(jobs) {
  // The files of a CI run's nightly share need another environment than their neighbors.
  const groupOf = (job) => job.isNightly === isNightly && !job.part && sharedDirectory(job.plan);
  const groups = jobs.map(groupOf);
  const directoryOf = (job) => {
    const group = groupOf(job);
    return groups.indexOf(group) !== groups.lastIndexOf(group) && group;
  };
  const directories = new Set(jobs.map(directoryOf).filter(Boolean));
  const shared = [...directories].map((name) => {
    const members = jobs.filter((job) => directoryOf(job) === name);
    const seconds = members.reduce((sum, job) => sum + job.seconds, 0);
    const allowedSkips = members.flatMap(({ plan }) => plan.allowedSkips);
    const plan = { traits: new Set(), allowedSkips };
    const files = members.map((job) => job.name);
    return testTask({ name, plan, seconds, isNightly }, [
      'scripts/runner/shared-process.mjs',
      ...files,
    ]);
  });
  return [...shared, ...jobs.filter((job) => !directoryOf(job)).flatMap(ownTasks)];
}

/** Returns one task for each release of Node.js on which a job must run. */
function ownTasks(job) {
  const { plan, part } = job;
  const task = testTask(job, [compiledPath(plan.file)]);
  task.environment.TEST_PART = part && `${part}/${plan.nightly.parts}`;
  if (!isCi || !plan.traits.has('both-nodes')) return [task];
  return [oldestNodeVersion, shippedNodeVersion].map((version) => {
    const { command, missing } = nodeRelease(version);
    if (missing !== undefined) {
      process.stderr.write(`dqlited: cannot install Node.js ${version}: ${missing}\n`);
      process.exit(1);
    }
    // The servers and commands that the test starts find Node.js in PATH.
    const path = `${dirname(command)}${delimiter}${inherited.PATH}`;
    const name = `${job.name} on Node.js ${version}`;
    return { ...task, name, node: command, environment: { ...task.environment, PATH: path } };
  });
}

function testTask(job, args) {
  const { traits } = job.plan;
  // Unset NODE_EXTRA_CA_CERTS unless the test downloads something. Node parses those certificates
  // on every start, which doubles a process's startup time.
  const certificates = traits.has('downloads') ? {} : { NODE_EXTRA_CA_CERTS: undefined };
  const preloads = [inherited.LD_PRELOAD, clock?.library].filter(Boolean);
  // A test may start this runner again, which must not put a second clock on top of the first.
  const testClock = clock && { LD_PRELOAD: preloads.join(':'), TEST_CLOCK: 'inherited' };
  const time = traits.has('real-clock') ? { TEST_CLOCK: 'real' } : testClock;
  return {
    ...job,
    runsAlone: traits.has('alone'),
    args: ['--enable-source-maps', ...args],
    environment: { ...certificates, ...time, NIGHTLY: job.isNightly ? '1' : '' },
  };
}

/**
 * Whether a task would end after the run's deadline. The selection relies on estimates, and this
 * check keeps the budget where they are wrong, or where the machine is slow.
 */
function isTooLate(task) {
  const toCome = [task, ...lastTasks.filter(({ isOptional }) => !isOptional)];
  const seconds = toCome.reduce((sum, { seconds }) => sum + seconds, process.uptime());
  return seconds > (minutes + graceMinutes) * 60;
}

async function runTask(task) {
  const { name } = task;
  if (task.isOptional && isTooLate(task)) {
    leaveOut(name);
    progress.skip(name, 'no time is left');
    return;
  }
  progress.begin(name);
  const startedAt = performance.now();
  const { code, lines, cpuSeconds } = await run(task);
  const seconds = (performance.now() - startedAt) / 1000;
  times.push({ name, seconds, cpuSeconds });
  const took = `${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU`;
  appendFileSync(logFile, `# Subtest: ${name} (${took})\n${lines.join('\n')}\n\n`);
  const failedBefore = counts.failed;
  const problems = task.plan ? countTests(task, code, lines) : countCheck(code, lines);
  const isOk = counts.failed === failedBefore;
  if (!isOk) {
    failedTasks.push(name);
    appendFileSync(logFile, `# Failed: ${name}\n\n`);
  }
  progress.finish(name, isOk, problems);
}

function printSummary() {
  const column = (seconds) => `${seconds.toFixed(1).padStart(8)} s`;
  const slowestFirst = times
    .sort((a, b) => b.seconds - a.seconds)
    .map(({ name, seconds, cpuSeconds }) => `${column(seconds)}${column(cpuSeconds)}  ${name}`);
  const sections = ['# Not run, or run in part', ...leftOut, '# Times (elapsed, CPU)'];
  appendFileSync(logFile, `${[...sections, ...slowestFirst].join('\n')}\n`);

  if (isCi && isWholeRun) {
    progress.print('Slowest (elapsed, CPU):', ...slowestFirst.slice(0, slowestShown));
  }
  progress.print(...explanation);
  if (failedTasks.length > 0) progress.print('Failed:', ...failedTasks.map((name) => `  ${name}`));
  if (leftOut.length > 0 && !isNightly) {
    const more = isCi ? '.ci/nightly adds the other tests' : 'CI=1 adds long tests';
    progress.print(`${more}, which ${logFile} lists.`);
  }
  const { passed, failed, skipped } = counts;
  progress.print(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
}

/** Records a check's result, and returns the lines of its output to print. */
function countCheck(code, lines) {
  counts[code === 0 ? 'passed' : 'failed'] += 1;
  return code === 0 ? [] : lines;
}

/** Records the results in a file's report (TAP version 14), and returns the lines to print. */
function countTests({ name, plan, isNightly }, code, lines) {
  // The line looks like "# { total: 9, pass: 7, fail: 1, skip: 1 }".
  const totals = lines.findLast((line) => line.startsWith('# {')) ?? '';
  const of = (outcome) => Number(new RegExp(`\\b${outcome}: (\\d+)`).exec(totals)?.[1] ?? 0);
  // A test that is marked `todo` (not yet written) counts as a failure.
  const failed = of('fail') + of('todo');
  const hasCrashed = code !== 0 && failed === 0;
  const skips = lines.flatMap(skipIn);
  const isSilent = code === 0 && of('pass') + failed + skips.length === 0;
  const allowed = [...plan.allowedSkips, ...(isNightly ? [] : [leftToNightly])];
  const forbidden = isCi ? skips.filter(({ reason }) => !allowed.includes(reason)) : [];
  counts.passed += of('pass');
  counts.failed += (hasCrashed || isSilent ? 1 : failed) + forbidden.length;
  counts.skipped += skips.length - forbidden.length;
  // Collect the `# shortened:` comments, with which test/support/settings.ts reports that a test
  // ran in a reduced form.
  const shortened = lines.flatMap((line) => /^\s*# shortened: (.*)$/.exec(line)?.[1] ?? []);
  const notRun = [...skips.map(({ test, reason }) => `${test}: ${reason}`), ...shortened];
  leftOut.push(...notRun.map((what) => `  ${name}: ${what}`));
  const remarks = lines.flatMap((line) => /^\s*# told: (.*)$/.exec(line)?.[1] ?? []);
  if (hasCrashed) return lines;
  if (isSilent) return [...lines, '  The file has reported no test.'];
  return [
    ...(failed > 0 ? failures(lines) : []),
    ...forbidden.map(
      ({ test, reason }) => `  The file's tag allows no skip of "${test}": ${reason}`,
    ),
    ...remarks.map((remark) => `  ${remark}`),
  ];
}

/**
 * Parses a SKIP directive in a report line, and returns a list of zero or one skips. An empty plan
 * (`1..0`) skips the whole file.
 */
function skipIn(line) {
  const found = /^\s*(?:ok \d+(?: - (.*?))?|1\.\.0) # SKIP ?(.*)$/.exec(line);
  return found === null ? [] : [{ test: found[1] ?? 'all tests', reason: found[2] }];
}

/** Filters a report down to the lines about failures. */
function failures(lines) {
  return lines.filter((line) => !/^\s*(ok \d+|TAP version|1\.\.\d+|# (Subtest|time)|$)/.test(line));
}

/**
 * Runs a script with Node, and returns its exit code and output lines. The script runs in its own
 * Unix session, because Linux divides CPU time evenly among sessions before it considers thread
 * priorities. If all test files shared a session, one busy file would starve the low-priority
 * threads of another file's servers.
 */
function run({ node = process.execPath, args, environment }) {
  const env = {
    ...inherited,
    ...noTelemetry,
    ...environment,
    TAP_TIMEOUT: '300',
    TEST_PROGRAM: program,
  };
  const stdio = ['ignore', 'pipe', 'pipe'];
  const child = spawn(node, args, { cwd: root, stdio, env, detached: true });
  running.add(child);
  const timer = setTimeout(() => signalGroup(child, 'SIGKILL'), fileTimeoutMs);
  const lines = [];
  for (const stream of [child.stdout, child.stderr]) {
    createInterface({ input: stream }).on('line', (line) => lines.push(withSourcePositions(line)));
  }
  let cpuSeconds = 0;
  child.on('exit', () => {
    cpuSeconds = childCpuSeconds();
    // Kill any servers that a failed file left behind, which would take ports and CPU time from
    // later files.
    signalGroup(child, 'SIGKILL');
  });
  return new Promise((resolve) => {
    child.on('close', (code) => {
      clearTimeout(timer);
      running.delete(child);
      resolve({ code, lines, cpuSeconds });
    });
  });
}

/** Sends a signal to a script's whole process group. */
function signalGroup(child, signal) {
  try {
    process.kill(-child.pid, signal);
  } catch {
    // The process group has already exited.
  }
}
