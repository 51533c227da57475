import type { Clock } from '../../base/clock.ts';
import type { ErrorName } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Writer } from '../../protocol/words.ts';
import type { Connection, Statement } from '../../sql/engine.ts';
import type { KeptStatements } from '../../sql/thread/repetition.ts';
import type { SqlThreads } from '../../sql/thread/sql-threads.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { AnswerConditions } from '../reads/answer-conditions.ts';
import type { RunningTime } from '../statements/running-time.ts';
import type { Steps, Task } from '../waiting/task.ts';
import type { Commits } from '../writes/commits.ts';
import type { WriteAccess } from '../writes/write-access.ts';
import type { Transaction } from './transaction.ts';
import type { TransactionRecord } from './transaction-record.ts';

/** The client whose statements an executor runs: the way to wait for something, and to send rows. */
export interface Requester {
  readonly task: Task;
  /** `interrupted`: the client has sent an INTERRUPT. */
  readonly input: { readonly interrupted: boolean };
  readonly answers: { readonly writer: Writer; send(bytes: Uint8Array): boolean };
  /** `ranBytes`: how many bytes of the script under way have run. Undefined: the request is no script. */
  readonly replies: { ranBytes: number | undefined };
  /** Stops the statement that runs on an SQL thread. Undefined: none does. */
  onInterrupt: (() => void) | undefined;
  /** Lets other sessions run. When leadership is lost meanwhile, the request fails with `ifLost`. */
  letOthersRun(ifLost: ErrorName): Steps;
  /** Sends the rows that are written, lets other sessions run, and waits for a client that reads slowly. */
  sendSlice(ifLost: 'interrupted' | undefined): Steps;
}

/** The counts of the request under way, for metrics and logs. */
export interface Tally {
  rowsSent: number;
  /** The request has a statement that may write. */
  writes: boolean;
}

/** One session's access to its database. The classes of this folder share it. */
export interface ExecutionContext {
  readonly requester: Requester;
  readonly clock: Clock;
  readonly limits: SessionLimits;
  /** Undefined: the main thread runs all statements to their end. */
  readonly sqlThreads: SqlThreads | undefined;
  /** See `LongStatement.client`. */
  readonly client: string;
  readonly format: RowFormat;
  readonly database: Database;
  /** The session's own SQL connection. */
  readonly connection: Connection;
  readonly conditions: AnswerConditions;
  readonly writeAccess: WriteAccess;
  readonly commits: Commits;
  readonly running: RunningTime;
  readonly transaction: Transaction;
  readonly record: TransactionRecord;
  /** The compiled statements with which concurrent transactions run again. */
  readonly repeated: KeptStatements;
  readonly tally: Tally;
  /** The session is losing its database: with the leadership, with the engine, or because it ends. */
  readonly isLost: () => boolean;
  /** The database has the setting that makes BEGIN and BEGIN IMMEDIATE concurrent. */
  readonly convertsBegin: () => boolean;
  /** A concurrent transaction has lost. `table` has one character for each byte, and is empty when it is unknown. */
  readonly onConflict: (table: string) => void;
  /** Hears of each statement that ends on the main thread, before it is reset. */
  readonly onRan: ((statement: Statement | undefined) => void) | undefined;
}

/** Whether the session keeps its database after this error. Otherwise the client has to open it again. */
export function sessionSurvives(
  { isLost }: ExecutionContext,
  error: unknown,
): error is DqliteError {
  return error instanceof DqliteError && !isLost();
}
