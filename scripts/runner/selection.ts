/**
 * Chooses the test files of a CI run, within a budget of time. In order of priority, a run has:
 *
 * 1. the files that always run;
 * 2. one share of the nightly run, which the commit's hash picks, so that every file gets its turn
 *    however large the changes are;
 * 3. the long files that cover what the change touches;
 * 4. other long files, which the hash picks too.
 */
import { createHash } from 'node:crypto';
import { isCovered, type Plan } from '../../test/plan.ts';
import type { Change } from './changes.ts';

/** The default budget of a CI run's tests. The setup of a fresh clone adds about four minutes. */
export const budgetMinutes = 27;
/** The nightly run is divided into this many shares. */
export const shareCount = 40;
/** The number of files that run at a time. */
const lanes = 2;
/** The time that the type checks and the linter take. */
const checkSeconds = 60;

/** A test file, or one part of it. */
export interface Job {
  /** The file's path, followed by `:NUMBER` for a part. */
  readonly name: string;
  readonly plan: Plan;
  readonly part?: number;
  /** Whether the file runs at its nightly size. */
  readonly isNightly: boolean;
  /** The estimated time on one release of Node.js. */
  readonly seconds: number;
}

/** The jobs of a CI run, by the reason for which they were selected. */
export interface Selection {
  readonly always: readonly Job[];
  readonly share: readonly Job[];
  /** The most relevant job comes first. */
  readonly touched: readonly Job[];
  readonly others: readonly Job[];
  /** The number of files that cover the change, but did not fit. */
  readonly excess: number;
}

/** Selects the jobs for a commit. The same arguments always give the same selection. */
export function select(
  plans: readonly Plan[],
  commit: string,
  change: Change,
  minutes = budgetMinutes,
): Selection {
  const share = nightlyShares(plans)[Number.parseInt(commit.slice(0, 8), 16) % shareCount] ?? [];
  // A file at its nightly size includes its usual size, but a part of it does not.
  const rest = plans.filter(({ file }) => !share.some(({ name }) => name === file));
  const always = rest.filter(({ kind }) => kind === 'short' || kind === 'always').map(jobOf);

  let leftSeconds = minutes * 60 - runSeconds([...always, ...share]);
  const fits = (job: Job): boolean => {
    if (cost(job) > leftSeconds) return false;
    leftSeconds -= cost(job);
    return true;
  };
  // The tests that the change has itself edited most come first, and the hash orders the rest.
  const edits = ({ name }: Job): number => change.lines.get(name)?.length ?? 0;
  const lot = ({ name }: Job): number =>
    createHash('sha1').update(commit).update(name).digest().readUInt32BE();
  const long = rest
    .filter(({ kind }) => kind === 'long')
    .map((plan) => ({ job: jobOf(plan), lot: lot(jobOf(plan)) }))
    .sort((a, b) => edits(b.job) - edits(a.job) || a.lot - b.lot)
    .map(({ job }) => job);
  const paths = [...change.lines.keys()];
  const covering = long.filter(({ plan }) => paths.some((path) => isCovered(plan, path)));
  const touched = covering.filter(fits);
  const others = long.filter((job) => !covering.includes(job)).filter(fits);
  return { always, share, touched, others, excess: covering.length - touched.length };
}

/** Returns the job that runs a whole file at its usual size. */
export function jobOf(plan: Plan): Job {
  return { name: plan.file, plan, isNightly: false, seconds: plan.seconds };
}

/** Whether `.ci/nightly` runs the file, because a CI run may omit or shorten it. */
export function runsNightly({ kind, nightly }: Plan): boolean {
  return kind === 'long' || nightly !== undefined;
}

/** Returns the jobs that run a file at its nightly size. */
export function nightlyJobs(plan: Plan): Job[] {
  const { parts, seconds } = plan.nightly ?? { parts: 1, seconds: plan.seconds };
  const job = { name: plan.file, plan, isNightly: true, seconds };
  if (parts === 1) return [job];
  return Array.from({ length: parts }, (_, i) => ({
    ...job,
    name: `${plan.file}:${i + 1}`,
    part: i + 1,
  }));
}

/** Divides the nightly run into shares that take about equally long. */
function nightlyShares(plans: readonly Plan[]): Job[][] {
  const shares = Array.from({ length: shareCount }, () => ({ jobs: [] as Job[], seconds: 0 }));
  const jobs = plans
    .filter((plan) => runsNightly(plan) && !plan.traits.has('no-turns'))
    .flatMap(nightlyJobs);
  for (const job of jobs.sort((a, b) => cost(b) - cost(a))) {
    const shortest = shares.reduce((a, b) => (b.seconds < a.seconds ? b : a));
    shortest.jobs.push(job);
    shortest.seconds += cost(job);
  }
  return shares.map(({ jobs }) => jobs);
}

/** Estimates how long a run of these jobs takes, with the type checks and the linter. */
export function runSeconds(jobs: readonly Job[]): number {
  return jobs.reduce((sum, job) => sum + cost(job), checkSeconds / lanes);
}

/** The time that a job adds to a run. */
function cost({ plan: { traits }, seconds }: Job): number {
  return (seconds * (traits.has('both-nodes') ? 2 : 1)) / (traits.has('alone') ? 1 : lanes);
}

/** Says in one line what was selected, and why. */
export function describeSelection(selection: Selection, change: Change): string {
  const { always, share, touched, others, excess } = selection;
  const minutes = Math.round(runSeconds([...always, ...share, ...touched, ...others]) / 60);
  const covering =
    excess === 0 ? touched.length : `${touched.length} of ${touched.length + excess}`;
  return (
    `Selected about ${minutes} minutes of test files: ${always.length} that always run, ` +
    `${covering} that cover the ${change.lines.size} changed files (${change.description}), ` +
    `and ${share.length + others.length} whose turn it is.`
  );
}
