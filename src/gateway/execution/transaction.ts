import { assertSession } from '../../base/assert.ts';
import { abortCode, conflictCode } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import { type FailedTransaction, transitionAfterFailure } from '../../base/failed-transaction.ts';
import { commits, type Savepoints, savepointsAfter } from '../../base/savepoints.ts';
import type { TransactionControl } from '../../base/sql-kinds.ts';
import type { BatchReader } from '../../protocol/batch.ts';
import type { Connection, Statement } from '../../sql/engine.ts';
import { isDeterministic, isSqliteRollback } from '../../sql/sqlite-failures.ts';
import type { BoundText, Done, LastStep, Taken } from '../../sql/thread/messages.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot, type WriteAccess } from '../writes/write-access.ts';
import type { StatementResult } from './attempt.ts';
import type { ReservedIds } from './concurrent/reserved-ids.ts';
import { ReplayBuffer, type ReplayMemory } from './replay-buffer.ts';

/*
 * The state machine of a session's explicit transaction.
 *
 *            BEGIN, SAVEPOINT              a long statement
 *    none ------------------------> local ------------------> onThread
 *      |                              ^                          ^
 *      |   BEGIN CONCURRENT           | takes the write lock     | a long read
 *      +----------------------> concurrent ----------------------+
 *
 * Each of the three open states can end in three ways:
 *
 *   none          by COMMIT, by ROLLBACK, or by one of SQLite's own rollbacks
 *   aborted       the server has rolled back; statements fail until the client ends the transaction
 *   commitFailed  the transaction has ended with a failed COMMIT, and a retry gets the same error
 *
 * The executor reports the outcome of each statement, and the next state is derived from that
 * outcome and from SQLite's own state. A transaction that disappears for any reason is therefore
 * aborted by default, and code that loses one does not have to remember to stop the client's next
 * statement from autocommitting.
 */

export type TransactionState =
  | { readonly kind: 'none' }
  /** An ordinary transaction on the session's own SQL connection. */
  | ({ readonly kind: 'local'; readonly validation: Validation } & Ordinary)
  /**
   * A concurrent transaction on the session's own SQL connection. It writes without holding the
   * write lock.
   */
  | { readonly kind: 'concurrent'; readonly validation: Validation }
  /** An ordinary transaction on an SQL thread, where it stays until it ends. */
  | ({ readonly kind: 'onThread'; readonly thread: TransactionThread } & Ordinary)
  | FailedTransaction<DqliteError>;

interface Ordinary {
  readonly savepoints: Savepoints;
  /**
   * True if the transaction began as a concurrent one and became ordinary by taking the write lock.
   * Such a transaction stays valid only as long as it holds that lock.
   */
  readonly keepsLock: boolean;
}

/**
 * How a transaction is validated when it takes the write lock, if others have written since its
 * snapshot. An ordinary transaction can be validated only as long as it has done nothing but read.
 * - `replay`: its statements run again, and must return the same results.
 * - `replayOnThread`: the same, but on an SQL thread, because one statement is too long for the
 *   main thread.
 * - `none`: it cannot be replayed. A concurrent transaction still compares the pages that it used.
 */
export type Validation = 'replay' | 'replayOnThread' | 'none';

/** The SQL thread that a transaction has moved to. */
export interface TransactionThread {
  /** True if the thread still holds the transaction and is ready for the next statement. */
  readonly isOpen: boolean;
  /** True if the transaction has taken its snapshot. */
  readonly hasSnapshot: boolean;
  /** True if the transaction has written to the database. */
  readonly isWriting: boolean;
  /** Runs the first statement of `text`, and streams or returns its rows. */
  query(text: BoundText): Steps<StatementResult>;
  /**
   * Runs one or more statements from the start of `text`, and returns how much input they consumed.
   */
  execute(text: BoundText): Steps<Taken>;
  /**
   * Runs one or more steps of a batch, and sends their responses up to the rows of the last one.
   * Returns undefined if the next step has to run alone.
   * @param maxBytes see `JobSteps`
   */
  runSteps(steps: BatchReader, maxBytes: number): Steps<LastStep> | undefined;
  /** Describes the first statement of `text`. */
  inspect(text: BoundText): Steps<Done>;
  /** Rolls back the transaction if it is still open, and returns the thread to its pool. */
  release(): void;
}

