import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { Wait } from '../../sql/waiter.ts';
import type { PhaseTimes } from '../ports/request-times.ts';
import type { WaitTrace } from '../waiting/task.ts';

/** The timestamps from which the phases of a request are derived. */
export interface RequestInstants {
  /**
   * When the request arrived. For a request that never had to wait, this is when its statement
   * started.
   */
  readonly startedAt: Instant;
  /** When the first statement started running. Undefined if none did. */
  readonly beganAt: Instant | undefined;
  /**
   * The last time at which a statement was known to be running on the main thread: when it started,
   * or when SQLite last called the progress handler.
   */
  readonly seenAt: Instant | undefined;
  /** True if the response had to wait for a commit. */
  readonly awaitedCommit: boolean;
  /** When the response was complete. */
  readonly endedAt: Instant;
}

/**
 * Measures how long a session's requests spend in each phase: waiting, running, replicating and
 * sending. Reading the clock can cost up to 5% of a small request's time, so this class reads it
 * only when a request has to wait. All other times are derived from timestamps that are taken anyway.
 *
 * The end of execution is approximated by SQLite's last call to the progress handler, which happens
 * every thousand steps. A write of fewer steps never triggers the handler, so its execution time is
 * counted as replication time.
 */
export class PhaseClock implements WaitTrace {
  readonly #clock: Clock;
  readonly #trace: WaitTrace | undefined;
  /** The wait in progress, if any. */
  #wait: Wait | undefined;
  #since = 0 as Instant;
  #sendingMs = 0;
  /** The request's waits for anything but an SQL thread. */
  #idleMs = 0;
  /** When the request's last wait that has a phase ended. */
  #resumedAt: Instant | undefined;

  constructor(clock: Clock, trace: WaitTrace | undefined) {
    this.#clock = clock;
    this.#trace = trace;
  }

  /** Resets the measurements for a new request. */
  arrived(): void {
    this.#idleMs = 0;
    if (this.#resumedAt === undefined) return;
    this.#resumedAt = undefined;
    this.#sendingMs = 0;
  }

  waits(wait: Wait): void {
    this.#trace?.waits(wait);
    this.#wait = wait;
    this.#since = this.#clock.now();
  }

  resumed(): void {
    this.#trace?.resumed();
    const now = this.#clock.now();
    const phase = this.#wait?.phase;
    this.#idleMs = this.idleMsAt(now);
    this.#wait = undefined;
    if (phase !== undefined) this.#resumedAt = now;
    if (phase === 'sending') this.#sendingMs += now - this.#since;
  }

  /** Returns how long the current request has waited for anything but an SQL thread. */
  idleMsAt(now: Instant): number {
    const isIdle = this.#wait !== undefined && this.#wait.phase !== 'running';
    return isIdle ? this.#idleMs + now - this.#since : this.#idleMs;
  }

  /** Returns the phase times of the request that has just completed. */
  phases({ startedAt, beganAt, seenAt, awaitedCommit, endedAt }: RequestInstants): PhaseTimes {
    const waiting = (beganAt ?? endedAt) - startedAt;
    const sending = this.#sendingMs;
    const ranUntil = this.#resumedAt ?? seenAt ?? endedAt;
    const replicating = awaitedCommit ? endedAt - ranUntil : 0;
    const running = Math.max(0, endedAt - startedAt - waiting - sending - replicating);
    return { waiting, running, replicating, sending };
  }
}
