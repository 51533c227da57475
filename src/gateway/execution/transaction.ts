import { assertSession } from '../../base/assert.ts';
import { abortCode, conflictCode } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import {
  commits,
  repeatsFailedCommit,
  type Savepoints,
  savepointsAfter,
} from '../../base/savepoints.ts';
import type { TransactionControl } from '../../base/sql-kinds.ts';
import type { Connection, Statement } from '../../sql/engine.ts';
import { isDeterministic, isSqliteRollback } from '../../sql/sqlite-failures.ts';
import type { BoundText, Done, Taken } from '../../sql/thread/messages.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot, type WriteAccess } from '../writes/write-access.ts';
import type { Answer } from './attempt.ts';
import { ReplayBuffer } from './replay-buffer.ts';

/*
 * The explicit transaction of one session, and every transition of its state.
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
 * The executor reports how each statement ended. The state follows from that report and from
 * what SQLite says, so a transaction that disappears on any path is aborted by default: no code
 * that loses one has to remember that the client's next statement must not autocommit.
 */

export type TransactionState =
  | { readonly kind: 'none' }
  /** An ordinary transaction on the session's own SQL connection. */
  | ({ readonly kind: 'local' } & Ordinary)
  /** A transaction on the session's own SQL connection that writes without the lock. */
  | { readonly kind: 'concurrent'; readonly validation: Validation }
  /** An ordinary transaction on an SQL thread, where it stays until it ends. */
  | ({ readonly kind: 'onThread'; readonly thread: TransactionThread } & Ordinary)
  | { readonly kind: 'aborted'; readonly savepoints: Savepoints; readonly error: DqliteError }
  | { readonly kind: 'commitFailed'; readonly error: DqliteError };

interface Ordinary {
  readonly savepoints: Savepoints;
  /** The transaction began as a concurrent one, and stays valid only while it holds the lock. */
  readonly keepsLock: boolean;
}

/**
 * How a concurrent transaction is validated when a page that it has touched has changed.
 * - `replay`: its statements run again, and must give the same answers.
 * - `replayOnThread`: the same, but one of them is too long for the main thread.
 * - `none`: the client has seen something that cannot be replayed, so the change is a conflict.
 */
export type Validation = 'replay' | 'replayOnThread' | 'none';

/** The SQL thread that a transaction has moved to. */
export interface TransactionThread {
  /** The thread still has the transaction, and is ready for its next statement. */
  readonly isOpen: boolean;
  /** The transaction has chosen the version that it reads. */
  readonly hasSnapshot: boolean;
  /** The transaction has written to the database. */
  readonly isWriting: boolean;
  /** Runs the first statement of a text, and sends or returns its rows. */
  query(text: BoundText): Steps<Answer>;
  /** Runs one or more statements from the start of a text. Returns how far they have come. */
  execute(text: BoundText): Steps<Taken>;
  /** Describes the first statement of a text. */
  inspect(text: BoundText): Steps<Done>;
  /** Rolls back whatever is open, and returns the thread to its pool. */
  release(): void;
}

/** What a statement does to transactions. Undefined for an ordinary statement. */
export type Control = TransactionControl | undefined;

const none: TransactionState = { kind: 'none' };
const begun: Savepoints = [undefined];

/** Owns the state of a session's transaction, and the resources that go with it. */
export class Transaction {
  /** The statements that run again if the transaction moves to a thread or is validated. */
  readonly replay = new ReplayBuffer();
  readonly #connection: Connection;
  readonly #writeAccess: WriteAccess;
  readonly #isUsable: () => boolean;
  #state = none;
  #movesEarly = false;
  #rollback: Statement | undefined;

  /** @param isUsable false once the session is about to drop the connection, or has dropped it */
  constructor(connection: Connection, writeAccess: WriteAccess, isUsable: () => boolean) {
    this.#connection = connection;
    this.#writeAccess = writeAccess;
    this.#isUsable = isUsable;
  }

  get state(): TransactionState {
    return this.#state;
  }

  /** A transaction is open and can still commit. */
  get isOpen(): boolean {
    const { kind } = this.#state;
    return kind === 'local' || kind === 'concurrent' || kind === 'onThread';
  }

  /** The client has a transaction to end: one that is open, or one that the server has aborted. */
  get needsEnd(): boolean {
    return this.isOpen || this.#state.kind === 'aborted';
  }

