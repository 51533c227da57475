import { loadHashing } from '../../src/base/hashing.ts';
import { type Plan, type Summary, World } from './world.ts';

/** The result of a seed. */
export type Outcome = {
  readonly seed: number;
  readonly summary: Summary;
  /** The newest lines of the trace. */
  readonly lines: readonly string[];
} & ({ readonly kind: 'passed' } | { readonly kind: 'failed'; readonly error: unknown });

/** Every tenth seed runs the real databases and gateway. The others run a small state machine, which is faster. */
const sqlEvery = 10;

/**
 * Runs the simulated cluster of one seed.
 * @param keep how many lines of the trace to keep. 0 is much faster
 * @param plan a kind of world that gets random faults, or a scenario
 */
export async function runSeed(
  seed: number,
  keep = 0,
  plan: Plan = seed % sqlEvery === 0 ? 'sql' : 'registers',
): Promise<Outcome> {
  await loadHashing();
  const world = new World(seed, plan, keep);
  const failed = (error: unknown) => world.fail(error);
  // An error that nothing catches stops the daemon. Here it fails the seed.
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
