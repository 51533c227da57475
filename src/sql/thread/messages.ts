import { DqliteError, type ErrorName } from '../../base/errors.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import type { SeenRows } from '../../protocol/row-digest.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { PageChanges } from '../../vfs/pool/shared-pages.ts';
import type {
  SharedVersion,
  UncommittedPages,
  WrittenPages,
} from '../../vfs/versions/database-view.ts';
import type { TouchedWords } from '../../vfs/versions/touched-pages.ts';
import type { ConnectionHistory } from '../connection-history.ts';
import type {
  ConnectionState,
  Counts,
  DropReport,
  ReplaySeed,
  Settings,
  StatementDetails,
} from '../engine.ts';
import type { RecordedCall } from '../engines/host.ts';
import type { Executions } from './executions.ts';

/** SQL text together with its parameters. */
export interface BoundText extends Parameters {
  readonly sql: Uint8Array;
  /** See `Connection.prepare`. */
  readonly isRest?: boolean | undefined;
}

/** Everything other than the data that a statement's result depends on. */
export interface Preconditions {
  readonly seed: ReplaySeed | undefined;
  /** The session's counters before the statement. */
  readonly counts: Counts;
  readonly settings: Settings;
  /** `ConnectionHistory.plannedTables`, if the statement may depend on them. */
  readonly plannedTables?: readonly string[] | undefined;
}

/** The results of a statement that the client has observed. */
export interface Outcome {
  /** Undefined if the client did not request rows, or if the statement has no columns. */
  readonly rows: SeenRows | undefined;
  /** The session's counters after the statement. Undefined for a read. */
  readonly counts: Counts | undefined;
  /**
   * Whether a read returned any row. Set only if the client did not request the rows themselves.
   */
  readonly hasRow?: boolean | undefined;
  /** SQLite's error message. A failed write may have left partial changes. */
  readonly failure: string | undefined;
}

/** A statement that ran in an explicit transaction. Replaying it must produce the same outcome. */
export interface RepeatedText extends BoundText {
  readonly preconditions: Preconditions;
  readonly outcome: Outcome;
  /** See `Statement.table`. */
  readonly table: string | undefined;
  /**
   * True if the statement is replayed only to verify that a concurrent transaction would have seen
   * the same results on a newer version.
   */
  readonly isCheck: boolean;
  /** True for a query of the server's own. See `Connection.untracked`. */
  readonly isInternal?: boolean;
  /** The tables that were queried between this statement and the next one that is not a check. */
  queriedNext?: Set<string>;
}

/**
 * A statement for an SQL thread to run. A job is self-contained, so the thread never has to request
 * more information from the main thread.
 */
export interface Job extends BoundText {
  readonly id: number;
  /** Set if the thread may run other jobs while it keeps this one's connection. See `Lanes`. */
  readonly lane?: number | undefined;
  /** True if the lane keeps its connection between transactions, with the state of C extensions. */
  readonly keepsConnection?: boolean;
  /**
   * The database to run on. It is identified by `number`, because a database that is deleted and
   * created again has the same name but a different number.
   */
  readonly database: { readonly number: number; readonly name: string };
  readonly version: SharedVersion;
  /** For a read whose transaction stays on the main thread, its changes to `version`. */
  readonly uncommitted?: UncommittedPages | undefined;
  /** The updates to shared page memory that the thread must apply before it reads `version`. */
  readonly changes: PageChanges;
  /**
   * How to run the statement.
   * - `read`: it is read-only, and its rows are streamed as they are produced.
   * - `write`: its rows, if `rows` is set, are sent once it has finished.
   * - `inspect`: it is described but not run.
   */
  readonly kind: 'read' | 'write' | 'inspect';
  readonly rows: boolean;
  readonly format: RowFormat;
  /**
   * The leading rows that the client already has. The thread reproduces and verifies them, and
   * sends only the rest.
   */
  readonly sent?: SeenRows | undefined;
  /**
   * Lets the thread also run the following statements in the SQL while the transaction stays open,
   * so that long scripts need few messages. Only set if the session holds the write lock and wants
   * no rows.
   */
  readonly runsFollowing?: boolean;
  /**
   * Set if the job runs steps of a batch, whose texts and parameters are the job's. Its `Rows` then
   * hold the responses to all but the last step that runs, and that step's rows. The session must hold
   * the write lock.
   */
  readonly steps?: JobSteps;
  /**
   * True if other sessions may write while the statement runs. The statement then runs on whichever
   * database version is the newest when a thread picks it up.
   */
  readonly isOptimistic?: boolean;
  /** True for a read whose functions may write, because the session will validate their pages. */
  readonly keepsWrites?: boolean;
  /** Asks the thread to report which pages the statement touched. */
  readonly notesPages?: boolean;
  /**
   * If the statement is part of an explicit transaction, the earlier statements to replay. Empty
   * after the transaction's first job.
   */
  readonly transaction: readonly RepeatedText[] | undefined;
  /**
   * The client's name if it has read-only access, or undefined if it may write. See
   * `Connection.readOnlyFor`.
   */
  readonly readOnlyFor: string | undefined;
  /** The state of the session's SQL connection. Undefined if the thread already has it. */
  readonly state: ConnectionState | undefined;
  /** A copy of the session's history. It is sent along with `state`. */
  readonly history?: ConnectionHistory;
  /** The session's counters before this statement. */
  readonly counts: Counts;
  /**
   * The time and random seed that produced the rows that the client has already seen. If undefined,
   * real values are used.
   */
  readonly seed: ReplaySeed | undefined;
  /** The maximum size of a write's rows, which are buffered in memory. */
  readonly maxRowsBytes: number;
  /** One word of shared memory, which the main thread sets to 1 to interrupt the statement. */
  readonly stop: Int32Array;
}

