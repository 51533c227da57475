import type { ErrorName } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Wait, Waiter } from '../waiter.ts';
import type { Text } from './known-texts.ts';
import type { FromSqlThread, Job } from './messages.ts';

/** A job, and what the pool needs to know to schedule it. */
export interface LongStatement {
  readonly job: Job;
  /**
   * The client that the statement belongs to. The pool uses this to keep any one client from
   * occupying all threads.
   */
  readonly client: string;
  /** Identifies the session. See `SqlThreads.endSession`. */
  readonly session: object;
  /** True if a transaction moves because it has reached foreign code, and not for its length. */
  readonly isForeign: boolean;
  /** True if the session holds the write lock. */
  readonly holdsLock: boolean;
  readonly database: Database;
  /**
   * The database version that the statement reads. `head` is whichever is the newest when a thread
   * picks the statement up.
   */
  readonly version: Version | 'head';
}

/**
 * The foreign code that the threads have. Statements that reach it move however short they are. Users'
 * C extensions are `stateful`, so a thread keeps a connection for each session that it serves.
 */
export type ForeignCodeKind = 'none' | 'stateless' | 'stateful';

/** Runs long statements off the main thread. */
export interface SqlThreads {
  run(statement: LongStatement): ThreadStatement;
  /**
   * Returns true if the same SQL, not counting its compilation, ran so long last time that it should go straight to an SQL thread.
   * @param minMs the duration that counts as long, if there are other signs that the statement is
   */
  wasLong(statement: Text, minMs?: number): boolean;
  readonly foreignCode: ForeignCodeKind;
  /** Reports that a session's request has ended, so that long statements make room for short ones. */
  endRequest(session: object): void;
  /** Closes the connection that a thread keeps for a session, if there is one. */
  endSession(session: object): void;
  /** Closes the threads' idle connections to one database, or to all. */
  closeIdle(name?: string): void;
}

/** A handle on a statement, or on a whole explicit transaction, that runs on an SQL thread. */
export interface ThreadStatement {
  /** True until the current statement's final message has arrived. */
  readonly running: boolean;
  /**
   * True until `take` has returned the current statement's final message. No other statement may
   * start before then.
   */
  readonly unfinished: boolean;
  /**
   * When a thread started the current statement. Undefined while the statement is waiting for a
   * thread.
   */
  readonly beganAt: Instant | undefined;
  /** How long its statements have stood still so that others could use the CPUs. */
  readonly pausedMs: number;
  /** The version that the current statement reads. */
  readonly version: Version;
  /**
   * True if a thread is starting up, possibly for this statement. Only meaningful while the
   * statement is waiting.
   */
  readonly threadStarts: boolean;
  /** True if the last statement left a transaction open on the thread. */
  readonly open: boolean;
  /** Returns the next message from the thread, or undefined if none has arrived. */
  take(): FromSqlThread | undefined;
  /**
   * Resumes the waiter when the next message arrives, or a replay has advanced. Only call this after
   * `take` has returned undefined.
   */
  wait(waiter: Waiter): Wait;
  /** Acknowledges that the client has read one batch of rows. */
  more(): void;
  /**
   * Interrupts the statement if it is still running, making it fail with `interrupted` within a
   * tenth of a second. If it has no thread yet, the failure is already queued when this returns.
   * @param reason the error to report to the client instead of `interrupted`
   */
  interrupt(reason?: ErrorName): void;
  /** The reason passed to `interrupt` for the current statement, if any. */
  readonly stoppedBy: ErrorName | undefined;
  /** Runs another statement in the explicit transaction that the previous one left open. */
  next(statement: LongStatement): void;
  /** Rolls back the explicit transaction, if one is open. */
  rollBack(): void;
}
