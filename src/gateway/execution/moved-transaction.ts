import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import { effectInTransaction, firstKeyword, transactionControlOf } from '../../base/sql-kinds.ts';
import type { BatchReader } from '../../protocol/batch.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { outlastsTransaction } from '../../sql/connection-settings.ts';
import { type ConnectionState, mayWrite } from '../../sql/engine.ts';
import type { BoundText, Done, Ended, LastStep, Taken } from '../../sql/thread/messages.ts';
import type { LongStatement } from '../../sql/thread/sql-threads.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import type { StatementResult, Stopped } from './attempt.ts';
import { sent } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import { sessionSurvives } from './context.ts';
import { admitElsewhere } from './statement-admission.ts';
import type { ThreadCall, ThreadResult, ThreadRun } from './thread-call.ts';
import { longStatement, startOnThread } from './thread-call.ts';
import type { TransactionThread } from './transaction.ts';

/**
 * The kind of result that the caller wants from a statement.
 * - `stream`: the rows, as they are produced.
 * - `rows`: the rows, once the statement has finished.
 * - `counts`: only the change counts.
 * - `details`: a description, without running the statement.
 */
export type Wanted = 'stream' | 'rows' | 'counts' | 'details';

/** The limits on the steps of a batch that are copied to the thread for one job. */
const window = { minSteps: 16, maxSteps: 4096, bytes: 256 * 1024 } as const;

/**
 * An explicit transaction that has moved to an SQL thread, where all its remaining statements run.
 */
export class MovedTransaction implements TransactionThread {
  /**
   * Set if a statement returned a different result when the transaction was replayed on the SQL
   * thread. It holds the name of that statement's table. See `Ended.differsIn`.
   */
  differsIn: string | undefined;
  isWriting = false;
  readonly #context: ExecutionContext;
  /** Undefined before the transaction is handed to the thread, and again after `release`. */
  #call: ThreadCall | undefined;
  /**
   * The transaction's snapshot. Undefined if it has not read anything yet, in which case it will
   * see the newest version.
   */
  #version: Version | undefined;
  /** True if the transaction already had a snapshot before it moved. */
  #hadVersion = false;
  /** Follows how many steps the thread gets through in one job. */
  #windowSteps: number = window.maxSteps;

  constructor(context: ExecutionContext) {
    this.#context = context;
  }

  get hasSnapshot(): boolean {
    return this.#version !== undefined;
  }

  get isOpen(): boolean {
    const running = this.#call?.running;
    return running?.open === true && !running.unfinished;
  }

  /**
   * Moves the transaction to an SQL thread, which replays the earlier statements and then describes
   * the first statement of `sql`. An INTERRUPT from the client applies only to that new statement,
   * so it does not stop the replay.
   * @param chosen the transaction's snapshot, if it has taken one
   * @throws DqliteError `notRepeated` if the transaction is lost during the move, or a compile
   * error
   */
  *start(sql: Uint8Array, chosen: Version | undefined): Steps<Done> {
    const context = this.#context;
    const { conditions, connection, database, transaction, writeAccess } = context;
    let pinned: Version | undefined;
    try {
      // Check that no other session has written since the transaction's snapshot. SQLite normally
      // checks this when a write starts, but the main thread may have interrupted the write before
      // that point.
      if (writeAccess.holdsLock) writeAccess.checkUnchanged(chosen);
      const version = chosen ?? database.startVersion;
      conditions.dependOn(version.number);
      database.pin(version);
      pinned = version;
      transaction.moveTo(this);
      const job = (state: ConnectionState): LongStatement => ({
        ...longStatement(context, { sql, ...noParameters }, version, threadRunFor('details')),
        state,
        transaction: transaction.replay.texts,
        isForeign: connection.hasReachedForeignCode,
      });
      this.#call = yield* startOnThread(context, job, (end) => this.#ran(end));
      this.#version = version;
      this.#hadVersion = chosen !== undefined;
      transaction.replay.clear();
      const done = yield* this.#call.next(false);
      if (done.type !== 'done') throw DqliteError.of('engineRestarted');
      return done;
    } catch (error) {
      throw this.isOpen || !connection.autocommit ? error : this.#transactionLostError(error);
    } finally {
      if (pinned !== undefined) database.unpin(pinned);
    }
  }

