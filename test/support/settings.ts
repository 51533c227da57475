/**
 * How much of the long tests runs. `npm test` should take a person about five minutes on two processors. Where the variable CI is set,
 * every test runs in full. test/plan.ts decides the same for whole files. At its end `npm test` prints what did not run.
 */

/** Tests read the environment only here. */
function setting(name: string): string | undefined {
  // biome-ignore lint/style/noProcessEnv: the documented way to lengthen or repeat a test by hand
  return process.env[name];
}

const runsInFull = Boolean(setting('CI'));

/** Options of a test that runs only where CI is set. */
export const ciOnly = { skip: runsInFull ? false : 'runs with CI=1' };

/** An amount with two defaults: `full` where CI is set, `short` for a person. */
export interface Amount {
  readonly short: number;
  readonly full: number;
}

/** The text in an environment variable, for example the path of another program; `otherwise` when it is not set. */
export function textSetting(name: string, otherwise: string): string {
  return setting(name) ?? otherwise;
}

/** The number in an environment variable, for example how often a test repeats something; `otherwise` when it is not set. */
export function numberSetting(name: string, otherwise: number | Amount): number {
  const value = Number(setting(name) ?? defaultOf(name, otherwise));
  if (!Number.isFinite(value)) throw new Error(`${name} must be a number`);
  return value;
}

function defaultOf(name: string, otherwise: number | Amount): number {
  if (typeof otherwise === 'number') return otherwise;
  const { short, full } = otherwise;
  if (runsInFull) return full;
  // The test runner reads this comment of the report.
  process.stdout.write(`# shortened: ${name}=${short} instead of ${full}\n`);
  return short;
}
