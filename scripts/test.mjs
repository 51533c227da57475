/**
 * `npm test` sets up the checkout, checks types, lint and formatting, and runs the tests according
 * to their tags (test/plan.ts). No file is retried. The output has one line per task and a report
 * for each failure, and ends with `N passed, N failed[, N skipped]`. Each task's report is appended
 * to test.log as soon as the task finishes. The log ends with what was skipped and how long each
 * task took.
 *
 * Arguments are test files or directories: `npm test -- test/raft/paper.test.ts test/storage`.
 * `--list` prints the files that would run, and runs nothing. `--continue` runs what has not passed
 * in the last `.ci/run` or `.ci/nightly` of this checkout, and the files that the arguments name.
 * `--changed [COMMIT]` runs what the working tree's difference from a commit, by default HEAD, can
 * affect. `--shuffle SEED` starts the files in a random order, instead of the longest first.
 */
import { spawn } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { oldestNodeVersion, shippedNodeVersion } from './packages/node-releases.mjs';
import { installedProgram } from './runner/installed-program.mjs';
import { childCpuSeconds, runInParallel } from './runner/parallel.mjs';
import { readRecord, testedCommit, uncommitted, writeRecord } from './runner/passed-runs.mjs';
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
const size = isNightly ? 'nightly' : isCi ? 'full' : 'short';
/** The name under which the run is recorded. */
const runName = isNightly ? 'nightly' : 'run';
const { isListing, continues, named, changedSince, orderSeed } = orExit(readArguments);
const isWholeRun = changedSince === undefined && (named.length === 0 || continues);
/**
 * A test file is killed after this long, in case it is stuck in a loop where its own timeout cannot
 * fire.
 */
const fileTimeoutMs = (isNightly ? 240 : 30) * 60_000;
/** The third-party tools that tests run must not send telemetry. */
const noTelemetry = { DO_NOT_TRACK: '1', CHECKPOINT_DISABLE: '1' };

const nodeVersions = [oldestNodeVersion, shippedNodeVersion];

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
/** The names of the tasks that failed, each followed by the command that repeats it. */
const failedTasks = [];
/** How long each task took. */
const times = [];
/** How long each job that has passed took, by its name. */
const jobTimes = {};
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
const { sharedDirectory } = await load('test/plan.ts');
const { nodeRelease } = await load('test/suites/interop/tools.ts');
const { jobsAt, newSeed, shuffled, startingPoint } = await load('scripts/runner/jobs.ts');
const { affectedTests, changedFiles, readModules } = await load('scripts/runner/affected.ts');
const { byFile, expectedSeconds, muchSlower, readTimes } = await load('scripts/runner/times.ts');

const listedTimes = readTimes();
const { jobs, seed, record, explanation } = orExit(chooseJobs);
if (orderSeed !== undefined) explanation.push(`The order is that of --shuffle ${orderSeed}.`);
if (isListing) {
  await printList();
  process.exit(0);
}

// The nightly run leaves V8 as users have it.
const program = installedProgram(root, { tiersUpLate: !isNightly });
if (!['real', 'inherited'].includes(inherited.TEST_CLOCK)) {
  clock = await startTestClock().catch(({ message }) => {
    process.stdout.write(`The test clock is unavailable, so tests run in real time: ${message}\n`);
  });
}
const runsChecks = (isWholeRun || changedSince !== undefined) && !isNightly;
const tasks = [...(runsChecks ? checks : []), ...tasksFor(jobs)];
// `childCpuSeconds` returns the CPU time used since its last call. Call it once now, so that setup
// and compilation are not charged to the first task.
childCpuSeconds();

// A run that continues another keeps the reports of the files that it does not repeat.
if (Object.keys(record?.passed ?? {}).length === 0) writeFileSync(logFile, '');
saveRecord();
const progress = new Progress(tasks.length);
if (changedSince === undefined) progress.print(...explanation);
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
saveRecord({ isComplete: counts.failed === 0 && record?.commit === testedCommit(root) });
process.exitCode = counts.failed > 0 ? 1 : 0;

