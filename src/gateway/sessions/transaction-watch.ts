import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { Task } from '../waiting/task.ts';
import type { OpenDatabase } from './open-database.ts';

/** The dependencies of `TransactionWatch`. */
export interface TransactionWatchDependencies {
  readonly clock: Clock;
  readonly task: Task;
  readonly limits: Pick<SessionLimits, 'idleTransactionTimeoutMs'>;
  /** Called with the database whose transaction was idle for too long. */
  readonly expire: (open: OpenDatabase) => void;
}

/** Ends the open transaction of a session when its client sends no requests for too long. */
export class TransactionWatch {
  readonly #deps: TransactionWatchDependencies;
  /** Runs on when requests arrive: starting a timer for each request would cost more. */
  #timer: Timer | undefined;
  /** When the last request of the transaction was answered. */
  #idleSince = 0 as Instant;

  constructor(deps: TransactionWatchDependencies) {
    this.#deps = deps;
  }

  /** A request was answered. */
  answered(open: OpenDatabase): void {
    if (!open.transaction.isOpen) return;
    const { clock, limits } = this.#deps;
    this.#idleSince = clock.now();
    if (this.#timer === undefined) this.#check(open, limits.idleTransactionTimeoutMs);
  }

  /** The time since the last request of the open transaction was answered. */
  get idleMs(): number {
    return this.#deps.clock.now() - this.#idleSince;
  }

  /** The session has closed its database. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #check(open: OpenDatabase, afterMs: number): void {
    const { clock, expire, limits, task } = this.#deps;
    if (afterMs === 0) return;
    this.#timer = clock.after(afterMs, () => {
      this.#timer = undefined;
      // An operator may have changed the limit meanwhile.
      const { idleTransactionTimeoutMs: timeoutMs } = limits;
      if (!open.transaction.isOpen || timeoutMs === 0) return;
      const leftMs = task.busy ? timeoutMs : this.#idleSince + timeoutMs - clock.now();
      if (leftMs > 0) this.#check(open, leftMs);
      else expire(open);
    });
  }
}
