import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { Task } from '../waiting/task.ts';
import type { OpenDatabase } from './open-database.ts';

export interface TransactionMonitorDependencies {
  readonly clock: Clock;
  readonly task: Task;
  readonly limits: Pick<SessionLimits, 'idleTransactionTimeoutMs'>;
  /** Called with the database whose transaction has been idle for too long. */
  readonly expire: (open: OpenDatabase) => void;
}

/** Aborts a session's open transaction, or ends its fork, if the client stays idle for too long. */
export class TransactionMonitor {
  readonly #deps: TransactionMonitorDependencies;
  /**
   * The idle timer. It is not restarted for each request, which would be expensive. Instead, when
   * it fires, it checks how long the client has really been idle.
   */
  #timer: Timer | undefined;
  /** When the transaction's last request completed. */
  #idleSince = 0 as Instant;

  constructor(deps: TransactionMonitorDependencies) {
    this.#deps = deps;
  }

  /** Called after each response to reset the idle time. */
  responded(open: OpenDatabase): void {
    if (!pinsVersion(open)) return;
    const { clock, limits } = this.#deps;
    this.#idleSince = clock.now();
    if (this.#timer === undefined) this.#check(open, limits.idleTransactionTimeoutMs);
  }

  /** The time since the open transaction's last request completed. */
  get idleMs(): number {
    return this.#deps.clock.now() - this.#idleSince;
  }

  /** Stops the timer when the session closes its database. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #check(open: OpenDatabase, afterMs: number): void {
    const { clock, expire, limits, task } = this.#deps;
    if (afterMs === 0) return;
    this.#timer = clock.after(afterMs, () => {
      this.#timer = undefined;
      // Reread the timeout, because an operator may have changed it since the timer was set.
      const { idleTransactionTimeoutMs: timeoutMs } = limits;
      if (!pinsVersion(open) || timeoutMs === 0) return;
      const leftMs = task.busy ? timeoutMs : this.#idleSince + timeoutMs - clock.now();
      if (leftMs > 0) this.#check(open, leftMs);
      else expire(open);
    });
  }
}

function pinsVersion({ fork, inTransaction }: OpenDatabase): boolean {
  return inTransaction || fork !== undefined;
}