/**
 * The transaction control that a statement performs (such as BEGIN or COMMIT), or undefined for an
 * ordinary statement.
 */
export type Control = TransactionControl | undefined;

const none: TransactionState = { kind: 'none' };
const begun: Savepoints = [undefined];

/** Owns the state of a session's transaction, and the resources that go with it. */
export class Transaction {
  /** The statements to replay if the transaction moves to a thread or has to be validated. */
  readonly replay: ReplayBuffer;
  readonly #connection: Connection;
  readonly #writeAccess: WriteAccess;
  readonly #ids: ReservedIds;
  readonly #isUsable: () => boolean;
  readonly #servesGo: boolean;
  #state = none;
  #beganInRequest = false;
  #movesEarly = false;
  #rollback: Statement | undefined;

  /**
   * @param servesGo see `OpenDatabase.servesGo`
   * @param isUsable returns false once the session is about to drop the connection, or has dropped
   * it
   */
  constructor(
    connection: Connection,
    writeAccess: WriteAccess,
    ids: ReservedIds,
    replayMemory: ReplayMemory,
    servesGo: boolean,
    isUsable: () => boolean,
  ) {
    this.replay = new ReplayBuffer(replayMemory);
    this.#servesGo = servesGo;
    this.#connection = connection;
    this.#writeAccess = writeAccess;
    this.#ids = ids;
    this.#isUsable = isUsable;
  }

  get state(): TransactionState {
    return this.#state;
  }

  get validation(): Validation {
    const state = this.#state;
    return state.kind === 'local' || state.kind === 'concurrent' ? state.validation : 'none';
  }

  /** True if even the reads before the first write have to be recorded, for validation. */
  get recordsChecks(): boolean {
    return this.#state.kind === 'concurrent' || this.validation !== 'none';
  }

  /** True if a transaction is open and can still commit. */
  get isOpen(): boolean {
    const { kind } = this.#state;
    return kind === 'local' || kind === 'concurrent' || kind === 'onThread';
  }

  /**
   * True if the client has yet to end a transaction, whether it is still open or was aborted by the
   * server.
   */
  get needsEnd(): boolean {
    return this.isOpen || this.#state.kind === 'aborted';
  }

  /** True if the open transaction has taken the snapshot that all its statements read. */
  get hasSnapshot(): boolean {
    const state = this.#state;
    if (state.kind === 'onThread') return state.thread.hasSnapshot;
    return this.isOpen && this.#connection.version !== undefined;
  }

  /**
   * True if the previous transaction failed because it could not be replayed when it moved to an
   * SQL thread. To keep the client's retry from failing in the same way, the current transaction
   * then moves to an SQL thread before its first write, while there is still nothing to replay.
   */
  get movesEarly(): boolean {
    return this.#movesEarly;
  }

