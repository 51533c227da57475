/**
 * How much of the long tests runs. `npm test` should take at most three minutes on two CPUs, and
 * `.ci/run`, which sets CI, at most thirty. `.ci/nightly` also sets NIGHTLY and has no time limit.
 * test/plan.ts decides the same for whole files.
 */
import { LEFT_TO_NIGHTLY } from '../plan.ts';

/** Tests read the environment only here. */
function setting(name: string): string | undefined {
  // biome-ignore lint/style/noProcessEnv: the documented way to lengthen or repeat a test by hand
  return process.env[name];
}

const runsInFull = Boolean(setting('CI'));
const isNightly = runsInFull && Boolean(setting('NIGHTLY'));

/** Options of a test that runs only where CI is set. */
export const ciOnly = { skip: runsInFull ? false : 'runs with CI=1' };

/** Options of a test that only `.ci/nightly` runs. */
export const nightlyOnly = { skip: isNightly ? false : LEFT_TO_NIGHTLY };

/** The defaults of an amount: `short` for a person, `full` in CI, and optionally more at night. */
export interface Amount {
  readonly short: number;
  readonly full: number;
  readonly nightly?: number;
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
  const { short, full, nightly = full } = otherwise;
  if (isNightly) return nightly;
  const amount = runsInFull ? full : short;
  // The test runner reads this comment of the report.
  if (amount < nightly)
    process.stdout.write(`# shortened: ${name}=${amount} instead of ${nightly}\n`);
  return amount;
}