/** Returns the result of `read`, or prints its error and exits. */
function orExit(read) {
  try {
    return read();
  } catch ({ message }) {
    process.stderr.write(`dqlited: ${message}\n`);
    process.exit(1);
  }
}

function readArguments() {
  const flag = { type: 'boolean', default: false };
  const { values, positionals } = parseArgs({
    options: { list: flag, continue: flag, changed: flag, shuffle: { type: 'string' } },
    allowPositionals: true,
  });
  if (values.continue && !isCi) throw new Error('only .ci/run and .ci/nightly can continue a run');
  if (values.changed && (values.continue || positionals.length > 1)) {
    throw new Error('--changed takes one commit, and neither files nor --continue');
  }
  return {
    isListing: values.list,
    continues: values.continue,
    named: values.changed ? [] : positionals,
    changedSince: values.changed ? (positionals[0] ?? 'HEAD') : undefined,
    orderSeed: seedIn('--shuffle', values.shuffle),
  };
}

function seedIn(name, text) {
  if (text === undefined) return undefined;
  if (!/^[1-9]\d{0,9}$/.test(text)) throw new Error(`${name} must be a positive integer`);
  return Number(text);
}

/**
 * Returns the jobs to run, their seed, and the lines that explain the choice. Only a CI run of all
 * files has a record.
 */
function chooseJobs() {
  const given = seedIn('TEST_SEED', inherited.TEST_SEED || undefined);
  const namedJobs = named.map((one) => jobsAt(one, size, nodeVersions));
  const isOfAll = isWholeRun || changedSince !== undefined;
  const found = isOfAll ? [jobsAt(join(root, 'test'), size, nodeVersions)] : namedJobs;
  for (const plan of found.flatMap(({ omitted }) => omitted)) leaveOut(plan);
  const all = found.flatMap(({ jobs }) => jobs);
  if (!isCi || !isWholeRun) {
    const seed = given ?? newSeed(size);
    const { jobs, lines } = changedSince ? affectedJobs(all) : { jobs: all, lines: [] };
    return { jobs, seed, explanation: isNightly ? [...lines, `TEST_SEED=${seed}`] : lines };
  }
  const commit = testedCommit(root);
  const last = readRecord(root, runName);
  const { seed, passed } = startingPoint(last, {
    size,
    commit: commit === uncommitted ? undefined : commit,
    seed: given,
    continues,
    repeated: namedJobs.flatMap(({ jobs }) => jobs),
  });
  const jobs = all.filter(({ name }) => passed[name] === undefined);
  const done = all.length - jobs.length;
  const rest = done > 0 ? `, continuing a run that has passed ${done} of ${all.length} jobs` : '';
  const kept = Object.entries(last?.times ?? {}).filter(([name]) => name in passed);
  const record = { commit, seed, passed, times: Object.fromEntries(kept), isComplete: false };
  return { jobs, seed, record, explanation: [`TEST_SEED=${seed}${rest}`] };
}

/** Returns the jobs of `--changed`, and lines that count the other files by directory. */
function affectedJobs(all) {
  const changed = changedFiles(changedSince);
  const affected = affectedTests(changed, readModules());
  const directories = new Map();
  for (const file of new Set(all.map(({ plan }) => plan.file))) {
    const directory = /^test(\/suites)?(\/[^/]+(?=\/))?/.exec(file)[0];
    const count = directories.get(directory) ?? { files: 0, omitted: 0 };
    directories.set(directory, count);
    count.files += 1;
    if (affected.has(file)) continue;
    count.omitted += 1;
    leaveOut({ file });
  }
  const lines = [...directories]
    .filter(([, { omitted }]) => omitted > 0)
    .map(([directory, { files, omitted }]) => `  ${directory}: ${omitted} of ${files} files`);
  const heading = `Left out for a change of ${changed.length} files since ${changedSince}:`;
  return {
    jobs: all.filter(({ plan }) => affected.has(plan.file)),
    lines: lines.length > 0 ? [heading, ...lines] : [`${heading} nothing`],
  };
}

