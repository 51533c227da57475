import { abortCode, conflictCode } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import { transitionAfterFailure } from '../../base/failed-transaction.ts';
import { commits } from '../../base/savepoints.ts';
import type { TransactionControl } from '../../base/sql-kinds.ts';
import type { Connection, Statement } from '../../sql/engine.ts';
import { isDeterministic, isSqliteRollback } from '../../sql/sqlite-failures.ts';
import type { BoundText, StatementSource } from '../../sql/statement-source.ts';
import type { Done, JobMode, LastStep } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot, type WriteAccess } from '../writes/write-access.ts';
import type { StatementResult, Stopped } from './attempt.ts';
import type { ReservedIds } from './concurrent/reserved-ids.ts';
import { ReplayBuffer, type ReplayMemory } from './replay-buffer.ts';
import {
  noTransaction,
  type OpenTransaction,
  type TransactionEvent,
  transition,
} from './transaction-state.ts';

/** A transaction's handle on its SQL thread. See `MovedTransaction`. */
export interface TransactionThread {
  readonly isOpen: boolean;
  readonly snapshot: Version | undefined;
  readonly writing: boolean;
  run(text: BoundText, mode: JobMode, stopped?: Stopped): Steps<StatementResult>;
  query(text: BoundText): Steps<StatementResult>;
  execute(source: StatementSource): Steps;
  runSteps(source: StatementSource, maxBytes: number): Steps<LastStep> | undefined;
  describe(sql: Uint8Array): Steps<Done>;
  release(): void;
}

/**
 * The transaction control that a statement performs (such as BEGIN or COMMIT), or undefined for an
 * ordinary statement.
 */
export type Control = TransactionControl | undefined;

const ended = { kind: 'ended' } as const;

/**
 * Owns the state of a session's transaction, and the resources that go with it.
 *
 * The executor reports the outcome of each statement, and the next state is derived from that
 * outcome and from SQLite's own state. A transaction that disappears for any reason is therefore
 * aborted by default, and code that loses one does not have to remember to stop the client's next
 * statement from autocommitting.
 */
export class Transaction {
  /** The statements to replay if the transaction moves to a thread or has to be validated. */
  readonly replay: ReplayBuffer;
  /** Only this class changes it. */
  state = noTransaction;
  /**
   * True if the previous transaction failed because it could not be replayed when it moved to an
   * SQL thread. To keep the client's retry from failing in the same way, the current transaction
   * then moves before its first write, while there is still nothing to replay.
   */
  movesEarly = false;
  readonly #connection: Connection;
  readonly #writeAccess: WriteAccess;
  readonly #ids: ReservedIds;
  readonly #isUsable: () => boolean;
  readonly #servesGo: boolean;
  #thread: TransactionThread | undefined;
  #beganInRequest = false;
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

  /** The state, if a transaction is open and can still commit. */
  get open(): OpenTransaction | undefined {
    return this.state.kind === 'open' ? this.state : undefined;
  }

  get isOpen(): boolean {
    return this.state.kind === 'open';
  }

  /**
   * True if the client has yet to end a transaction, whether it is still open or was aborted by the
   * server.
   */
  get needsEnd(): boolean {
    return 'savepoints' in this.state;
  }

