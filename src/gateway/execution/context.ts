import type { Clock } from '../../base/clock.ts';
import type { ErrorName } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Writer } from '../../protocol/words.ts';
import type { Connection, Statement } from '../../sql/engine.ts';
import type { KeptStatements } from '../../sql/replay.ts';
import type { SqlThreads } from '../../sql/thread/sql-threads.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { ResponseConditions } from '../reads/response-conditions.ts';
import type { RunningTime } from '../statements/running-time.ts';
import type { StatementObserver } from '../statements/statement-observer.ts';
import type { Steps, Task } from '../waiting/task.ts';
import type { Commits } from '../writes/commits.ts';
import type { WriteAccess } from '../writes/write-access.ts';
import type { ReservedIds } from './concurrent/reserved-ids.ts';
import type { SessionFacts } from './placement.ts';
import type { Transaction } from './transaction.ts';
import type { TransactionRecord } from './transaction-record.ts';

/**
 * The executor's view of a client session, through which it suspends the request and sends rows.
 */
export interface Requester {
  readonly task: Task;
  /** `interrupted` is set once the client has sent an INTERRUPT. */
  readonly input: { readonly interrupted: boolean };
  readonly responses: { readonly writer: Writer; add(bytes: Uint8Array): void };
  /**
   * `ranBytes` is how many bytes of the request's SQL text have been executed so far. It is
   * undefined unless the request is a script (a sequence of statements).
   */
  readonly replies: { ranBytes: number | undefined };
  /** Interrupts the statement that is running on an SQL thread. Undefined if there is none. */
  onInterrupt: (() => void) | undefined;
  /**
   * Yields to other sessions. If leadership is lost in the meantime, the request fails with
   * `ifLost`.
   */
  yieldToOthers(ifLost: ErrorName): Steps;
  /**
   * Flushes the buffered rows, yields to other sessions, and waits if the client is applying
   * backpressure.
   */
  sendSlice(ifLost: 'interrupted' | undefined): Steps;
  /** True if a query must wait, in `untilRoomForRows`, for other clients to read their rows. */
  readonly lacksRoomForRows: boolean;
  untilRoomForRows(): Steps;
}

/** Counters for the current request, mostly for metrics and logs. */
export interface Tally {
  rowsSent: number;
  /** How long the request's statements have waited for an SQL thread, or for their turn at a CPU. */
  queuedMs: number;
  /** True if the request contains a statement that may write. */
  writes: boolean;
  /** True if the request has started a statement other than COMMIT. */
  runsMoreThanCommit: boolean;
}

/**
 * Everything that a session needs to run statements on its database. The classes in this directory
 * share it.
 */
export interface ExecutionContext {
  readonly requester: Requester;
  readonly clock: Clock;
  readonly limits: SessionLimits;
  readonly sqlThreads: SqlThreads;
  /** Identifies the client to the SQL thread pool. See `LongStatement.client`. */
  readonly client: string;
  /** Identifies the session to the SQL thread pool. Its connection cannot, because that is reused. */
  readonly session: object;
  readonly format: RowFormat;
  readonly database: Database;
  /** The session's own SQL connection. */
  readonly connection: Connection;
  readonly conditions: ResponseConditions;
  readonly writeAccess: WriteAccess;
  readonly commits: Commits;
  readonly running: RunningTime;
  readonly transaction: Transaction;
  readonly record: TransactionRecord;
  readonly facts: SessionFacts;
  /** Cached prepared statements for replaying concurrent transactions, and for reserved ids. */
  readonly repeated: KeptStatements;
  readonly ids: ReservedIds;
  readonly tally: Tally;
  readonly observer: StatementObserver | undefined;
  /**
   * Returns true if the session is about to close its database, because leadership was lost, the
   * engine failed, or the session itself is closing.
   */
  readonly isLost: () => boolean;
  /**
   * Returns true if the database is configured to treat BEGIN and BEGIN IMMEDIATE as BEGIN
   * CONCURRENT.
   */
  readonly convertsBegin: () => boolean;
  /**
   * Called when a transaction fails validation. `table` is the name of the table on
   * which the conflict occurred, decoded as Latin-1, or an empty string if the table is unknown.
   */
  readonly onConflict: (table: string) => void;
  /** Called for each statement that finishes on the main thread, before the statement is reset. */
  readonly onRan: ((statement: Statement | undefined) => void) | undefined;
}

/**
 * Returns whether the session's database stays open after this error. If not, the client has to
 * reopen it.
 */
export function sessionSurvives(
  { isLost }: ExecutionContext,
  error: unknown,
): error is DqliteError {
  return error instanceof DqliteError && !isLost();
}
