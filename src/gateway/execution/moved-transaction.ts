import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import {
  changesRows,
  effectInTransaction,
  onlyReads,
  transactionControlOf,
} from '../../base/sql-kinds.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { mayWrite } from '../../sql/engine.ts';
import type { BoundText, StatementSource } from '../../sql/statement-source.ts';
import type { Done, JobMode, LastStep } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { type StatementResult, type Stopped, sent } from './attempt.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { admitElsewhere } from './statement-admission.ts';
import { longStatement, submit, type ThreadCall } from './thread-call.ts';
import type { TransactionThread } from './transaction.ts';
import { conflict } from './upgrade.ts';

/** The limits on the steps of a batch that are copied to the thread for one job. */
const window = { minSteps: 16, maxSteps: 4096, bytes: 256 * 1024 } as const;

export const describing = { kind: 'inspect', rows: false } as const;

/**
 * An explicit transaction that has moved to an SQL thread, where all its remaining statements run.
 */
export class MovedTransaction implements TransactionThread {
  readonly #context: ExecutionContext;
  /** True if the replay validates an optimistic transaction, so that a difference is a conflict. */
  readonly #isValidated: boolean;
  /** Undefined before the transaction is handed to the thread, and again after `release`. */
  #call: ThreadCall | undefined;
  /** The snapshot that the transaction had before it moved. */
  #earlier: Version | undefined;
  /** Follows how many steps the thread gets through in one job. */
  #windowSteps: number = window.maxSteps;

  constructor(context: ExecutionContext, isValidated: boolean) {
    this.#context = context;
    this.#isValidated = isValidated;
  }

  /** Undefined if the transaction has not read anything yet, and will see the newest version. */
  get snapshot(): Version | undefined {
    const call = this.#call;
    return (
      this.#earlier ?? (call?.end?.transaction === 'begun' ? undefined : call?.running.version)
    );
  }

  /** True if the thread still holds the transaction and is ready for the next statement. */
  get isOpen(): boolean {
    const running = this.#call?.running;
    return running?.open === true && !running.unfinished;
  }

  get writing(): boolean {
    return this.#call?.end?.transaction === 'written';
  }

  /**
   * Moves the transaction to an SQL thread, which replays the earlier statements and then describes
   * the first statement of `sql`. An INTERRUPT from the client applies only to that new statement,
   * so it does not stop the replay.
   * @param snapshot undefined if the transaction has not taken one
   * @throws DqliteError `notRepeated` if the transaction is lost during the move, or a compile
   * error
   */
  *start(sql: Uint8Array, snapshot: Version | undefined): Steps<Done> {
    const context = this.#context;
    const { connection, database, transaction, writeAccess } = context;
    const version = snapshot ?? database.startVersion;
    database.pin(version);
    try {
      // Check that no other session has written since the transaction's snapshot. SQLite normally
      // checks this when a write starts, but the main thread may have interrupted the write before
      // that point.
      if (writeAccess.holdsLock) writeAccess.checkUnchanged(snapshot);
      this.#earlier = snapshot;
      transaction.moveTo(this);
      const mode = { ...describing, transaction: transaction.replay.texts };
      this.#call = yield* submit(context, { sql, ...noParameters }, version, mode);
      transaction.replay.clear();
      return yield* this.#call.result(false);
    } catch (error) {
      throw this.isOpen || !connection.autocommit ? error : this.#lose(error);
    } finally {
      database.unpin(version);
    }
  }