  /** True if the open transaction has taken the snapshot that all its statements read. */
  get hasSnapshot(): boolean {
    if (this.state.kind !== 'open') return false;
    return (this.#thread?.snapshot ?? this.#connection.version) !== undefined;
  }

  /** Returns the transaction's handle on its SQL thread, or undefined if it is not on one. */
  thread(): TransactionThread | undefined {
    if (this.#thread !== undefined) this.#noticeLoss();
    return this.#thread;
  }

  /**
   * Must be called before a statement is compiled. In an aborted transaction, compilation itself
   * must fail, because pragmas take effect at compile time, and because an error about a missing
   * table would hide the real cause.
   * @throws DqliteError the reason for the abort
   */
  admitCompile(control: Control): void {
    const { state } = this;
    if (state.kind === 'aborted' && control === undefined) throw state.error;
  }

  /**
   * Must be called before a statement runs. Returns false if the statement should succeed without
   * running, because it asks to roll back work that the server has already rolled back.
   * @throws DqliteError the reason why the transaction was aborted, or why its COMMIT failed
   */
  admit(control: Control): boolean {
    this.#noticeLoss();
    const { state } = this;
    if (state.kind !== 'aborted' && state.kind !== 'commitFailed') return true;
    const { next = noTransaction, verdict } = transitionAfterFailure(state, control);
    this.state = next;
    if (verdict === 'reject') throw state.error;
    return verdict === 'run';
  }

  /** Call this after a statement has succeeded. */
  succeeded(control: Control): void {
    if (!this.#isUsable()) return;
    const action = control?.action;
    if (this.state.kind !== 'open') {
      if (action === 'begin') this.#begin({ kind: 'began', phase: 'reading' });
      else if (control?.action === 'savepoint')
        this.#begin({ kind: 'began', phase: 'reading', name: control.name });
    } else if (!this.#survives()) {
      // From the client's point of view an interrupted query has not failed, but the interrupt may
      // still have rolled back the transaction.
      if (action === 'commit' || action === 'rollback' || action === 'release') this.#end(ended);
      else this.abort(DqliteError.of('notRepeated', 'a query did not stop in time'));
    } else if (control !== undefined && 'name' in control)
      this.#apply({ kind: 'savepoint', control });
    if (this.#isUsable()) this.#settle();
  }

  /** Call this after a statement has failed, with the error that the client will receive. */
  failed(control: Control, error: DqliteError): void {
    if (!this.#isUsable()) return;
    if (this.isOpen && !this.#survives()) {
      const isOver =
        control === undefined ? isSqliteRollback(error) : control.action === 'rollback';
      if (isOver) this.#end(ended);
      else this.abort(error);
    }
    // Some drivers do not send ROLLBACK after a failed COMMIT, so a failed COMMIT has to end the
    // transaction.
    if ('savepoints' in this.state && commits(this.state.savepoints, control)) {
      if (this.isOpen && isMistake(error)) this.#abandon(error);
      else this.#end({ kind: 'commitFailed', error });
    }
    if (this.#isUsable()) this.#settle();
  }

  startRequest(): void {
    this.#beganInRequest = false;
  }

  /** Call this after a request of several statements has failed. */
  scriptFailed(error: DqliteError): void {
    if (this.#beganInRequest && this.#isUsable()) this.#abandon(error);
  }

  /** Makes the next BEGIN start an optimistic transaction. */
  beginConcurrent(): void {
    this.#begin({ kind: 'began', phase: 'optimistic' });
    this.#connection.beginConcurrent();
  }

  /** Records that a statement on the main thread may have written. */
  changed(changes: 'rows' | 'schema'): void {
    this.#apply({ kind: 'changed', changes });
  }

  /** Restricts how the transaction can be validated, if one is open. */
  limitValidation(validation: 'replayOnThread' | 'none'): void {
    if (this.isOpen) this.#apply({ kind: 'limited', validation });
  }

  /** See `ReplayBuffer.expect`. A transaction that has not written has nothing to replay. */
  expect(count: number, valueBytes: number): void {
    const { open } = this;
    if (open?.place === 'main' && open.changes !== 'none') this.replay.expect(count, valueBytes);
  }

  /** Rolls back SQLite's transaction, which the caller must begin again by replaying it. */
  rewind(): void {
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
   * Converts the optimistic transaction, which now holds the write lock, to an ordinary transaction
   * on the newest version.
   * @param keepsWork true if its pages are still valid in that version. Otherwise the caller
   * replays its statements
   */
  serialize(keepsWork: boolean): void {
    if (keepsWork) this.#connection.continueOnHead();
    else this.rewind();
    this.#apply({ kind: 'locked' });
  }

  /** Hands the transaction over to an SQL thread, on which the caller must replay it. */
  moveTo(thread: TransactionThread): void {
    // Only a transaction that has just been serialized is validated by that replay.
    if (this.open?.phase !== 'locked') this.replay.dropChecks();
    this.rewind();
    this.#apply({ kind: 'moved' });
    this.#thread = thread;
    this.movesEarly = false;
  }

  /**
   * Rolls back the open transaction. Subsequent statements fail until the client ends the
   * transaction or begins a new one.
   */
  abort(cause: DqliteError): void {
    if (!this.needsEnd) return;
    const error = errorAfter(cause);
    // If the transaction was aborted by a conflict, do not make the client's retry move to an SQL
    // thread before its first write. That would not prevent another conflict, and would only force
    // the retry to take the write lock.
    if (error.code === 'sqlite') this.movesEarly = false;
    this.#end({ kind: 'aborted', error });
  }

  /**
   * Called after the session has closed its SQL connection or lost the engine. Does not call into
   * SQLite.
   */
  close(): void {
    this.#end(ended);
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
    this.#end({ kind: 'aborted', error });
  }

  /** Releases a transaction's thread, snapshot, replay buffer, reserved ids and lock. */
  #end(event: TransactionEvent): void {
    const thread = this.#thread;
    this.state = transition(this.state, event);
    this.#thread = undefined;
    thread?.release();
    if (this.#isUsable()) this.rewind();
    this.replay.clear();
    this.#ids.release();
    // Release the server's write lock last, because the next queued writer runs immediately. If the
    // connection was unusable and could not roll back, SQLite still holds its internal lock, so
    // keep the write lock too until `close` releases it.
    if (!this.#connection.writing) this.#writeAccess.release();
  }

  #begin(event: TransactionEvent): void {
    this.#apply(event);
    this.#beganInRequest = true;
    // A client that cannot write never needs the lock.
    if (this.#connection.readOnlyFor !== undefined && this.open?.phase === 'reading')
      this.limitValidation('none');
  }

  #apply(event: TransactionEvent): void {
    const before = this.open;
    this.state = transition(this.state, event);
    const wasValidated = before?.phase === 'reading' && before.validation !== 'none';
    if (wasValidated && this.open?.validation === 'none') this.replay.dropChecks();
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
    return this.#thread?.isOpen ?? !this.#connection.autocommit;
  }

  /**
   * Checks that our transaction state matches SQLite's, and releases the write lock unless it is
   * still needed. Runs between statements.
   */
  #settle(): void {
    const connection = this.#connection;
    const writeAccess = this.#writeAccess;
    const { state } = this;
    if (state.kind !== 'open') {
      connection.checkTransaction('none');
      this.#ids.release();
      writeAccess.release();
      return;
    }
    const here = state.phase === 'optimistic' ? 'concurrent' : 'local';
    connection.checkTransaction(state.place === 'main' ? here : 'none');
    const beginsToWrite = state.phase === 'reading' && (this.#thread ?? connection).writing;
    if (beginsToWrite) this.#apply({ kind: 'locked' });
    if (!beginsToWrite && state.phase !== 'locked') writeAccess.release();
    // An SQL thread does not know who has the lock, so it lets a statement that looked read-only write.
    else if (writeAccess.isLockedOut) this.abort(lockedSnapshot());
    else writeAccess.keep();
  }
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
