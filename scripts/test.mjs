/**
 * `npm test` sets up the checkout, checks types, lint and formatting, and runs the tests according
 * to test/plan.ts. No file is retried. The output has one line per task and a report for each
 * failure, and ends with `N passed, N failed[, N skipped]`. Each task's report is appended to
 * test.log as soon as the task finishes. The log ends with what was skipped and how long each task
 * took.
 *
 * Arguments are test files or directories: `npm test -- test/raft/paper.test.ts test/storage`.
 */
import { spawn } from 'node:child_process';
import { appendFileSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join, relative, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { installedProgram } from './installed-program.mjs';
import { oldestNodeVersion, shippedNodeVersion } from './node-releases.mjs';
import { childCpuSeconds, runInParallel } from './parallel.mjs';
import { cleanCommit, headCommit, recordRun } from './passed-runs.mjs';
import { Progress } from './progress.mjs';
import { setUpOrExit } from './setup.mjs';
import { startTestClock } from './test-clock.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));

/** The number of slowest tasks to list at the end of a CI run. */
const slowestShown = 20;
const logFile = 'test.log';

// biome-ignore lint/style/noProcessEnv: the tests inherit the environment
const inherited = process.env;
const isCi = Boolean(inherited.CI);
const isNightly = isCi && Boolean(inherited.NIGHTLY);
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

await setUpOrExit();
// Imported dynamically, because the compiler is not installed until setup has run.
const { compiledPath, compileTests, withSourcePositions } = await import('./compile-tests.mjs');
await compileTests();
const program = installedProgram(root);
if (!['real', 'inherited'].includes(inherited.TEST_CLOCK)) {
  clock = await startTestClock().catch(({ message }) => {
    process.stdout.write(`The test clock is unavailable, so tests run in real time: ${message}\n`);
  });
}
// `childCpuSeconds` returns the CPU time used since its last call. Call it once now, so that setup
// and compilation are not charged to the first task.
childCpuSeconds();
const plan = await import(pathToFileURL(compiledPath('test/plan.ts')).href);
const { nodeRelease } = await import(pathToFileURL(compiledPath('test/interop/tools.ts')).href);

const named = process.argv.slice(2).map((path) => relative(root, resolve(path)));
const isWholeRun = named.length === 0;
const testedCommit = isCi && isWholeRun ? cleanCommit(root) : undefined;
/** The files that this CI run takes over from `.ci/nightly`. */
const share =
  isCi && isWholeRun && !isNightly
    ? plan.nightlyShare(testFiles('test').filter(runsNightly), headCommit(root) ?? '0')
    : [];
const tests = isWholeRun
  ? tasksFor(plannedFiles('test'))
  : named.flatMap((path) => (isDirectory(path) ? tasksFor(plannedFiles(path)) : fileTasks(path)));
tests.sort((a, b) => plan.rank(a.file) - plan.rank(b.file));
const tasks = isWholeRun && !isNightly ? [...checks, ...share.flatMap(partTasks), ...tests] : tests;

writeFileSync(logFile, '');
const progress = new Progress(tasks.length);
printShare();
await runInParallel(
  tasks.filter(({ runsAlone }) => !runsAlone),
  runTask,
);
for (const task of tasks.filter(({ runsAlone }) => runsAlone)) await runTask(task);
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

function isDirectory(path) {
  return statSync(resolve(root, path), { throwIfNoEntry: false })?.isDirectory() === true;
}

function testFiles(directory) {
  return (
    readdirSync(join(root, directory), { recursive: true })
      .map((path) => join(directory, path))
      // The packages and releases that tests install may contain tests of their own.
      .filter((path) => path.endsWith('.test.ts') && !/\/(node_modules|bin)\//.test(path))
      .sort()
  );
}

/**
 * Returns the files under `directory` that belong to this run, apart from its share of the nightly
 * files. Each omitted file counts as one skip.
 */
function plannedFiles(directory) {
  const all = testFiles(directory).filter((file) => !share.includes(file));
  if (isNightly) return all.filter(runsNightly);
  const omitted = all.filter(isCi ? plan.isNightlyOnly : plan.isLong);
  counts.skipped += omitted.length;
  leftOut.push(...omitted.map((file) => `  ${file}`));
  return all.filter((file) => !omitted.includes(file));
}

/**
 * Reports whether the plan assigns a file to `.ci/nightly`, or the file has a nightly-only test or
 * a nightly setting (see test/support/settings.ts).
 */
function runsNightly(file) {
  if (plan.runsNightly(file)) return true;
  return /\bnightly(Only\b|: \w)/.test(readFileSync(join(root, file), 'utf8'));
}

/**
 * Groups test files into tasks. In some directories, all test files run in one shared process, so
 * each such directory is one task. Every other file is a task of its own.
 */
function tasksFor(files) {
  const directories = new Set(
    files.map(plan.sharedDirectory).filter((directory) => directory !== undefined),
  );
  const shared = [...directories].map((directory) => {
    const members = files.filter((file) => plan.sharedDirectory(file) === directory);
    return testTask(directory, ['scripts/shared-process.mjs', ...members]);
  });
  return [...shared, ...files.filter((file) => !plan.sharedDirectory(file)).flatMap(fileTasks)];
}

function fileTasks(file) {
  return (isNightly && file.endsWith('.ts') ? plan.nightlyParts(file) : [file]).flatMap(partTasks);
}

/**
 * Returns one task for each release of Node.js on which a file must run.
 * @param {string} part a file, or one part of it as `FILE:NUMBER`
 */
function partTasks(part) {
  const [file, number] = part.split(/:(?=\d+$)/);
  const task = testTask(file, [compiledPath(file)], part);
  task.environment.TEST_PART = number && `${number}/${plan.partCount(file)}`;
  if (!isCi || !plan.dependsOnNode(file)) return [task];
  return [oldestNodeVersion, shippedNodeVersion].map((version) => {
    const { command, missing } = nodeRelease(version);
    if (missing !== undefined) {
      process.stderr.write(`dqlited: cannot install Node.js ${version}: ${missing}\n`);
      process.exit(1);
    }
    // The servers and commands that the test starts find Node.js in PATH.
    const path = `${dirname(command)}${delimiter}${inherited.PATH}`;
    const name = `${part} on Node.js ${version}`;
    return { ...task, name, node: command, environment: { ...task.environment, PATH: path } };
  });
}

function testTask(file, args, name = file) {
  // Unset NODE_EXTRA_CA_CERTS unless the test downloads something. Node parses those certificates
  // on every start, which doubles a process's startup time.
  const certificates = plan.downloads(file) ? {} : { NODE_EXTRA_CA_CERTS: undefined };
  const preloads = [inherited.LD_PRELOAD, clock?.library].filter(Boolean);
  // A test may start this runner again, which must not put a second clock on top of the first.
  const testClock = clock && { LD_PRELOAD: preloads.join(':'), TEST_CLOCK: 'inherited' };
  const time = plan.needsRealClock(file) ? { TEST_CLOCK: 'real' } : testClock;
  const isNightlyTask = isNightly || share.includes(name);
  return {
    name,
    file,
    isNightlyTask,
    runsAlone: plan.runsAlone(file),
    args: ['--enable-source-maps', ...args],
    environment: { ...certificates, ...time, NIGHTLY: isNightlyTask ? '1' : '' },
  };
}

async function runTask(task) {
  const { name } = task;
  progress.begin(name);
  const startedAt = performance.now();
  const { code, lines, cpuSeconds } = await run(task);
  const seconds = (performance.now() - startedAt) / 1000;
  times.push({ name, seconds, cpuSeconds });
  const took = `${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU`;
  appendFileSync(logFile, `# Subtest: ${name} (${took})\n${lines.join('\n')}\n\n`);
  const failedBefore = counts.failed;
  const problems = task.file ? countTests(task, code, lines) : countCheck(code, lines);
  const isOk = counts.failed === failedBefore;
  if (!isOk) {
    failedTasks.push(name);
    appendFileSync(logFile, `# Failed: ${name}\n\n`);
  }
  progress.finish(name, isOk, problems);
}

function printShare() {
  if (share.length === 0) return;
  progress.print(
    "This run includes the commit's share of the nightly tests. To repeat only those, run:",
    `  .ci/nightly ${share.join(' ')}`,
  );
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
  printShare();
  if (failedTasks.length > 0) progress.print('Failed:', ...failedTasks.map((name) => `  ${name}`));
  if (leftOut.length > 0 && !isNightly) {
    const more = isCi ? '.ci/nightly adds the longest tests' : 'CI=1 adds the long tests';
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
function countTests({ name, file, isNightlyTask }, code, lines) {
  // The line looks like "# { total: 9, pass: 7, fail: 1, skip: 1 }".
  const totals = lines.findLast((line) => line.startsWith('# {')) ?? '';
  const of = (outcome) => Number(new RegExp(`\\b${outcome}: (\\d+)`).exec(totals)?.[1] ?? 0);
  // A test that is marked `todo` (not yet written) counts as a failure.
  const failed = of('fail') + of('todo');
  const hasCrashed = code !== 0 && failed === 0;
  const skips = lines.flatMap(skipIn);
  const isSilent = code === 0 && of('pass') + failed + skips.length === 0;
  const forbidden = isCi
    ? skips.filter(({ reason }) => !plan.maySkip(file, reason, isNightlyTask))
    : [];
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
    ...forbidden.map(({ test, reason }) => `  test/plan.ts allows no skip of "${test}": ${reason}`),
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