export interface JobSteps {
  /** See `Batch.steps`. */
  readonly records: Uint8Array;
  /** No further step starts once the responses are larger. */
  readonly maxBytes: number;
}

/** The step of a batch that has run most recently, and has yet to be answered. */
export interface LastStep {
  readonly isSilent: boolean;
  readonly rowsAffected: bigint;
}

/** How far a job got with its steps. `count` includes the last one. */
export interface StepsRan extends LastStep {
  readonly count: number;
}

/** A message from the main thread to an SQL thread, which runs one job at a time. */
export type ToSqlThread =
  /** Only a thread's first job has `stop`, because sharing memory takes longer than a small job. */
  | {
      readonly type: 'run';
      readonly job: Omit<Job, 'stop'>;
      readonly stop?: Int32Array | undefined;
    }
  /**
   * Tells the thread that the client has read one batch of rows. It is also sent to wake a paused
   * read after `Job.stop` has been set.
   */
  | { readonly type: 'more'; readonly id: number }
  /** Rolls back the explicit transaction. The thread does not reply. */
  | { readonly type: 'rollBack'; readonly lane?: number | undefined }
  /** Closes a lane and its connection. The thread does not reply. */
  | { readonly type: 'close'; readonly lane: number };

/**
 * A message from an SQL thread to the main thread. Each job ends with exactly one `done` or
 * `failed`.
 */
export type FromSqlThread = Rows | Done | Failed;

/** A batch of complete protocol messages for the client. */
interface Rows {
  readonly type: 'rows';
  readonly id: number;
  readonly bytes: Uint8Array;
  readonly rowCount: number;
  /** True if the batch completes the result, so that `Done` or `Failed` follows at once. */
  readonly isLast: boolean;
}

/** The state of a thread after a job. */
export interface Ended {
  /** Undefined if the thread did not reply. */
  readonly executions?: Executions;
  /**
   * The settings of the open transaction's connection. They are reported after every job, because
   * the session must keep them even if the transaction is rolled back.
   */
  readonly settings?: Settings | undefined;
  /** `Connection.defersForeignKeys`, if the job has left no transaction open. */
  readonly defersForeignKeys?: boolean | undefined;
  /** True if a transaction is open, so the session's next statement must run on this thread. */
  readonly open: boolean;
  /** True if the open transaction has read or written, and so has taken its snapshot. */
  readonly hasVersion: boolean;
  /** True if a read outside a transaction is known not to have opened the database. */
  readonly isWithoutTables?: boolean;
  /** True if the open transaction has written, and so needs the write lock until it ends. */
  readonly writing: boolean;
  /**
   * Set if a replay returned different results from those the client saw. The value is the table
   * used by the statement that differed, or '' if there is none.
   */
  readonly differsIn?: string | undefined;
  /**
   * True if the thread must be retired: it has become slow, SQLite has failed, or SQLite is holding
   * a lot of memory, which it never releases.
   */
  readonly spent: boolean;
  /** True if the thread is not even fit to keep the connections of its other lanes. */
  readonly broken?: boolean;
}

/**
 * How much of a job's input has been consumed, as byte counts for the SQL text, the parameter types
 * and the parameter values. More statements may follow.
 */
export interface Taken {
  readonly sql: number;
  readonly types: number;
  readonly values: number;
}

export interface Done extends Ended {
  readonly type: 'done';
  readonly id: number;
  /** The pages that the statement wrote. Undefined if nothing was committed. */
  readonly written: WrittenPages | undefined;
  /** The pages that the statement touched. Set only if the job had `notesPages`. */
  readonly touched: TouchedWords | undefined;
  readonly counts: Counts;
  readonly taken: Taken;
  /** Set if the job had `steps`. */
  readonly steps?: StepsRan | undefined;
  /** The description of the statement. Set only for `inspect` jobs. */
  readonly details: StatementDetails | undefined;
  /**
   * The new state of the connection. Undefined if the state is unchanged or the transaction is
   * still open.
   */
  readonly state: ConnectionState | undefined;
  /**
   * Set if the statement failed but may have committed partial changes, as with ON CONFLICT FAIL.
   */
  readonly failure?: Reason | undefined;
  /** The history of the thread's connection. */
  readonly history?: ConnectionHistory;
  /** See `Connection.dropReports`. */
  readonly dropReports?: readonly DropReport[];
  /** `Connection.insertedTables`, for the statements that have run since the move to the thread. */
  readonly insertedTables?: readonly string[];
  /** The `ReplaySeed.calls` of the job's seed. */
  readonly calls?: RecordedCall[] | undefined;
}

interface Failed extends Ended, Reason {
  readonly type: 'failed';
  readonly id: number;
  /** The connection's change counters. Undefined if the statement never started. */
  readonly counts: Counts | undefined;
  /** Names the extension that was running when the thread was lost. */
  readonly culprit?: string | undefined;
}

/** Why a statement failed. See `DqliteError`. */
export interface Reason {
  readonly code: string;
  readonly wire: number;
  readonly message: string;
  readonly position: number | undefined;
  /** The number of bytes of SQL consumed by the preceding statements. */
  readonly taken: number;
}

/** Builds the final message for a statement that failed without a reply from its thread. */
export function failure(id: number, name: ErrorName, culprit?: string): FromSqlThread {
  const { code, wire, message } = DqliteError.of(name, culprit);
  const nothing = { position: undefined, taken: 0, counts: undefined, open: false };
  const left = { hasVersion: false, writing: false, spent: false };
  return { type: 'failed', id, code, wire, message, culprit, ...nothing, ...left };
}