function saveRecord(changes = {}) {
  if (record !== undefined) writeRecord(root, runName, { ...record, ...changes });
}

/** Counts a file that does not run as one skip. */
function leaveOut({ file, nightlyReason }) {
  counts.skipped += 1;
  leftOut.push(nightlyReason ? `  ${file}: ${nightlyReason}` : `  ${file}`);
}

function printList() {
  const lines = jobs.map(({ name, plan }) => `${plan.kind.padEnd(7)}  ${name}`);
  const files = new Set(jobs.map(({ plan }) => plan.file));
  const text = `${[...lines, ...(changedSince ? explanation : []), `${files.size} files in ${jobs.length} jobs`].join('\n')}\n`;
  return new Promise((resolve) => process.stdout.write(text, resolve));
}

/**
 * Groups jobs into tasks, in the order in which they start. The files of a directory that share a
 * process are one task. Every other job is a task of its own.
 */
function tasksFor(jobs) {
  const groups = new Map();
  for (const job of orderSeed === undefined ? jobs : shuffled(jobs, orderSeed)) {
    const directory = !job.part && sharedDirectory(job.plan);
    const node = job.nodeVersion && `Node.js ${job.nodeVersion}`;
    const name = directory ? [directory, node, job.engine].filter(Boolean).join(' on ') : job.name;
    groups.set(name, [...(groups.get(name) ?? []), job]);
  }
  const tasks = [...groups].map(([name, members]) =>
    members.length > 1 ? sharedTask(name, members) : ownTask(members[0]),
  );
  if (orderSeed !== undefined) return tasks;
  // The longest tasks start first, so that none is left running alone at the end.
  const secondsOf = ({ jobs }) => expectedSeconds(jobs, listedTimes);
  return tasks.sort((a, b) => secondsOf(b) - secondsOf(a));
}

function sharedTask(name, jobs) {
  const allowedSkips = jobs.flatMap(({ plan }) => plan.allowedSkips);
  const plan = { traits: new Set(jobs.flatMap(({ plan }) => [...plan.traits])), allowedSkips };
  const files = jobs.map(({ plan }) => plan.file);
  return onItsNode(testTask({ name, plan, jobs }, ['scripts/runner/shared-process.mjs', ...files]));
}

function ownTask(job) {
  const { name, plan, part } = job;
  const task = testTask({ name, plan, jobs: [job] }, [compiledPath(plan.file)]);
  task.environment.TEST_PART = part && `${part}/${plan.parts}`;
  return onItsNode(task);
}

function onItsNode(task) {
  const { nodeVersion } = task.jobs[0];
  if (nodeVersion === undefined) return task;
  const { command, missing } = nodeRelease(nodeVersion);
  if (missing !== undefined) {
    process.stderr.write(`dqlited: cannot install Node.js ${nodeVersion}: ${missing}\n`);
    process.exit(1);
  }
  // The servers and commands that the test starts find Node.js in PATH.
  task.environment.PATH = `${dirname(command)}${delimiter}${inherited.PATH}`;
  return { ...task, node: command };
}