  /** Runs a statement that has been admitted, such as the one that made the transaction move. */
  *run(text: BoundText, mode: JobMode, stopped?: Stopped): Steps<StatementResult> {
    const call = this.#next(text, mode, stopped);
    if (mode.kind !== 'read') return yield* call.accept(yield* this.#guarded(call.result(), false));
    yield* this.#guarded(this.#sendRows(call), true);
    return sent;
  }

  /** Runs the first statement of `text`, and streams or returns its rows. */
  *query(text: BoundText): Steps<StatementResult> {
    const kind = (yield* this.#admit(text)) === 'reads' ? 'read' : 'write';
    return yield* this.run(text, { kind, rows: true });
  }

  /**
   * Runs the next statement of the source's text. If the session holds the write lock, the following
   * ones may run as well.
   */
  *execute(source: StatementSource): Steps {
    const text = source.rest;
    yield* this.#admit(text);
    // Control statements run one at a time, because the session must see the outcome of each.
    const runsFollowing =
      this.#context.writeAccess.holdsLock && transactionControlOf(text.sql) === undefined;
    const mode = { kind: 'write', rows: false, runsFollowing, isRest: source.offset > 0 } as const;
    const call = this.#next(text, mode);
    const done = yield* this.#guarded(call.result(), false);
    yield* call.accept(done);
    if (done.taken !== undefined) source.skip(done.taken);
  }

  /**
   * Runs one or more steps of a batch, and sends their responses up to the rows of the last one.
   * Returns undefined if the next step has to run alone.
   * @param maxBytes see `JobSteps`
   */
  runSteps(source: StatementSource, maxBytes: number): Steps<LastStep> | undefined {
    const { transaction, writeAccess } = this.#context;
    if (source.steps === undefined || !source.endsText || !writeAccess.holdsLock) return undefined;
    // Only in a transaction that a SAVEPOINT began does the session have to follow the savepoints.
    const followsSavepoints = transaction.open?.savepoints[0] !== undefined;
    let kind: JobMode['kind'] = 'write';
    const accepts = (sql: Uint8Array): boolean => {
      const effect = effectInTransaction(sql);
      // A read gets more time to stop, since its transaction can survive.
      if (effect === 'reads') kind = 'read';
      return effect !== undefined && !(effect === 'savepoint' && followsSavepoints);
    };
    const { parameters, sql, steps } = source.steps.peek(this.#windowSteps, window.bytes, accepts);
    if (steps.length === 0) return undefined;
    const mode = { kind, rows: true, runsFollowing: true, steps: { records: steps, maxBytes } };
    return this.#runSteps(source, { sql, ...parameters }, mode);
  }

  *#runSteps(source: StatementSource, text: BoundText, mode: JobMode): Steps<LastStep> {
    yield* admitElsewhere(this.#context, true, this.snapshot);
    const done = yield* this.#guarded(this.#sendRows(this.#next(text, mode)), false);
    // The client has interrupted the job, which ends its batch.
    if (!done?.lastStep || !done.taken) return { isSilent: true, rowsAffected: 0n };
    source.skip(done.taken);
    this.#windowSteps = Math.max(window.minSteps, Math.min(window.maxSteps, 2 * done.taken.steps));
    return done.lastStep;
  }

  /** Describes the first statement of `sql`. */
  *describe(sql: Uint8Array): Steps<Done> {
    yield* admitElsewhere(this.#context, false, this.snapshot);
    return yield* this.#guarded(this.#next({ sql, ...noParameters }, describing).result(), true);
  }

  /** Rolls back the transaction if it is still open, and returns the thread to its pool. */
  release(): void {
    this.#call?.running.rollBack();
    this.#call = undefined;
  }

  /** Waits until a statement may run. `other` is one that neither writes nor returns rows. */
  *#admit({ sql }: BoundText): Steps<'reads' | 'writes' | 'other'> {
    const effect = yield* this.#effectOf(sql);
    const needsLock = effect === 'writes' && !(yield* this.#fillsTemporaryTable(sql));
    yield* admitElsewhere(this.#context, needsLock, this.snapshot);
    return effect;
  }

  /** Asks the thread only if the text leaves a doubt, which saves a round trip. */
  *#effectOf(sql: Uint8Array): Steps<'reads' | 'writes' | 'other'> {
    if (onlyReads(sql)) return 'reads';
    if (changesRows(sql)) return 'writes';
    const action = transactionControlOf(sql)?.action;
    if (action !== undefined && action !== 'begin') return 'other';
    const { details } = yield* this.describe(sql);
    assertSession(details !== undefined, 'a description has details');
    if (mayWrite(details)) return 'writes';
    return details.columns.length > 0 ? 'reads' : 'other';
  }

  /**
   * A bulk load into a temporary table need not queue for the write lock. Ruling out triggers on the
   * database takes a round trip to the thread, so only a statement that names `temp` is checked.
   */
  *#fillsTemporaryTable(sql: Uint8Array): Steps<boolean> {
    if (this.#context.writeAccess.holdsLock) return false;
    const start = String.fromCharCode(...sql.subarray(0, 64));
    if (!/^\s*INSERT\s+(OR\s+\w+\s+)?INTO\s+temp\./i.test(start)) return false;
    return (yield* this.describe(sql)).details?.writesTemporaryOnly === true;
  }

  #next(text: BoundText, mode: JobMode, stopped?: Stopped): ThreadCall {
    const context = this.#context;
    const call = this.#call;
    assertSession(call !== undefined, 'a thread holds the transaction');
    const version = this.snapshot ?? context.database.startVersion;
    call.running.next(longStatement(context, text, version, { ...mode, transaction: [] }, stopped));
    return call;
  }

  *#sendRows(call: ThreadCall): Steps<Done | undefined> {
    const { running } = call;
    let done = yield* call.sendRows();
    // After an INTERRUPT, wait for the statement to finish, because the next one cannot start until
    // then.
    while (running.unfinished) {
      try {
        const message = yield* call.next();
        if (message.type === 'done') done = message;
      } catch (error) {
        if (running.unfinished || !(error instanceof DqliteError)) throw error;
      }
    }
    return done;
  }

  /** Waits for a statement, and detects whether its failure also ended the transaction. */
  *#guarded<Result>(steps: Steps<Result>, isRead: boolean): Steps<Result> {
    const running = this.#call?.running;
    try {
      return yield* steps;
    } catch (error) {
      // If the session stopped waiting, the statement's effect on the transaction is unknown.
      const isUnknown = running?.unfinished === true;
      if (isUnknown || (error instanceof DqliteError && error.code === 'notRepeated'))
        throw this.#lose(error);
      // In SQLite, a failed read never ends a transaction. Here it does if the SQL thread was
      // terminated, so the error must then tell the client that the transaction was rolled back.
      throw isRead && !running?.open ? this.#lose(error) : error;
    }
  }

  /**
   * Releases the thread, and wraps `cause` in an error that tells the client that its whole
   * transaction was rolled back. On its own, `cause` would suggest that only one statement failed.
   */
  #lose(cause: unknown): unknown {
    const context = this.#context;
    const differsIn = this.#call?.end?.differsIn;
    this.release();
    if (!sessionSurvives(context, cause)) return cause;
    if (this.#isValidated && differsIn !== undefined) return conflict(context, differsIn);
    if (cause.code !== 'notRepeated') return DqliteError.of('notRepeated', cause.message);
    context.transaction.movesEarly = true;
    return cause;
  }
}
