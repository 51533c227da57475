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

/**
 * Spreads many small pieces of work over turns of the event loop. A turn for each would take minutes
 * on a busy server, whose turns are long.
 */
export class TurnQuota {
  readonly #clock: Pick<Clock, 'nextTurn'>;
  readonly #perTurn: number;
  #spent = 0;

  constructor(clock: Pick<Clock, 'nextTurn'>, perTurn: number) {
    this.#clock = clock;
    this.#perTurn = perTurn;
  }

  /** Counts work that has been done, and returns a promise to await if the turn's quota is used up. */
  spend(work: number): Promise<void> | undefined {
    this.#spent += work;
    if (this.#spent < this.#perTurn) return undefined;
    this.#spent = 0;
    return nextTurn(this.#clock);
  }
}