  /** Returns the SQL thread that holds the transaction, or undefined if it is not on one. */
  thread(): TransactionThread | undefined {
    if (this.#state.kind === 'onThread') this.#noticeLoss();
    return this.#state.kind === 'onThread' ? this.#state.thread : undefined;
  }

  /**
   * Must be called before a statement is compiled. In an aborted transaction, compilation itself
   * must fail, because pragmas take effect at compile time, and because an error about a missing
   * table would hide the real cause.
   * @throws DqliteError the reason for the abort
   */
  admitCompile(control: Control): void {
    const state = this.#state;
    if (state.kind === 'aborted' && control === undefined) throw state.error;
  }

  /**
   * Must be called before a statement runs. Returns false if the statement should succeed without
   * running, because it asks to roll back work that the server has already rolled back.
   * @throws DqliteError the reason why the transaction was aborted, or why its COMMIT failed
   */
  admit(control: Control): boolean {
    this.#noticeLoss();
    const state = this.#state;
    if (state.kind !== 'aborted' && state.kind !== 'commitFailed') return true;
    const { next = none, verdict } = transitionAfterFailure(state, control);
    this.#state = next;
    if (verdict === 'reject') throw state.error;
    return verdict === 'run';
  }

  /** Call this after a statement has succeeded. */
  succeeded(control: Control): void {
    if (!this.#isUsable()) return;
    const state = this.#state;
    const action = control?.action;
    if (!this.isOpen) {
      if (action === 'begin' || action === 'savepoint') {
        const savepoints = savepointsAfter([], control);
        const validation = this.#connection.readOnlyFor === undefined ? 'replay' : 'none';
        this.#state = { kind: 'local', savepoints, keepsLock: false, validation };
        this.#beganInRequest = true;
      }
    } else if (!this.#survives()) {
      // From the client's point of view an interrupted query has not failed, but the interrupt may
      // still have rolled back the transaction.
      if (action === 'commit' || action === 'rollback' || action === 'release') this.#end(none);
      else this.abort(DqliteError.of('notRepeated', 'a query did not stop in time'));
    } else if (control !== undefined && 'savepoints' in state) {
      this.#state = { ...state, savepoints: savepointsAfter(state.savepoints, control) };
    }
    this.#settle();
  }

  /** Call this after a statement has failed, with the error that the client will receive. */
  failed(control: Control, error: DqliteError): void {
    if (!this.#isUsable()) return;
    if (this.isOpen && !this.#survives()) {
      const isOver =
        control === undefined ? isSqliteRollback(error) : control.action === 'rollback';
      if (isOver) this.#end(none);
      else this.abort(error);
    }
    // Some drivers do not send ROLLBACK after a failed COMMIT, so a failed COMMIT has to end the
    // transaction.
    if (this.needsEnd && commits(savepointsOf(this.#state), control)) {
      if (this.isOpen && isMistake(error)) this.#abandon(error);
      else this.#end({ kind: 'commitFailed', error });
    }
    this.#settle();
  }

  startRequest(): void {
    this.#beganInRequest = false;
  }

  /** Call this after a request of several statements has failed. */
  scriptFailed(error: DqliteError): void {
    if (this.#beganInRequest && this.#isUsable()) this.#abandon(error);
  }

  /** Makes the next BEGIN start a concurrent transaction. */
  beginConcurrent(): void {
    assertSession(!this.isOpen, 'no transaction is open');
    this.#connection.beginConcurrent();
    this.#state = { kind: 'concurrent', validation: 'replay' };
    this.#beganInRequest = true;
  }

  /**
   * Restricts how the transaction can be validated. Called when the transaction does
   * something that cannot be replayed on the main thread, or cannot be replayed at all.
   */
  limitValidation(validation: Exclude<Validation, 'replay'>): void {
    const state = this.#state;
    if (!('validation' in state) || state.validation === 'none') return;
    this.#state = { ...state, validation };
    if (state.kind === 'local' && validation === 'none') this.replay.dropChecks();
  }

  /** Rolls back SQLite's transaction, which the caller must begin again by replaying it. */
  rewind(): void {
    assertSession(this.#state.kind === 'local', 'an ordinary transaction is here');
    this.#rollBackHere();
  }

  /**
   * Converts the concurrent transaction, which now holds the write lock, to an ordinary transaction
   * on the newest version.
   * @param keepsWork true if its pages are still valid in that version. Otherwise the caller
   * replays its statements
   */
  serialize(keepsWork: boolean): void {
    assertSession(this.#state.kind === 'concurrent', 'a concurrent transaction is open');
    if (keepsWork) this.#connection.continueOnHead();
    else this.#rollBackHere();
    this.#state = { kind: 'local', savepoints: begun, keepsLock: true, validation: 'none' };
  }

  /**
   * Hands the transaction over to an SQL thread. The caller is responsible for replaying the
   * transaction's statements on that thread.
   */
  moveTo(thread: TransactionThread): void {
    const state = this.#state;
    assertSession(state.kind === 'local' || state.kind === 'concurrent', 'the transaction is here');
    if (state.kind === 'local') this.limitValidation('none');
    this.#rollBackHere();
    this.#movesEarly = false;
    this.#state =
      state.kind === 'local'
        ? { kind: 'onThread', thread, savepoints: state.savepoints, keepsLock: state.keepsLock }
        : { kind: 'onThread', thread, savepoints: begun, keepsLock: false };
  }

  /**
   * Records that a replay on an SQL thread produced different results from those the client saw, so
   * that the next transaction moves to a thread before its first write. See `movesEarly`.
   */
  replayDiffered(): void {
    this.#movesEarly = true;
  }

  /**
   * Rolls back the open transaction. Subsequent statements fail until the client ends the
   * transaction or begins a new one.
   */
  abort(cause: DqliteError): void {
    if (!this.needsEnd) return;
    const savepoints = savepointsOf(this.#state);
    const error = errorAfter(cause);
    // If the transaction was aborted by a conflict, do not make the client's retry move to an SQL
    // thread before its first write. That would not prevent another conflict, and would only force
    // the retry to take the write lock.
    if (error.code === 'sqlite') this.#movesEarly = false;
    this.#end({ kind: 'aborted', savepoints, error });
  }

  /**
   * Called after the session has closed its SQL connection or lost the engine. Does not call into
   * SQLite.
   */
  close(): void {
    this.#end(none);
    this.#writeAccess.release();
  }

  /**
   * Aborts a transaction that go-dqlite does not know to be open. Its pool would hand the connection
   * to unrelated writes, which would never commit. Merely ending the transaction would let a
   * statement that was meant to repair it commit alone.
   */
  #abandon(cause: DqliteError): void {
    if (!this.#servesGo || !this.needsEnd) return;
    const error = DqliteError.of('transactionAbandoned', cause.message);
    this.#end({ kind: 'aborted', savepoints: savepointsOf(this.#state), error });
  }

  /** Releases a transaction's thread, snapshot, replay buffer, reserved ids and lock. */
  #end(next: TransactionState): void {
    const state = this.#state;
    this.#state = next;
    if (state.kind === 'onThread') state.thread.release();
    if (this.#isUsable()) this.#rollBackHere();
    this.replay.clear();
    this.#ids.release();
    // Release the server's write lock last, because the next queued writer runs immediately. If the
    // connection was unusable and could not roll back, SQLite still holds its internal lock, so
    // keep the write lock too until `close` releases it.
    if (!this.#connection.writing) this.#writeAccess.release();
  }

  #rollBackHere(): void {
    const connection = this.#connection;
    if (!connection.autocommit) {
      this.#rollback ??= connection.prepare(Buffer.from('ROLLBACK')).statement;
      try {
        this.#rollback?.step();
      } finally {
        this.#rollback?.reset();
      }
    }
    connection.endConcurrent();
  }

  /**
   * Aborts the transaction if it was lost between statements. That can happen if its SQL thread
   * died, or if one of the server's internal statements ran out of memory, which makes SQLite roll
   * back.
   */
  #noticeLoss(): void {
    if (this.isOpen && !this.#survives()) this.abort(DqliteError.of('transactionAborted'));
  }

  /**
   * Returns whether SQLite still has the transaction open, on the main thread or on an SQL thread.
   */
  #survives(): boolean {
    const state = this.#state;
    return state.kind === 'onThread' ? state.thread.isOpen : !this.#connection.autocommit;
  }

  /**
   * Checks that our transaction state matches SQLite's, and releases the write lock unless it is
   * still needed. Runs between statements.
   */
  #settle(): void {
    if (!this.#isUsable()) return;
    const state = this.#state;
    const connection = this.#connection;
    const { kind } = state;
    connection.checkTransaction(kind === 'local' || kind === 'concurrent' ? kind : 'none');
    if (!this.isOpen) this.#ids.release();
    const needsLock =
      (kind === 'local' && (state.keepsLock || connection.writing)) ||
      (kind === 'onThread' && (state.keepsLock || state.thread.isWriting));
    if (kind === 'local' && (needsLock || this.replay.hasWritten)) this.limitValidation('none');
    if (!needsLock) this.#writeAccess.release();
    // An SQL thread does not know who has the lock, so it lets a statement that looked read-only write.
    else if (this.#writeAccess.isLockedOut) this.abort(lockedSnapshot());
    else this.#writeAccess.keep();
  }
}

function savepointsOf(state: TransactionState): Savepoints {
  return 'savepoints' in state ? state.savepoints : begun;
}

/**
 * Returns true for errors after which, as in SQLite, the transaction stays open and the client can
 * try to commit again: a malformed COMMIT, or a deferred foreign key violation.
 */
function isMistake(error: DqliteError): boolean {
  return (
    isDeterministic(error) || error.code === 'statementTail' || error.code === 'wrongParameters'
  );
}

/** Returns the error that later statements in an aborted transaction fail with. */
function errorAfter(cause: DqliteError): DqliteError {
  const { code, message, wire } = cause;
  if (wire === abortCode || code === 'transactionAborted' || code === 'mayOnlyRead') return cause;
  // A plain "busy" error would lead the client to retry the statement, but it has to retry the
  // whole transaction.
  if (code === 'busy' || wire === conflictCode) return lockedSnapshot();
  return DqliteError.of('transactionAborted', message);
}