function testTask(task, args) {
  const { traits } = task.plan;
  // Unset NODE_EXTRA_CA_CERTS unless the test downloads something. Node parses those certificates
  // on every start, which doubles a process's startup time.
  const certificates = traits.has('downloads') ? {} : { NODE_EXTRA_CA_CERTS: undefined };
  const preloads = [inherited.LD_PRELOAD, clock?.library].filter(Boolean);
  // A test may start this runner again, which must not put a second clock on top of the first.
  const testClock = clock && { LD_PRELOAD: preloads.join(':'), TEST_CLOCK: 'inherited' };
  const time = traits.has('real-clock') ? { TEST_CLOCK: 'real' } : testClock;
  const TEST_ENGINE = task.jobs[0].engine ?? inherited.TEST_ENGINE;
  return {
    ...task,
    runsAlone: traits.has('alone'),
    args: ['--enable-source-maps', ...args],
    environment: {
      ...certificates,
      ...time,
      NIGHTLY: isNightly ? '1' : '',
      TEST_SEED: `${seed}`,
      TEST_ENGINE,
    },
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
  const problems = task.plan ? countTests(task, code, lines) : countCheck(code, lines);
  const isOk = counts.failed === failedBefore;
  if (isOk) {
    for (const job of task.jobs ?? []) {
      jobTimes[job.name] = timeOf(job, lines, { seconds, cpuSeconds });
      if (record === undefined) continue;
      record.passed[job.name] = record.commit;
      record.times[job.name] = jobTimes[job.name];
    }
    saveRecord();
    progress.finish(name, true, problems);
    return;
  }
  const command = task.jobs ? repeatCommand(task, lines) : 'npm run check';
  failedTasks.push(`  ${name}`, `    ${command}`);
  appendFileSync(logFile, `# Failed: ${name}\n# To repeat it: ${command}\n\n`);
  progress.finish(name, false, [...problems, `  To repeat it: ${command}`]);
}

/** Returns a job's share of its task's time. A shared process reports the CPU time of each file. */
function timeOf({ plan: { file } }, lines, task) {
  const prefix = `# time of ${file}: `;
  const reported = lines.find((line) => line.startsWith(prefix))?.slice(prefix.length);
  if (reported === undefined) return { file, ...task };
  const cpuSeconds = Number.parseFloat(reported);
  return { file, cpuSeconds, seconds: (task.seconds * cpuSeconds) / (task.cpuSeconds || 1) };
}

/** Returns the command that runs a failed task again, at the same size and with the same seed. */
function repeatCommand({ jobs }, lines) {
  const hasFailed = ({ argument }) =>
    lines.some((line) => /^not ok \d+ - (\S+)/.exec(line)?.[1] === argument);
  const failed = jobs.some(hasFailed) ? jobs.filter(hasFailed) : jobs;
  // test/support/settings.ts reports each setting that it has found in the environment.
  const settings = new Set(lines.flatMap((line) => /^\s*# setting: (.*)$/.exec(line)?.[1] ?? []));
  const script = isCi ? `.ci/${runName}` : 'npm test --';
  return [`TEST_SEED=${seed}`, ...settings, script, ...failed.map((job) => job.argument)].join(' ');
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
  // The table has the times of `.ci/run`, whose counts the other runs do not share.
  const slower = size === 'full' ? muchSlower(byFile(Object.values(jobTimes)), listedTimes) : [];
  if (slower.length > 0) {
    progress.print('Much slower than in .ci/times.tsv:', ...slower.map((line) => `  ${line}`));
  }
  progress.print(...explanation);
  if (failedTasks.length > 0) progress.print('Failed:', ...failedTasks);
  if (failedTasks.length > 0 && record !== undefined) {
    progress.print(`To run only what has not passed: .ci/${runName} --continue`);
  }
  if (leftOut.length > 0 && !isNightly) {
    const more = isCi ? '.ci/nightly adds the other tests' : '.ci/run adds the long tests';
    progress.print(
      `${changedSince ? '.ci/run adds the other tests' : more}, which ${logFile} lists.`,
    );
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
function countTests({ name, plan }, code, lines) {
  // The line looks like "# { total: 9, pass: 7, fail: 1, skip: 1 }".
  const totals = lines.findLast((line) => line.startsWith('# {')) ?? '';
  const of = (outcome) => Number(new RegExp(`\\b${outcome}: (\\d+)`).exec(totals)?.[1] ?? 0);
  // A test that is marked `todo` (not yet written) counts as a failure.
  const failed = of('fail') + of('todo');
  const hasCrashed = code !== 0 && failed === 0;
  const skips = lines.flatMap(skipIn);
  const isSilent = code === 0 && of('pass') + failed + skips.length === 0;
  const allowed = [...plan.allowedSkips, 'runs in .ci/nightly'];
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