  /** The open transaction has chosen the version that all its statements read. */
  get hasSnapshot(): boolean {
    const state = this.#state;
    if (state.kind === 'onThread') return state.thread.hasSnapshot;
    return this.isOpen && this.#connection.version !== undefined;
  }

  /**
   * The previous transaction could not be replayed. To let its retry succeed, this one moves to a
   * thread before its first write, when there is nothing to replay yet.
   */
  get movesEarly(): boolean {
    return this.#movesEarly;
  }

  /** The thread that runs the next statement. Returns undefined if the transaction is not on one. */
  thread(): TransactionThread | undefined {
    if (this.#state.kind === 'onThread') this.#noticeLoss();
    return this.#state.kind === 'onThread' ? this.#state.thread : undefined;
  }

  /**
   * Call this before a statement is compiled. In an aborted transaction even compiling must
   * fail: pragmas take effect then, and an error about a missing table would hide the cause.
   * @throws DqliteError the reason for the abort
   */
  admitCompile(control: Control): void {
    const state = this.#state;
    if (state.kind === 'aborted' && control === undefined) throw state.error;
  }

  /**
   * Call this before a statement runs. Returns false if the statement has succeeded already: it
   * rolls back work that is gone.
   * @throws DqliteError the reason why the transaction was aborted, or why its COMMIT failed
   */
  admit(control: Control): boolean {
    this.#noticeLoss();
    const state = this.#state;
    if (state.kind !== 'aborted' && state.kind !== 'commitFailed') return true;
    if (control?.action === 'rollback') {
      this.#state = none;
      return false;
    }
    if (state.kind === 'commitFailed') {
      if (repeatsFailedCommit(control)) throw state.error;
      this.#state = none;
      return true;
    }
    // The state stays aborted until the BEGIN has succeeded: a BEGIN IMMEDIATE can be busy.
    if (control?.action === 'begin') return true;
    // A client that began with SAVEPOINT cleans up with ROLLBACK TO and RELEASE, in one text.
    if (control?.action === 'rollback-to' && state.savepoints.lastIndexOf(control.name) === 0) {
      this.#state = { ...state, savepoints: [control.name] };
      return false;
    }
    throw state.error;
  }

  /** Call this after a statement has succeeded. */
  succeeded(control: Control): void {
    if (!this.#isUsable()) return;
    const state = this.#state;
    const action = control?.action;
    if (!this.isOpen) {
      if (action === 'begin' || action === 'savepoint') {
        this.#state = { kind: 'local', savepoints: savepointsAfter([], control), keepsLock: false };
      }
    } else if (!this.#survives()) {
      // An interrupted query is no failure for its client, but it can cost the transaction.
      if (action === 'commit' || action === 'rollback' || action === 'release') this.#end(none);
      else this.abort(DqliteError.of('notRepeated', 'a query did not stop in time'));
    } else if (control !== undefined && 'savepoints' in state) {
      this.#state = { ...state, savepoints: savepointsAfter(state.savepoints, control) };
    }
    this.#settle();
  }

  /** Call this after a statement has failed, with the error that the client will get. */
  failed(control: Control, error: DqliteError): void {
    if (!this.#isUsable()) return;
    if (this.isOpen && !this.#survives()) {
      const isOver =
        control === undefined ? isSqliteRollback(error) : control.action === 'rollback';
      if (isOver) this.#end(none);
      else this.abort(error);
    }
    // Some drivers send no ROLLBACK after a failed COMMIT, so the COMMIT ends the transaction.
    const mayContinue = this.isOpen && isMistake(error);
    if (!mayContinue && this.needsEnd && commits(savepointsOf(this.#state), control)) {
      this.#end({ kind: 'commitFailed', error });
    }
    this.#settle();
  }

  /** The BEGIN that runs next starts a concurrent transaction. */
  beginConcurrent(): void {
    assertSession(!this.isOpen, 'no transaction is open');
    this.#connection.beginConcurrent();
    this.#state = { kind: 'concurrent', validation: 'replay' };
  }

  /** The concurrent transaction has done something that rules out a cheaper validation. */
  limitValidation(validation: Exclude<Validation, 'replay'>): void {
    const state = this.#state;
    if (state.kind !== 'concurrent' || state.validation === 'none') return;
    this.#state = { kind: 'concurrent', validation };
  }

  /**
   * The concurrent transaction has taken the write lock, and becomes an ordinary one on the head.
   * @param keepsWork its pages are valid on the head. Otherwise the caller replays its statements
   */
  serialize(keepsWork: boolean): void {
    assertSession(this.#state.kind === 'concurrent', 'a concurrent transaction is open');
    if (keepsWork) this.#connection.continueOnHead();
    else this.#rollBackHere();
    this.#state = { kind: 'local', savepoints: begun, keepsLock: true };
  }

  /** The transaction leaves the main thread. The caller has the thread replay its statements. */
  moveTo(thread: TransactionThread): void {
    const state = this.#state;
    assertSession(state.kind === 'local' || state.kind === 'concurrent', 'the transaction is here');
    this.#rollBackHere();
    this.#movesEarly = false;
    this.#state =
      state.kind === 'local'
        ? { ...state, kind: 'onThread', thread }
        : { kind: 'onThread', thread, savepoints: begun, keepsLock: false };
  }

  /** A replay on an SQL thread has given other results than the client saw. See `movesEarly`. */
  replayDiffered(): void {
    this.#movesEarly = true;
  }

  /** Rolls back the open transaction. Statements fail until the client ends it or begins another. */
  abort(cause: DqliteError): void {
    if (!this.needsEnd) return;
    const savepoints = savepointsOf(this.#state);
    const error = errorAfter(cause);
    // After a conflict, moving early would only make the retry take the lock.
    if (error.code === 'sqlite') this.#movesEarly = false;
    this.#end({ kind: 'aborted', savepoints, error });
  }

  /** The session has closed its SQL connection, or has lost the engine. Makes no call into SQLite. */
  close(): void {
    this.#end(none);
    this.#writeAccess.release();
  }

  /** Releases everything that a transaction holds: thread, snapshot, replay record and lock. */
  #end(next: TransactionState): void {
    const state = this.#state;
    this.#state = next;
    if (state.kind === 'onThread') state.thread.release();
    if (this.#isUsable()) this.#rollBackHere();
    this.replay.clear();
    // This comes last, because the next writer in the queue runs at once. SQLite still has its own
    // lock if the connection could not be used, and then `close` follows.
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

  /** Between statements a thread can die, and the server's own SQL can run out of memory, which makes SQLite roll back. */
  #noticeLoss(): void {
    if (this.isOpen && !this.#survives()) this.abort(DqliteError.of('transactionAborted'));
  }

  /** Whether SQLite, on whichever thread, still has the transaction that the state calls open. */
  #survives(): boolean {
    const state = this.#state;
    return state.kind === 'onThread' ? state.thread.isOpen : !this.#connection.autocommit;
  }

  /** Between statements: checks the state against SQLite's, and holds the lock only if it is needed. */
  #settle(): void {
    if (!this.#isUsable()) return;
    const state = this.#state;
    const connection = this.#connection;
    const { kind } = state;
    connection.checkTransaction(kind === 'local' || kind === 'concurrent' ? kind : 'none');
    const needsLock =
      (kind === 'local' && (state.keepsLock || connection.writing)) ||
      (kind === 'onThread' && (state.keepsLock || state.thread.isWriting));
    if (needsLock) this.#writeAccess.keep();
    else this.#writeAccess.release();
  }
}

function savepointsOf(state: TransactionState): Savepoints {
  return 'savepoints' in state ? state.savepoints : begun;
}

/** As in SQLite, a client can correct these and commit again: a malformed COMMIT, or a deferred foreign key. */
function isMistake(error: DqliteError): boolean {
  return (
    isDeterministic(error) || error.code === 'statementTail' || error.code === 'wrongParameters'
  );
}

/** The error for the statements that follow in an aborted transaction. */
function errorAfter(cause: DqliteError): DqliteError {
  const { code, message, wire } = cause;
  if (wire === abortCode || code === 'transactionAborted' || code === 'mayOnlyRead') return cause;
  // A plain "busy" would invite a retry of the statement, but only one of the transaction can help.
  if (code === 'busy' || wire === conflictCode) return lockedSnapshot();
  return DqliteError.of('transactionAborted', message);
}
