import type { Clock } from '../../base/clock.ts';

/**
 * The database settings with which a transaction would not hold the write lock between its
 * statements: `transactions concurrent`, `ids reserved`, `both` together, or `none` at all.
 */
export type LockRemedy = 'transactions' | 'ids' | 'both' | 'none';

/** How a database's writers have spent their time recently. */
export interface WriterTimes {
  /** The sum over all writers, including a holder's pauses between its statements. */
  readonly totalMs: number;
  /** The part of `totalMs` spent waiting for a holder that was waiting for its client. */
  readonly blockedMs: Readonly<Record<LockRemedy, number>>;
}

/** `WriterTimes` covers the current period and the one before. */
const periodMs = 20_000;

class Period {
  requestsMs = 0;
  queuedMs = 0;
  pausedMs = 0;
  readonly blockedMs = { transactions: 0, ids: 0, both: 0, none: 0 };
}

/**
 * Measures the waits for one database's write lock. It reads the clock only when the queue changes,
 * or when the holder pauses or continues, so a write that neither waits nor pauses costs one addition.
 */
export class LockWaits {
  readonly #clock: Clock;
  #number = Number.NEGATIVE_INFINITY;
  #current: Period | undefined;
  #previous: Period | undefined;
  #countedUntil = 0;
  /** When a writer last finished a request, queued, paused or continued. */
  #activeAt = Number.NEGATIVE_INFINITY;
  #queueLength = 0;
  /** Defined while the holder is waiting for its client. */
  #remedy: LockRemedy | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  queueChanged(length: number): void {
    this.#countChange();
    this.#queueLength = length;
  }

  /** Called when the holder has responded to its client and keeps the lock. */
  holderPaused(remedy: LockRemedy): void {
    this.#countChange();
    this.#remedy = remedy;
  }

  /** Called when the holder receives its next request, or releases the lock. */
  holderContinued(): void {
    if (this.#remedy === undefined) return;
    this.#countChange();
    this.#remedy = undefined;
  }

  /** Adds a writer's request, including its waits for the lock and for the commit. */
  addRequest(durationMs: number, endedAt: number): void {
    this.#periodAt(endedAt).requestsMs += durationMs;
    this.#activeAt = endedAt;
  }

  /** Returns true if `recent` would have no time to report. */
  isIdleAt(now: number): boolean {
    const isQuiet = this.#queueLength === 0 && this.#remedy === undefined;
    return isQuiet && now - this.#activeAt > 2 * periodMs;
  }

  /** Returns true if `recent` has time to report during which a paused holder blocked others. */
  hasBlockedLately(): boolean {
    return Object.values(this.recent()?.blockedMs ?? {}).some((ms) => ms > 0);
  }

  /** Returns undefined if nobody has ever written. */
  recent(): WriterTimes | undefined {
    if (this.#current === undefined) return undefined;
    const periods = [this.#count(), this.#previous ?? new Period()];
    const sum = (of: (period: Period) => number): number =>
      periods.reduce((ms, period) => ms + of(period), 0);
    const blocked = (remedy: LockRemedy): number => sum(({ blockedMs }) => blockedMs[remedy]);
    // Requests that are still queued have not been added yet, and page clients add none.
    const busyMs = Math.max(
      sum(({ requestsMs }) => requestsMs),
      sum(({ queuedMs }) => queuedMs),
    );
    return {
      totalMs: busyMs + sum(({ pausedMs }) => pausedMs),
      blockedMs: {
        transactions: blocked('transactions'),
        ids: blocked('ids'),
        both: blocked('both'),
        none: blocked('none'),
      },
    };
  }

  #countChange(): void {
    this.#count();
    this.#activeAt = this.#countedUntil;
  }

  /** Adds the time since the last change to the current period, and returns that period. */
  #count(): Period {
    const now = this.#clock.now();
    const ms = Math.min(now - this.#countedUntil, periodMs);
    const period = this.#periodAt(now);
    this.#countedUntil = now;
    period.queuedMs += ms * this.#queueLength;
    if (this.#remedy !== undefined) {
      period.pausedMs += ms;
      period.blockedMs[this.#remedy] += ms * this.#queueLength;
    }
    return period;
  }

  #periodAt(now: number): Period {
    const number = Math.floor(now / periodMs);
    if (this.#current === undefined || number > this.#number) {
      this.#previous = number === this.#number + 1 ? this.#current : undefined;
      this.#current = new Period();
      this.#number = number;
    }
    return this.#current;
  }
}
