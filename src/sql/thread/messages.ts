import { DqliteError, type ErrorName } from '../../base/errors.ts';
import type { SeenRows } from '../../protocol/row-digest.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { PageChanges } from '../../vfs/pool/shared-pages.ts';
import type {
  SharedVersion,
  UncommittedPages,
  WrittenPages,
} from '../../vfs/versions/database-view.ts';
import type { TouchedWords } from '../../vfs/versions/touched-pages.ts';
import type { Counts, ReplaySeed, Settings, StatementDetails } from '../engine.ts';
import type { RecordedCall } from '../engines/host.ts';
import type { BoundText, Taken } from '../statement-source.ts';
import type { Executions } from './executions.ts';
import type { SessionState } from './session-state.ts';

/** Everything other than the data that a statement's result depends on. */
export interface Preconditions {
  readonly seed: ReplaySeed | undefined;
  /** The session's counters before the statement. */
  readonly counts: Counts;
  readonly settings: Settings;
  /** `ConnectionSession.plannedTables`, if the statement may depend on them. */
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
export interface RecordedStatement extends BoundText {
  readonly preconditions: Preconditions;
  readonly outcome: Outcome;
  /** See `Statement.table`. */
  readonly table: string | undefined;
  /**
   * True if the statement is replayed only for validation, to verify that the transaction would have
   * seen the same results on a newer version.
   */
  readonly isCheck: boolean;
  /** True for a query of the server's own. See `Connection.untracked`. */
  readonly isInternal?: boolean;
  /** The tables that were queried between this statement and the next one that is not a check. */
  queriedNext?: Set<string>;
}

/** How a thread runs a job's text. */
export interface JobMode {
  /**
   * - `read`: it is read-only, and its rows are streamed as they are produced.
   * - `write`: its rows, if `rows` is set, are sent once it has finished.
   * - `inspect`: it is described but not run.
   */
  readonly kind: 'read' | 'write' | 'inspect';
  readonly rows: boolean;
  /** See `Connection.prepare`. */
  readonly isRest?: boolean;
  /**
   * Lets the thread go on with the following statements while the transaction stays open, so that
   * scripts and batches need few messages. The session must hold the write lock.
   */
  readonly runsFollowing?: boolean;
  /**
   * Set if the job runs steps of a batch, whose texts and parameters are the job's. Its `Rows` then
   * hold the responses to all but the last step that runs, and that step's rows.
   */
  readonly steps?: JobSteps;
  /** True for a read whose functions may write, because the session will validate their pages. */
  readonly keepsWrites?: boolean;
  /** Asks the thread to report which pages the statement touched. */
  readonly notesPages?: boolean;
  /** For a read whose transaction stays on the main thread, its changes to the version. */
  readonly uncommitted?: UncommittedPages;
  /**
   * If the statement is part of an explicit transaction, the earlier statements to replay. Empty
   * after the transaction's first job.
   */
  readonly transaction?: readonly RecordedStatement[];
}

export interface JobSteps {
  /** See `Batch.steps`. */
  readonly records: Uint8Array;
  /** No further step starts once the responses are larger. */
  readonly maxBytes: number;
}

/** A session's request to an SQL thread. */
export interface Job extends BoundText, JobMode {
  readonly session: SessionState;
  readonly format: RowFormat;
  /** The maximum size of a write's rows, which are buffered in memory. */
  readonly maxRowsBytes: number;
  /**
   * The leading rows that the client already has. The thread reproduces and verifies them, and
   * sends only the rest.
   */
  sent?: SeenRows;
  /** The time and random seed of an earlier attempt, whose results the client may have seen. */
  seed?: ReplaySeed;
}

/**
 * A job with what the pool adds to it. It is self-contained, so the thread never has to request more
 * information from the main thread.
 */
export interface Assignment {
  readonly type: 'run';
  readonly id: number;
  readonly job: Job;
  /** See `Lane`. */
  readonly lane: number;
  /** True if the lane keeps its connection between transactions, with the state of C extensions. */
  readonly keepsConnection: boolean;
  /** Tells the database from a deleted one of the same name. */
  readonly database: number;
  readonly name: string;
  readonly version: SharedVersion;
  /** The updates to shared page memory that the thread must apply before it reads `version`. */
  readonly changes: PageChanges;
  /**
   * One word of shared memory, which the main thread sets to 1 to interrupt a job. Only a thread's
   * first job has it, because sharing memory takes longer than a small job.
   */
  stop?: Int32Array;
}

/** A message from the main thread to an SQL thread, which runs one job at a time. */
export type ToSqlThread =
  | Assignment
  | { readonly type: 'closeIdle'; readonly name: string | undefined }
  /** Tells the thread that the client has read one batch of rows, or that the job has to stop. */
  | { readonly type: 'more'; readonly id: number }
  /** Rolls back a lane's transaction, or closes the lane. The thread does not reply. */
  | { readonly type: 'rollBack' | 'close'; readonly lane: number };

/**
 * A message from an SQL thread to the main thread. Each job ends with exactly one `done` or
 * `failed`.
 */
export type FromSqlThread = ({ readonly type: 'rows'; readonly id: number } & Rows) | Done | Failed;

/** Any message from a thread. `replayed` only restarts the statement timeout. */
export type ThreadMessage = FromSqlThread | { readonly type: 'replayed'; readonly id: number };

/** Complete protocol messages for the client. */
export interface Rows {
  readonly bytes: Uint8Array;
  readonly rowCount: number;
}

/** The step of a batch that has run most recently, and has yet to be answered. */
export interface LastStep {
  readonly isSilent: boolean;
  readonly rowsAffected: bigint;
}

/** The end of a job. Flags are left out if they are false, because every field costs time to send. */
export interface Ended {
  readonly id: number;
  /** Undefined if the thread did not reply. */
  executions?: Executions;
  /** The job's effects on its session. Undefined if it failed before its first statement. */
  session?: SessionState;
  /** Set if a transaction is still open, to the furthest that it has got. */
  transaction?: 'begun' | 'read' | 'written';
  /** True if a read outside a transaction is known not to have opened the database. */
  isWithoutTables?: boolean;
  /**
   * Set if a replay returned different results from those the client saw. The value is the table
   * used by the statement that differed, or '' if there is none.
   */
  differsIn?: string;
  /**
   * True if the thread must be retired: it has become slow, SQLite has failed, or SQLite is holding
   * a lot of memory, which it never releases.
   */
  spent?: boolean;
  /** True if the thread is not even fit to keep the connections of its other lanes. */
  broken?: boolean;
}

export interface Done extends Ended {
  readonly type: 'done';
  /** The last rows, which end the request for the client. */
  rows?: Rows;
  /** The pages that the statement wrote. Undefined if nothing was committed. */
  written?: WrittenPages;
  /** The pages that the statement touched. Set only if the job had `notesPages`. */
  touched?: TouchedWords;
  /** How much of the job has run. Left out for a read. */
  taken?: Taken;
  /** Set if the job had `steps`. */
  lastStep?: LastStep;
  /** The description of the statement. Set only for `inspect` jobs. */
  details?: StatementDetails;
  /** Set if the statement failed but may have committed partial changes, as with ON CONFLICT FAIL. */
  failure?: Reason;
  /** The `ReplaySeed.calls` of the job's seed. */
  calls?: RecordedCall[];
}

export interface Failed extends Ended, Reason {
  readonly type: 'failed';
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
  return { type: 'failed', id, code, wire, message, culprit, position: undefined, taken: 0 };
}

/**
 * Buffers of at least this size are transferred to the other thread, because after a copy the
 * original would stay in memory until its thread collects garbage. Smaller ones are faster to copy.
 */
export const transferBytes = 128 * 1024;

/** Returns the buffers to transfer with a message. Its sender must not use them again. */
export function transferListOf(message: ToSqlThread | ThreadMessage): ArrayBuffer[] {
  if (message.type === 'run') return ifLarge(message.job.sql).concat(ifLarge(message.job.values));
  if (message.type === 'done') return ifLarge(message.rows?.bytes);
  return message.type === 'rows' ? ifLarge(message.bytes) : [];
}

function ifLarge(bytes: Uint8Array | undefined): ArrayBuffer[] {
  return bytes && bytes.length >= transferBytes ? [bytes.buffer as ArrayBuffer] : [];
}
