import type { Clock } from '../../base/clock.ts';
import { DqliteError, errorTable } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { MainThreadBudget } from './main-thread-budget.ts';

const never = Number.POSITIVE_INFINITY as Instant;

/**
 * A statement that exceeds its time budget on the main thread by this many milliseconds always
 * moves to an SQL thread, even if it has done less than the minimum amount of work that is normally
 * required (`minBudgetChecks`).
 */
const graceMs = 50;

/**
 * The maximum time counted against a statement's time budget between two calls to the progress
 * handler (`mustStop`). A longer gap probably means that the thread was waiting for a CPU, and a
 * busy host must not push short statements onto SQL threads.
 */
const maxStepMs = 1;

/** How often a running statement checks whether the client has cancelled it. */
const checkIntervalMs = 20;

export type RunningLimits = Pick<SessionLimits, 'statementTimeoutMs' | 'minBudgetChecks'>;

/** Times the statements of one request, and decides when to interrupt a running statement. */
export class RunningTime {
  /** The database's `statement-timeout` setting, if that binds the session. */
  databaseTimeoutMs: number | undefined;
  readonly #clock: Clock;
  readonly #limits: RunningLimits;
  readonly #budget: MainThreadBudget;
  readonly #cancelled: () => boolean;
  #stopAt = never;
  #budgetMs = 0;
  /** When the running statement's time budget on the main thread expires. */
  #budgetUntil = never;
  #calls = 0;
  #usedMs = 0;
  #overBudget = false;
  #timedOut = false;
  /** When `#cancelled` is next due to be called. */
  #checkAt = never;
  #beganAt: Instant | undefined;
  #seenAt: Instant | undefined;

  /** @param cancelled returns true if the client has cancelled the running statement */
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

  /** When the first statement of this request started running. */
  get beganAt(): Instant | undefined {
    return this.#beganAt;
  }

  /**
   * The last time at which a statement of this request was known to be running: when it started, or
   * when SQLite last called the progress handler (`mustStop`), which it does every thousand steps.
   */
  get seenAt(): Instant | undefined {
    return this.#seenAt;
  }

  /** The time budget of the last statement that could move. */
  get budgetMs(): number {
    return this.#budgetMs;
  }

  /** True if the last statement was interrupted for running too long on the main thread. */
  get overBudget(): boolean {
    return this.#overBudget;
  }

  /** The time that a statement may run for, or 0 if there is no limit. */
  get timeoutMs(): number {
    return this.#lowerTimeoutMs() ?? this.#limits.statementTimeoutMs;
  }

  /** Returns the error for a statement that has exceeded `timeoutMs`, which names the limit. */
  timeoutError(detail?: string): DqliteError {
    const ms = this.#lowerTimeoutMs();
    if (ms === undefined) return DqliteError.of('statementTimeout', detail);
    return DqliteError.of(
      'databaseTimeout',
      detail === undefined ? `${ms} ms` : `${ms} ms: ${detail}`,
    );
  }

  #lowerTimeoutMs(): number | undefined {
    const ms = this.databaseTimeoutMs;
    if (ms === undefined) return undefined;
    return ms < (this.#limits.statementTimeoutMs || Number.POSITIVE_INFINITY) ? ms : undefined;
  }

  /** Resets the state for a new request. */
  reset(): void {
    this.#beganAt = undefined;
    this.#timedOut = false;
  }

  /**
   * Converts an "interrupted" error to `timeoutError` if the timeout caused it. SQLite itself
   * does not know why a statement was interrupted.
   */
  explain(error: DqliteError): DqliteError {
    const isInterrupt = error.wire === errorTable.interrupted.wire;
    return isInterrupt && this.#timedOut ? this.timeoutError() : error;
  }

  /**
   * Starts timing a statement that is starting or resuming. `canMove` says whether an SQL thread
   * could take it over, and `extraMs` is added to its time budget.
   */
  start(canMove = false, extraMs = 0): void {
    const now = this.#clock.now();
    if (canMove) this.#budgetMs = this.#budget.at(now) + extraMs;
    this.#budgetUntil = canMove ? ((now + this.#budgetMs) as Instant) : never;
    this.#calls = 0;
    this.#usedMs = 0;
    this.#overBudget = false;
    this.#beganAt ??= now;
    this.#seenAt = now;
    const { timeoutMs } = this;
    this.#stopAt = timeoutMs > 0 ? ((now + timeoutMs) as Instant) : never;
    this.#checkAt = (now + checkIntervalMs) as Instant;
  }

  /** Gives the next statement of a replay a timeout of its own. The time budget covers them all. */
  restartTimeout(): void {
    if (this.#stopAt !== never) this.#stopAt = (this.#clock.now() + this.timeoutMs) as Instant;
  }

  /** Gives up the time budget of a statement that moves to an SQL thread without being tried. */
  forfeit(): void {
    this.#overBudget = true;
  }

  /** Stops timing when the statement finishes. */
  stop(): void {
    this.#stopAt = never;
    this.#budgetUntil = never;
    this.#checkAt = never;
  }

  /**
   * The progress handler, which SQLite calls while a statement runs. Returning true interrupts the
   * statement. See `StopCheck`.
   */
  mustStop(beforeLongStep = false): boolean {
    const now = this.#clock.now();
    this.#usedMs += Math.min(now - (this.#seenAt ?? now), maxStepMs);
    this.#seenAt = now;
    this.#calls++;
    // If the next step may be long, move the statement to an SQL thread where possible, rather than
    // block the main thread.
    const mustMove = beforeLongStep && this.#budgetUntil !== never;
    if (mustMove || now >= this.#budgetUntil) {
      const { minBudgetChecks } = this.#limits;
      const isUsed = this.#usedMs >= this.#budgetMs && this.#calls >= minBudgetChecks;
      this.#overBudget ||= mustMove || isUsed || now > this.#budgetUntil + graceMs;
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
