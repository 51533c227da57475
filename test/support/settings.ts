/**
 * Reads the settings that control the seed of the tests, and how many rounds they run. `npm test`
 * should take at most three minutes on two CPUs. `.ci/run` sets the CI variable, and should take at
 * most 30 minutes. `.ci/nightly` also sets NIGHTLY, and has no time limit. A file's tag decides
 * which of these runs include it (see test/plan.ts).
 */

/** Reads an environment variable. Tests must read the environment only through this function. */
function setting(name: string): string | undefined {
  // biome-ignore lint/style/noProcessEnv: the documented way to lengthen or repeat a test by hand
  return process.env[name];
}

const runsInFull = Boolean(setting('CI'));

/** Whether this is `.ci/nightly`, which has time to build large third-party programs. */
export const isNightly = runsInFull && Boolean(setting('NIGHTLY'));

/**
 * The seed of every generator: 1, unless TEST_SEED is set, as it is to a new value in each nightly
 * run. A test of several cases gives them the seeds `testSeed`, `testSeed + 1` and so on.
 */
export const testSeed = Number(setting('TEST_SEED') || 1);

/** The `--engine` of the servers that name none, or '' for the default. */
export const testEngine = textSetting('TEST_ENGINE', '');

/** Options for a test that runs only if CI is set. */
export const ciOnly = { skip: runsInFull ? false : 'runs with CI=1' };

/**
 * Options for a costly test that only the nightly run includes, because a cheaper one exercises the
 * same mechanism on every commit.
 */
export const nightlyOnly = { skip: isNightly ? false : 'runs in .ci/nightly' };

const [part = 1, partCount = 1] = setting('TEST_PART')?.split('/').map(Number) ?? [];

/**
 * Whether this process should run the seed or case with this index. The tags of the longest
 * nightly files split them into parts, so that an interrupted run loses little work.
 */
export function isInThisPart(index: number): boolean {
  return index % partCount === part - 1;
}

/**
 * The defaults for a setting such as an iteration count: `short` for local runs, `full` for CI, and
 * optionally a higher value for nightly runs.
 */
export interface Amount {
  readonly short: number;
  readonly full: number;
  readonly nightly?: number;
}

/**
 * Returns an environment variable, such as the path of another program, or `otherwise` if it is
 * unset.
 */
export function textSetting(name: string, otherwise: string): string {
  return reportedSetting(name) ?? otherwise;
}

/**
 * Returns a numeric environment variable, such as an iteration count, or `otherwise` if it is
 * unset.
 */
export function numberSetting(name: string, otherwise: number | Amount): number {
  if (/(^|_)SEED$/.test(name)) throw new Error(`use testSeed instead of the setting ${name}`);
  const value = Number(reportedSetting(name) ?? defaultOf(name, otherwise));
  if (!Number.isFinite(value)) throw new Error(`${name} must be a number`);
  return value;
}

/**
 * Returns `count` of the variants of a test, or all of them in the nightly run. The seed chooses
 * the first, and the setting `name` overrides their number.
 */
export function sampleOf<T>(name: string, variants: readonly T[], count: number): T[] {
  const wanted = numberSetting(name, { short: count, full: count, nightly: variants.length });
  if (wanted >= variants.length) return [...variants];
  const first = (testSeed - 1) % variants.length;
  return [...variants, ...variants].slice(first, first + wanted);
}

/**
 * Prints a setting as a TAP comment, which the runner adds to the command that repeats a failure.
 * The variables that the runner itself provides are left out.
 */
function reportedSetting(name: string): string | undefined {
  const value = setting(name);
  if (value === undefined || /^(PATH|LD_PRELOAD|TEST_PROGRAM|TEST_CLOCK)$/.test(name)) return value;
  const quoted = /^[\w./-]*$/.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`;
  process.stdout.write(`# setting: ${name}=${quoted}\n`);
  return value;
}

function defaultOf(name: string, otherwise: number | Amount): number {
  if (typeof otherwise === 'number') return otherwise;
  const { short, full, nightly = full } = otherwise;
  if (isNightly) return nightly;
  const amount = runsInFull ? full : short;
  // Print a TAP comment, from which the test runner reports that the test was shortened.
  if (amount < nightly)
    process.stdout.write(`# shortened: ${name}=${amount} instead of ${nightly}\n`);
  return amount;
}
