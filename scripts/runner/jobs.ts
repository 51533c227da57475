/** Decides what a test run consists of. Nothing here depends on the commit or on the time. */
import { randomInt } from 'node:crypto';
import { statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { seededRandom } from '../../src/base/random.ts';
import { engineSuites, type Plan, planOf, plansUnder } from '../../test/plan.ts';
import type { Time } from './times.ts';

const root = join(import.meta.dirname, '../..');

/** The size of a run: that of `npm test`, of `.ci/run` or of `.ci/nightly`. */
export type Size = 'short' | 'full' | 'nightly';

/** One test file, or one part of it, on one release of Node.js and one engine. */
export interface Job {
  /** Identifies the job in the output and in the record of a run. */
  readonly name: string;
  /** The argument that selects the file or its part. */
  readonly argument: string;
  readonly plan: Plan;
  readonly part: number | undefined;
  /** The release of Node.js, unless the job runs on the runner's own. */
  readonly nodeVersion: string | undefined;
  /** The value of TEST_ENGINE, if the job repeats another on that engine. */
  readonly engine?: 'sqlite-full';
}

/** What a run has passed so far. `passed-runs.mjs` stores it. */
export interface RunRecord {
  readonly commit: string;
  readonly seed: number;
  readonly passed: Record<string, string>;
  readonly times?: Record<string, Time>;
  readonly isComplete: boolean;
}

const kindsOf: Record<Size, readonly Plan['kind'][]> = {
  short: ['short'],
  full: ['short', 'long'],
  nightly: ['short', 'long', 'nightly'],
};

/**
 * Returns the jobs for an argument: a directory, a file, or one part of it as `FILE:NUMBER`.
 * `omitted` lists the files of a directory that a run of this size does not include.
 * @throws Error if there is no such file or part, or if a tag is wrong
 */
export function jobsAt(
  argument: string,
  size: Size,
  nodeVersions: readonly string[],
): { jobs: Job[]; omitted: Plan[] } {
  const [path = '', part] = relative(root, resolve(argument)).split(/:(?=\d+$)/);
  const stats = statSync(resolve(root, path), { throwIfNoEntry: false });
  if (stats === undefined) throw new Error(`there is no test file or directory ${argument}`);
  const plans = stats.isDirectory() ? plansUnder(path) : [planOf(path)];
  const belongs = ({ kind }: Plan) => !stats.isDirectory() || kindsOf[size].includes(kind);
  const isSplit = size === 'nightly' || part !== undefined;
  const jobs = plans
    .filter(belongs)
    .flatMap((plan) => jobsOf(plan, isSplit, nodeVersionsOf(plan, size, nodeVersions)))
    .flatMap((job) => onEachEngine(job, size))
    .filter((job) => part === undefined || (job.part ?? 1) === Number(part));
  if (part !== undefined && jobs.length === 0) throw new Error(`${path} has no part ${part}`);
  return { jobs, omitted: plans.filter((plan) => !belongs(plan)) };
}

/** Returns the releases of Node.js on which a file must run, where undefined is the runner's own. */
function nodeVersionsOf(plan: Plan, size: Size, all: readonly string[]): (string | undefined)[] {
  if (size === 'short' || !plan.traits.has('both-nodes')) return [undefined];
  if (size === 'nightly' || plan.kind === 'short') return [...all];
  const majorOf = (version: string) => Number.parseInt(version, 10);
  return all.filter((version) => majorOf(version) !== majorOf(process.versions.node));
}

function onEachEngine(job: Job, size: Size): Job[] {
  const { file, traits } = job.plan;
  const isTagged = size !== 'short' && traits.has('both-engines');
  const isInSuite = size === 'nightly' && engineSuites.some((one) => file.startsWith(one));
  const engine = 'sqlite-full';
  return isTagged || isInSuite
    ? [job, { ...job, name: `${job.name} on ${engine}`, engine }]
    : [job];
}

function jobsOf(
  plan: Plan,
  isSplit: boolean,
  nodeVersions: readonly (string | undefined)[],
): Job[] {
  const numbers = Array.from({ length: plan.parts }, (_, index) => index + 1);
  const parts = isSplit && plan.parts > 1 ? numbers : [undefined];
  return parts.flatMap((part) => {
    const argument = part === undefined ? plan.file : `${plan.file}:${part}`;
    return nodeVersions.map((nodeVersion) => {
      const name = nodeVersion === undefined ? argument : `${argument} on Node.js ${nodeVersion}`;
      return { name, argument, plan, part, nodeVersion };
    });
  });
}

/**
 * Returns the seed of a run that continues no other. Tests count upward from the seed, so nightly
 * seeds are drawn from a range in which two nights are unlikely to overlap.
 */
export function newSeed(size: Size): number {
  return size === 'nightly' ? randomInt(1_000_000, 1_000_000_000) : 1;
}

/** Returns the items in a random order, which the seed determines. */
export function shuffled<T>(items: readonly T[], seed: number): T[] {
  const random = seededRandom(seed);
  const drawn = items.map((item) => ({ item, rank: random.int(0, 2 ** 30) }));
  return drawn.sort((a, b) => a.rank - b.rank).map(({ item }) => item);
}

/** The options for a run of all files. */
export interface RunRequest {
  readonly size: Size;
  /** The commit that is checked out, or undefined if the working tree differs from it. */
  readonly commit: string | undefined;
  /** The value of TEST_SEED, if it is set. */
  readonly seed: number | undefined;
  /** Whether `--continue` was given. */
  readonly continues: boolean;
  /** The jobs that run even if they have passed. */
  readonly repeated: readonly Job[];
}

/**
 * Returns the seed and the passes with which a run of all files starts. An unfinished nightly run
 * of the same commit continues by itself. Any other run continues only on request.
 * @throws Error if the request is to continue a run that does not exist
 */
export function startingPoint(
  last: RunRecord | undefined,
  { size, commit, seed, continues, repeated }: RunRequest,
): Pick<RunRecord, 'seed' | 'passed'> {
  const isSameSeed = last !== undefined && (seed ?? last.seed) === last.seed;
  const isUnfinished = size === 'nightly' && last?.commit === commit && !last?.isComplete;
  if (isSameSeed && (continues || isUnfinished)) {
    const stays = ([name]: [string, string]) => !repeated.some((job) => job.name === name);
    const passed = Object.fromEntries(Object.entries(last.passed).filter(stays));
    return { seed: last.seed, passed };
  }
  if (!continues) return { seed: seed ?? newSeed(size), passed: {} };
  throw new Error(
    last === undefined
      ? 'this checkout has no record of a run to continue'
      : `the last run had TEST_SEED=${last.seed}, so it cannot continue with ${seed}`,
  );
}
