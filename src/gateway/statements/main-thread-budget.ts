import type { Instant } from '../../base/ids.ts';

/**
 * The fraction of the main thread's time that may be wasted on statements that exceed their time
 * budget and then have to restart on an SQL thread.
 */
const share = 1 / 4;

/**
 * Determines a statement's time budget: how long it may run on the main thread before it moves to
 * an SQL thread. During a burst of long statements, the budget shrinks each time one of them moves.
 * Otherwise each would use the full budget, and together they would stall every other client.
 */
export class MainThreadBudget {
  readonly #budgetMs: number;
  /**
   * The time that the main thread has recently wasted on statements that then moved to an SQL
   * thread.
   */
  #lostMs = 0;
  #countedAt: Instant | undefined;

  constructor(budgetMs: number) {
    this.#budgetMs = budgetMs;
  }

  /** Returns the budget for a statement that starts at `now`. */
  at(now: Instant): number {
    if (this.#lostMs === 0) return this.#budgetMs;
    this.#lostMs = Math.max(0, this.#lostMs - share * (now - (this.#countedAt ?? now)));
    this.#countedAt = now;
    return this.#budgetMs / (1 + this.#lostMs);
  }

  /**
   * Records that a statement is moving to an SQL thread after running for `usedMs` on the main
   * thread.
   */
  moved(usedMs: number, now: Instant): void {
    this.at(now);
    this.#lostMs += usedMs;
    this.#countedAt = now;
  }
}
