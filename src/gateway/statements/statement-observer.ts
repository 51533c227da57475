import type { Statement } from '../../sql/engine.ts';
import type { Executions } from '../../sql/thread/executions.ts';

/**
 * `closed` means that the statement succeeded, but its connection can no longer be used. `refused`
 * is a failure that the statement is not to blame for, after which the client may send it again.
 */
export type Outcome = 'succeeded' | 'failed' | 'refused' | 'closed';

/** Sums up the statements of a request that have ended. */
export interface StatementSums {
  statements: number;
  rowsReturned: number;
  rowsChanged: number;
}

/** Follows the statements that one session runs for its client. A statement may take several attempts. */
export interface StatementObserver {
  /** The normalized text of the request's slowest statement so far. It contains no values. */
  readonly slowestSql: string | undefined;
  /** The request's statements, except for those in `internalSums`. */
  readonly sums: Readonly<StatementSums>;
  /** The request's statements that claim to be dqlited's own. See `internalHint`. */
  readonly internalSums: Readonly<StatementSums>;
  startRequest(): void;
  /** Called before each statement of a request that may have several. */
  startNext(): void;
  /** Names the client's current statement. */
  identify(statement: Statement): void;
  waitedForLock(waitedMs: number): void;
  /** Called after each attempt on the main thread. */
  attempted(statement: Statement): void;
  /** Called when an SQL thread has finished a job, which may have run several statements. */
  ranOnThread(executions: Executions): void;
  /** Ends a statement that has succeeded and is not the last of its request. */
  finishEarly(rowsReturned?: number): void;
  /**
   * Ends the request's last statement, which includes the wait for the commit.
   * @param startedAt when the request began
   */
  finish(startedAt: number, endedAt: number, rowsReturned: number, outcome: Outcome): void;
  /** Ends a statement that this server did not execute. */
  discard(): void;
}
