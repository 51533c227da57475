import type { Clock } from './clock.ts';

/**
 * Resolves in the next turn of the event loop. Long-running tasks await this periodically to yield
 * to other work.
 */
export function nextTurn(clock: Pick<Clock, 'nextTurn'>): Promise<void> {
  return new Promise((resolve) => clock.nextTurn(resolve));
}

/** Runs one step of `work` in each turn of the event loop. */
export async function inTurns<Result>(
  work: Generator<undefined, Result>,
  clock: Pick<Clock, 'nextTurn'>,
): Promise<Result> {
  let step = work.next();
  for (; step.done !== true; step = work.next()) await nextTurn(clock);
  return step.value;
}
