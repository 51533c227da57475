/**
 * Checks whether a register's history is linearizable, that is, whether each operation could have
 * taken effect atomically at some instant between its call and its return (Herlihy and Wing 1990).
 * It uses Wing and Gong's search, with Lowe's memoization of visited states.
 */

/** A client's operation on a register. */
export interface Operation {
  readonly kind: 'read' | 'write';
  /** The value that was written or read, or undefined if a read found nothing. */
  readonly value: number | undefined;
  readonly calledAt: number;
  /**
   * Infinity if the client received no response. Such a write may take effect at any later time, or
   * never.
   */
  readonly returnedAt: number;
}

/** The search gives up after this many states, and reports the history as undecided. */
const statesLimit = 2_000_000;

export type Verdict = 'linearizable' | 'not linearizable' | 'undecided';

/**
 * Checks one register's history. This takes milliseconds for a few hundred operations with little
 * concurrency.
 */
export function checkRegister(
  operations: readonly Operation[],
  initial: number | undefined,
): Verdict {
  const seen = new Set<number | undefined>();
  for (const { kind, value, returnedAt } of operations) {
    if (kind === 'read' && returnedAt !== Number.POSITIVE_INFINITY) seen.add(value);
  }
  // Of the operations that never returned, keep only the writes whose value some read has seen. The
  // others cannot affect the verdict.
  const history = operations
    .filter(({ kind, value, returnedAt }) => {
      return returnedAt !== Number.POSITIVE_INFINITY || (kind === 'write' && seen.has(value));
    })
    .sort((a, b) => a.calledAt - b.calledAt);
  return new Search(history, initial).run();
}

class Search {
  readonly #history: readonly Operation[];
  readonly #initial: number | undefined;
  readonly #seen = new Set<string>();
  readonly #done: Uint8Array;
  /** The number of completed operations that have not been linearized yet. */
  #left: number;

  constructor(history: readonly Operation[], initial: number | undefined) {
    this.#history = history;
    this.#initial = initial;
    this.#done = new Uint8Array(history.length);
    this.#left = history.filter(({ returnedAt }) => returnedAt !== Number.POSITIVE_INFINITY).length;
  }

  /**
   * Runs a depth-first search with an explicit stack, since a long history would overflow the call
   * stack.
   */
  run(): Verdict {
    const stack: { state: number | undefined; next: number; placed: number }[] = [];
    let state = this.#initial;
    let next = 0;
    for (;;) {
      if (this.#left === 0) return 'linearizable';
      const placed = this.#firstPlaceable(state, next);
      if (placed >= 0) {
        const operation = this.#history[placed] as Operation;
        this.#mark(placed, 1);
        const after = operation.kind === 'write' ? operation.value : state;
        if (this.#isNew(after)) {
          if (this.#seen.size > statesLimit) return 'undecided';
          stack.push({ state, next: placed + 1, placed });
          state = after;
          next = 0;
          continue;
        }
        this.#mark(placed, 0);
        next = placed + 1;
        continue;
      }
      const back = stack.pop();
      if (back === undefined) return 'not linearizable';
      this.#mark(back.placed, 0);
      ({ state, next } = back);
    }
  }

  /**
   * Returns the index of the first operation at or after `from` that can be linearized next, or -1
   * if there is none. An operation qualifies only if no other remaining operation returned before
   * it was called.
   */
  #firstPlaceable(state: number | undefined, from: number): number {
    let earliestReturn = Number.POSITIVE_INFINITY;
    for (let at = 0; at < this.#history.length; at++) {
      const operation = this.#history[at] as Operation;
      if (operation.calledAt > earliestReturn) return -1;
      if (this.#done[at] === 1) continue;
      if (at >= from && (operation.kind === 'write' || operation.value === state)) return at;
      earliestReturn = Math.min(earliestReturn, operation.returnedAt);
    }
    return -1;
  }

  #mark(at: number, done: 0 | 1): void {
    this.#done[at] = done;
    if ((this.#history[at] as Operation).returnedAt === Number.POSITIVE_INFINITY) return;
    this.#left += done === 1 ? -1 : 1;
  }

  #isNew(state: number | undefined): boolean {
    const key = `${state}:${Buffer.from(this.#done).toString('latin1')}`;
    if (this.#seen.has(key)) return false;
    this.#seen.add(key);
    return true;
  }
}
