import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Build } from './builds.ts';
import type { Inputs } from './inputs.ts';
import type { Job, Workload } from './jobs.ts';
import { type Cost, Site } from './site.ts';
import type { Rounds } from './verdict.ts';

export interface Comparing {
  readonly before: Build;
  readonly checkout: Build;
  readonly inputs: Inputs;
  readonly rounds: number;
  /** How long the earlier build takes for a round, unless one operation takes longer. */
  readonly seconds: number;
  readonly timeoutSeconds: number;
}

/** Each build's cost in every round. */
export type Costs = Readonly<Record<keyof Rounds, readonly Cost[]>>;

interface Side {
  readonly name: keyof Rounds;
  readonly site: Site;
  readonly job: Job;
}

/** Measures each side once. */
type Round = (sides: readonly Side[]) => Promise<(readonly [keyof Rounds, Cost])[]>;

/** The lengths of the unmeasured rounds, relative to a measured one. */
const warmUps = [3, 1];

/** Returns why a workload cannot be compared, or undefined if it can. */
export function reasonToSkip(
  { since, flags }: Workload,
  { before, checkout }: Comparing,
): string | undefined {
  if (since !== undefined && before.version.localeCompare(since, 'en', { numeric: true }) < 0) {
    return `new in ${since}`;
  }
  const engine = 'sqlite-full/sqlite-full.wasm';
  const without = [before, checkout].find((build) => !existsSync(join(build.checkout, engine)));
  if (!flags?.includes('sqlite-full') || without === undefined) return undefined;
  return `needs \`npm run sqlite\` in ${without.checkout}`;
}

/** Runs a workload on new servers of the checkout, of the earlier build, and of its control. */
export async function compare(workload: Workload, comparing: Comparing): Promise<Costs> {
  const { before, checkout, inputs, timeoutSeconds } = comparing;
  const builds = [
    ['before', before],
    ['checkout', checkout],
    ['control', before],
  ] as const;
  const sites = builds.map(([name, build]) => ({ name, site: new Site(build, workload, inputs) }));
  const opening = sites.map(({ name, site }) =>
    blaming(name, async (): Promise<Side> => {
      await site.start();
      return { name, site, job: await workload.open(site) };
    }),
  );
  // Wait for all, so that no server is still starting when the sites close.
  const sides = Promise.allSettled(opening).then(() => Promise.all(opening));
  try {
    return await guarded(
      sides.then((all) => inRounds(all, comparing)),
      timeoutSeconds,
    );
  } finally {
    await Promise.all(sites.map(({ site }) => site.close()));
  }
}

async function inRounds(sides: readonly Side[], { rounds, seconds }: Comparing): Promise<Costs> {
  const isLong = sides.some(({ job }) => job.prepare !== undefined);
  const runRound = isLong ? atOnce : inTurns(await warmUp(sides, seconds));
  if (isLong) await runRound(sides);
  const costs: Record<keyof Rounds, Cost[]> = { before: [], checkout: [], control: [] };
  // Long operations take most of the time, so they get fewer rounds.
  for (let round = 0; round < (isLong ? rounds / 2 : rounds); round++) {
    const ordered = round % 2 === 0 ? sides : sides.toReversed();
    for (const [name, cost] of await runRound(ordered)) costs[name].push(cost);
  }
  return costs;
}

/** Returns how many operations the first side completes in a round, after all sides have warmed up. */
async function warmUp(sides: readonly Side[], seconds: number): Promise<number> {
  let count = 1;
  for (const length of warmUps) {
    for (const side of sides) {
      if (side === sides[0]) count = await operate(side, lasting(length * seconds));
      else await operate(side, (done) => done < count);
    }
  }
  return count;
}

/** Returns a round in which one side after another runs `count` short operations. */
function inTurns(count: number): Round {
  return async (sides) => {
    const costs = [];
    for (const side of sides) costs.push(...(await atOnce([side], count)));
    return costs;
  };
}

/**
 * Runs operations on several sides at the same time. A machine's speed changes within seconds, so
 * long operations that took turns would not be comparable.
 */
async function atOnce(sides: readonly Side[], count = 1): ReturnType<Round> {
  const meters = await Promise.all(
    sides.map(async (side) => {
      const { job, name, site } = side;
      await blaming(name, async () => job.prepare?.());
      const read = await site.measure();
      await operate(side, (done) => done < count);
      return { name, read };
    }),
  );
  // The meters are read last, because a server that waits for a CPU looks quiet.
  return Promise.all(meters.map(async ({ name, read }) => [name, await blaming(name, read)]));
}

/** Returns a condition that holds for `seconds` from its first use. */
function lasting(seconds: number): () => boolean {
  let deadline: number | undefined;
  return () => {
    deadline ??= performance.now() + 1000 * seconds;
    return performance.now() < deadline;
  };
}

/** Starts at least one operation, and more while `continues` holds. Returns their number. */
async function operate({ name, job }: Side, continues: (done: number) => boolean): Promise<number> {
  let count = 0;
  const repeat = async (client: () => Promise<unknown>): Promise<void> => {
    while (continues(count) || count === 0) {
      count++;
      await client();
    }
  };
  await blaming(name, () => Promise.all(job.clients.map(repeat)));
  return count;
}

/** Adds the name of the build to an error. */
async function blaming<T>(name: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    throw new Error(`${name}: ${cause instanceof Error ? cause.message : cause}`, { cause });
  }
}

/** Rejects if `work` hangs, or if an event handler throws meanwhile. */
function guarded<T>(work: Promise<T>, timeoutSeconds: number): Promise<T> {
  return new Promise((resolve, reject) => {
    const timeout = new Error(`not finished after ${timeoutSeconds} s`);
    const timer = setTimeout(reject, 1000 * timeoutSeconds, timeout);
    // The handler stays until the next workload, since clients may throw when their servers are killed.
    process.removeAllListeners('uncaughtException').on('uncaughtException', reject);
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
