import type { Clock } from '../../base/clock.ts';
import { DqliteError, errorTable } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { MainThreadBudget } from './main-thread-budget.ts';

const never = Number.POSITIVE_INFINITY as Instant;

/** A statement moves after this time in any case. */
const patienceMs = 50;

/**
 * So much counts of the time between two calls of `mustStop`. When it was longer, the thread has probably waited for a processor. On a
 * busy host, short statements must not move.
 */
const longestStepMs = 1;

/** How often a running statement checks whether its client still wants it. */
const checkIntervalMs = 20;

/** The limits of running statements. */
export type RunningLimits = Pick<SessionLimits, 'statementTimeoutMs' | 'minBudgetChecks'>;

/** Measures how long the statements of one request run, and decides when a running statement is interrupted. */
export class RunningTime {
  readonly #clock: Clock;
  readonly #limits: RunningLimits;
  readonly #budget: MainThreadBudget;
  readonly #cancelled: () => boolean;
  #stopAt = never;
  #budgetMs = 0;
  /** When the running statement has used up its budget. */
  #budgetUntil = never;
  #calls = 0;
  #usedMs = 0;
  #overBudget = false;
  #timedOut = false;
  /** When the running statement calls `#cancelled` next. */
  #checkAt = never;
  #beganAt: Instant | undefined;
  #seenAt: Instant | undefined;

  /** @param cancelled tells whether the client has given up the running statement */
  constructor(
    clock: Clock,
    limits: RunningLimits,
    budget: MainThreadBudget,
    cancelled: () => boolean,
  ) {
    this.#clock = clock;
    this.#limits = limits;
    this.#budget = budget;
    this.#cancelled = cancelled;
  }

  /** When the first statement of this request began to run. */
  get beganAt(): Instant | undefined {
    return this.#beganAt;
  }

  /** When a statement of this request last called `mustStop`, which SQLite does every thousand steps. */
  get seenAt(): Instant | undefined {
    return this.#seenAt;
  }

  /** The last statement was interrupted because it is too long for the main thread. */
  get overBudget(): boolean {
    return this.#overBudget;
  }

  /** A new request begins. */
  reset(): void {
    this.#beganAt = undefined;
    this.#timedOut = false;
  }

  /** The error for the client: SQLite does not know why a statement was interrupted. */
  explain(error: DqliteError): DqliteError {
    const isInterrupt = error.wire === errorTable.interrupted.wire;
    return isInterrupt && this.#timedOut ? DqliteError.of('statementTimeout') : error;
  }

  /** A statement begins to run, or goes on after a pause. `canMove`: an SQL thread can run it, too. */
  start(canMove = false): void {
    const now = this.#clock.now();
    if (canMove) this.#budgetMs = this.#budget.at(now);
    this.#budgetUntil = canMove ? ((now + this.#budgetMs) as Instant) : never;
    this.#calls = 0;
    this.#usedMs = 0;
    this.#overBudget = false;
    this.#beganAt ??= now;
    this.#seenAt = now;
    const { statementTimeoutMs } = this.#limits;
    this.#stopAt = statementTimeoutMs > 0 ? ((now + statementTimeoutMs) as Instant) : never;
    this.#checkAt = (now + checkIntervalMs) as Instant;
  }

  /** The statement has ended. */
  stop(): void {
    this.#stopAt = never;
    this.#budgetUntil = never;
    this.#checkAt = never;
  }

  /** SQLite asks this while a statement runs. True interrupts the statement. See `StopCheck`. */
  mustStop(beforeLongStep = false): boolean {
    const now = this.#clock.now();
    this.#usedMs += Math.min(now - (this.#seenAt ?? now), longestStepMs);
    this.#seenAt = now;
    this.#calls++;
    // A statement that can move does so rather than block the main thread.
    const mustMove = beforeLongStep && this.#budgetUntil !== never;
    if (mustMove || now >= this.#budgetUntil) {
      const { minBudgetChecks } = this.#limits;
      const isUsed = this.#usedMs >= this.#budgetMs && this.#calls >= minBudgetChecks;
      this.#overBudget ||= mustMove || isUsed || now > this.#budgetUntil + patienceMs;
      if (this.#overBudget) {
        this.#budget.moved(this.#usedMs, now);
        return true;
      }
    }
    if (now >= this.#stopAt) {
      this.#timedOut = true;
      return true;
    }
    if (now < this.#checkAt) return false;
    this.#checkAt = (now + checkIntervalMs) as Instant;
    return this.#cancelled();
  }
}
