import type { Instant } from '../../base/ids.ts';
import { system } from '../../native/system.ts';
import { nodeClock } from '../process/node-clock.ts';

/** Linux gives each thread a priority of its own: small requests and Raft come first, and short statements before long ones. */
export const statementPriority = { short: 5, long: 19 } as const;

/** A statement is long when it has used the processor for this time. A thread takes a third of it to start. */
const longMs = 250;

/** The priority of an SQL thread. A long statement lowers it. */
export class StatementPriority {
  #lowered = false;
  #usedBeforeMs = 0;
  #checkAt = 0 as Instant;

  constructor() {
    system.setThreadPriority(statementPriority.short);
  }

  /** A statement begins. */
  begin(): void {
    this.#usedBeforeMs = system.activityOf('calling').processorMs;
    this.#checkAt = (nodeClock.now() + longMs) as Instant;
  }

  /** Call it often while a statement runs. */
  check(): void {
    const now = nodeClock.now();
    if (this.#lowered || now < this.#checkAt) return;
    // On a busy machine a short statement takes long, too. So only the processor's time counts.
    const usedMs = system.activityOf('calling').processorMs - this.#usedBeforeMs;
    this.#checkAt = (now + longMs - usedMs) as Instant;
    if (usedMs < longMs) return;
    this.#lowered = system.setThreadPriority(statementPriority.long);
  }

  /**
   * The statement has ended. Returns whether the thread has the priority for another one. Only root, and a service with LimitNICE, may
   * raise it again.
   */
  end(): boolean {
    if (this.#lowered) this.#lowered = !system.setThreadPriority(statementPriority.short);
    return !this.#lowered;
  }
}