  /** Runs the statement that caused the transaction to move. */
  resume(stopped: Stopped, wanted: Wanted): Steps<StatementResult> {
    return this.#finish(this.#next(stopped.text, threadRunFor(wanted), stopped), wanted);
  }

  *query(text: BoundText): Steps<StatementResult> {
    const wanted = (yield* this.#admit(text)) === 'reads' ? 'stream' : 'rows';
    return yield* this.#finish(this.#next(text, threadRunFor(wanted)), wanted);
  }

  /**
   * Runs the first statement of `text`. If the session holds the write lock, the following
   * statements run as well.
   */
  *execute(text: BoundText): Steps<Taken> {
    yield* this.#admit(text);
    // Transaction control statements run one at a time, because the session must see the outcome of
    // each.
    const runsFollowing =
      this.#context.writeAccess.holdsLock && transactionControlOf(text.sql) === undefined;
    const how = { ...threadRunFor('counts'), runsFollowing };
    return (yield* this.#result(this.#next(text, how), 'counts')).done.taken;
  }

  runSteps(steps: BatchReader, maxBytes: number): Steps<LastStep> | undefined {
    const { transaction, writeAccess } = this.#context;
    if (!writeAccess.holdsLock) return undefined;
    // Only in a transaction that a SAVEPOINT began does the session have to follow the savepoints.
    const followsSavepoints =
      'savepoints' in transaction.state && transaction.state.savepoints[0] !== undefined;
    let kind: ThreadRun['kind'] = 'write';
    const accepts = (sql: Uint8Array): boolean => {
      const effect = effectInTransaction(sql);
      // A read gets more time to stop, since its transaction can survive.
      if (effect === 'reads') kind = 'read';
      return effect !== undefined && !(effect === 'savepoint' && followsSavepoints);
    };
    const {
      parameters,
      sql,
      steps: records,
    } = steps.peek(this.#windowSteps, window.bytes, accepts);
    if (records.length === 0) return undefined;
    const how = { kind, rows: true, steps: { records, maxBytes } };
    return this.#runSteps(steps, { sql, ...parameters }, how);
  }

  *#runSteps(steps: BatchReader, text: BoundText, how: ThreadRun): Steps<LastStep> {
    yield* admitElsewhere(this.#context, true, this.#version);
    const call = this.#next(text, how);
    const done = yield* this.#guarded(call, this.#sendRows(call), false);
    // The client has interrupted the job, which ends its batch.
    if (done?.steps === undefined) return { isSilent: true, rowsAffected: 0n };
    yield* call.accept(done);
    const { count } = done.steps;
    steps.skip(count);
    this.#windowSteps = Math.max(window.minSteps, Math.min(window.maxSteps, 2 * count));
    return done.steps;
  }

  *inspect(text: BoundText): Steps<Done> {
    yield* admitElsewhere(this.#context, false, this.#version);
    return (yield* this.#result(this.#next(text, threadRunFor('details')), 'details')).done;
  }

  release(): void {
    this.#call?.running.rollBack();
    this.#call = undefined;
  }

  *#admit(text: BoundText): Steps<Effect> {
    const effect = effects.get(firstKeyword(text.sql)) ?? effectOf(yield* this.inspect(text));
    const needsLock = effect === 'writes' && !(yield* this.#fillsTemporaryTable(text));
    yield* admitElsewhere(this.#context, needsLock, this.#version);
    return effect;
  }

  /**
   * A bulk load into a temporary table need not queue for the write lock. Ruling out triggers on the
   * database takes a round trip to the thread, so only a statement that names `temp` is checked.
   */
  *#fillsTemporaryTable(text: BoundText): Steps<boolean> {
    if (this.#context.writeAccess.holdsLock) return false;
    const start = String.fromCharCode(...text.sql.subarray(0, 64));
    if (!/^\s*INSERT\s+(OR\s+\w+\s+)?INTO\s+temp\./i.test(start)) return false;
    return (yield* this.inspect(text)).details?.writesTemporaryOnly === true;
  }

  #next(text: BoundText, how: ThreadRun, stopped?: Stopped): ThreadCall {
    const call = this.#call;
    assertSession(call !== undefined, 'a thread holds the transaction');
    this.#version ??= this.#context.database.startVersion;
    const job = longStatement(this.#context, text, this.#version, how, stopped);
    call.running.next({ ...job, transaction: [] });
    return call;
  }

  #ran({ differsIn, hasVersion, settings, writing }: Ended): void {
    const { connection } = this.#context;
    this.differsIn = differsIn;
    this.isWriting = writing;
    if (!hasVersion && !this.#hadVersion) this.#version = undefined;
    // Copy the connection settings from the SQL thread after every statement, not just when the
    // transaction ends. The settings must survive a rollback, and the thread sends no reply when
    // its transaction is rolled back.
    if (settings !== undefined) connection.applySettings(settings.filter(outlastsTransaction));
  }

  #finish(call: ThreadCall, wanted: Wanted): Steps<StatementResult> {
    return wanted === 'stream'
      ? this.#guarded(call, this.#stream(call), true)
      : this.#result(call, wanted);
  }

  #result(call: ThreadCall, wanted: Wanted): Steps<ThreadResult> {
    return this.#guarded(call, call.finish(), wanted === 'details');
  }

  *#stream(call: ThreadCall): Steps<StatementResult> {
    yield* this.#sendRows(call);
    return sent;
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
  *#guarded<Result>(
    { running }: ThreadCall,
    steps: Steps<Result>,
    onlyReads: boolean,
  ): Steps<Result> {
    try {
      return yield* steps;
    } catch (error) {
      // If the session stopped waiting, the statement's effect on the transaction is unknown.
      if (running.unfinished || (error instanceof DqliteError && error.code === 'notRepeated')) {
        this.release();
        throw this.#transactionLostError(error);
      }
      // In SQLite, a failed read never ends a transaction. In this server it does if the SQL thread
      // was terminated, so the error must then tell the client that the transaction was rolled
      // back.
      throw onlyReads && !running.open ? this.#transactionLostError(error) : error;
    }
  }

  /**
   * Wraps `cause` in an error that tells the client that its whole transaction was rolled back. On
   * its own, `cause` would suggest that only one statement failed.
   */
  #transactionLostError(cause: unknown): unknown {
    if (!sessionSurvives(this.#context, cause)) return cause;
    if (cause.code !== 'notRepeated') return DqliteError.of('notRepeated', cause.message);
    this.#context.transaction.replayDiffered();
    return cause;
  }
}

function threadRunFor(wanted: Wanted): ThreadRun {
  const kinds = { stream: 'read', rows: 'write', counts: 'write', details: 'inspect' } as const;
  return { kind: kinds[wanted], rows: wanted === 'stream' || wanted === 'rows' };
}

/**
 * The effect of a statement. `reads` returns rows and changes nothing, `writes` needs the write
 * lock, and `controls` covers everything else.
 */
type Effect = 'reads' | 'writes' | 'controls';

/**
 * The statements whose effect is clear from their first keyword. Classifying them here saves a
 * round trip to the SQL thread.
 */
const effects = new Map<string, Effect>([
  ['SELECT', 'reads'],
  ['VALUES', 'reads'],
  ['INSERT', 'writes'],
  ['REPLACE', 'writes'],
  ['UPDATE', 'writes'],
  ['DELETE', 'writes'],
  ['COMMIT', 'controls'],
  ['END', 'controls'],
  ['ROLLBACK', 'controls'],
  ['SAVEPOINT', 'controls'],
  ['RELEASE', 'controls'],
]);

function effectOf({ details }: Done): Effect {
  if (details === undefined) throw DqliteError.of('engineRestarted');
  if (mayWrite(details)) return 'writes';
  return details.columns.length > 0 ? 'reads' : 'controls';
}
