import { loadHashing } from '../../../src/base/hashing.ts';
import { type Plan, type Summary, World } from './world.ts';

/** The result of a seed. */
export type Outcome = {
  readonly seed: number;
  readonly summary: Summary;
  /** The last lines of the trace. */
  readonly lines: readonly string[];
} & ({ readonly kind: 'passed' } | { readonly kind: 'failed'; readonly error: unknown });

/**
 * Every tenth seed runs the real SQL databases and gateway (the layer that serves client sessions).
 * The others run a small, faster state machine.
 */
const sqlEvery = 10;

/** How long the faults last in a long run, which is about fifteen times the usual. */
export const longRunMs = 30_000;

/**
 * Simulates the cluster for one seed.
 * @param keep the number of trace lines to keep; 0 is much faster
 * @param plan either a kind of workload to run under random faults, or a scripted scenario
 * @param faultyMs how long the faults last, if the seed is not to decide that
 */
export async function runSeed(
  seed: number,
  keep = 0,
  plan: Plan = seed % sqlEvery === 0 ? 'sql' : 'registers',
  faultyMs?: number,
): Promise<Outcome> {
  await loadHashing();
  const world = new World(seed, plan, keep, faultyMs);
  const failed = (error: unknown) => world.fail(error);
  // An uncaught error would stop the real daemon, so here it fails the seed.
  process.on('unhandledRejection', failed);
  process.on('uncaughtException', failed);
  try {
    const summary = await world.run();
    return { seed, kind: 'passed', summary, lines: world.trace.lines };
  } catch (error) {
    return { seed, kind: 'failed', error, lines: world.trace.lines, summary: world.summary };
  } finally {
    world.end();
    process.off('unhandledRejection', failed);
    process.off('uncaughtException', failed);
  }
}
