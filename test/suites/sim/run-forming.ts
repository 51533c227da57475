import { seededRandom } from '../../../src/base/random.ts';
import { type FormingFaults, FormingWorld } from './forming-world.ts';
import { takeTurns } from './turns.ts';
import { Violation } from './violation.ts';

/** How long the servers may take to form one cluster after the last fault. */
const warnAfterMs = 45_000;
/** How long to observe servers that have lost too much data and must wait for an operator. */
const watchedMs = 10_000;

/** The result of a run. */
export type FormingOutcome =
  | { readonly kind: 'passed' }
  | { readonly kind: 'failed'; readonly error: Violation; readonly lines: readonly string[] };

/**
 * Starts `count` servers on empty directories, in an order that the seed determines. Seeds 0 to
 * count! - 1 cover every order. With `crashes`, servers also crash, lose their directories and drop
 * messages.
 */
export async function runForming(
  seed: number,
  count: number,
  crashes: boolean,
): Promise<FormingOutcome> {
  const random = seededRandom(seed);
  const order = orderOf(seed, count);
  const faults: FormingFaults = crashes
    ? {
        order,
        losing: random.int(0, count - 1),
        untilMs: random.int(1000, 12_000),
        latencyMs: [10, 300, 2000][random.int(0, 2)] ?? 0,
      }
    : { order, losing: 0, untilMs: 0, latencyMs: 0 };
  // If a majority loses its data, the cluster cannot recover unaided. Even then, no second cluster
  // may form.
  const mustEnd = faults.losing * 2 < count;
  const endMs = faults.untilMs + (mustEnd ? warnAfterMs : watchedMs);
  const world = new FormingWorld(random, count, faults);
  await takeTurns(() => {
    world.clock.runNext(endMs);
    return world.failure === undefined && !world.isDone && world.clock.now() < endMs;
  });
  const isLate = mustEnd && !world.isDone;
  const error = world.failure ?? (isLate ? new Violation('not in one cluster') : undefined);
  return error === undefined ? { kind: 'passed' } : { kind: 'failed', error, lines: world.lines };
}

/**
 * Numbers all the permutations of the integers 0 to `count` - 1, and returns the one with the given
 * `number`.
 */
function orderOf(number: number, count: number): number[] {
  const left = Array.from({ length: count }, (_, at) => at);
  let rest = number;
  return left.slice().flatMap(() => {
    const at = rest % left.length;
    rest = Math.floor(rest / left.length);
    return left.splice(at, 1);
  });
}
