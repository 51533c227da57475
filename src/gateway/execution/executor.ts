import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import { onlyReads, pragmaOf, transactionControlOf } from '../../base/sql-kinds.ts';
import { isBlankFrom } from '../../base/sql-statements.ts';
import type { BatchReader } from '../../protocol/batch.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { noParameters, ParameterCursor } from '../../protocol/parameters.ts';
import { type Engine, isWrite, type Prepared, type Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { isFailedConstraint, needsLock } from '../../sql/sqlite-failures.ts';
import { isLongerThan } from '../../sql/statement-text.ts';
import type { Done, LastStep } from '../../sql/thread/messages.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import type { ReadConnections } from '../reads/read-connections.ts';
import type { Steps } from '../waiting/task.ts';
import type { LockRemedy } from '../writes/lock-waits.ts';
import type {
  Attempt,
  Call,
  OwnCall,
  StatementResult,
  Stopped,
  TooLongAttempt,
} from './attempt.ts';
import { sent, streams, textOf, withoutRows } from './attempt.ts';
import { ConcurrentTransaction } from './concurrent/concurrent-transaction.ts';
import { RemedyTracker } from './concurrent/remedy-tracker.ts';
import type { ExecutionContext } from './context.ts';
import { sessionSurvives } from './context.ts';
import { needsValidation, validateReads } from './deferred-transaction.ts';
import { compilesAlone, readAlone, viewForLoneRead } from './lone-read.ts';
import { writeOnThread } from './long-write.ts';
import { MainThread } from './main-thread.ts';
import type { Wanted } from './moved-transaction.ts';
import { MovedTransaction } from './moved-transaction.ts';
import { PageFaults } from './page-faults.ts';
import { admit, admitElsewhere, tryAdmit } from './statement-admission.ts';
import type { PausedRead } from './streamed-reads.ts';
import { StreamedReads } from './streamed-reads.ts';
import { inspectOnThread, readOnThread } from './thread-call.ts';
import type { Control } from './transaction.ts';

/** Why a statement is compiled: to `run` it in this request, or to `describe` it to the client. */
export type Purpose = 'run' | 'describe';

/** The state of a read that `readAtOnce` started but did not complete. */
export type BegunRead = Attempt | PausedRead;

/**
 * Decides where each statement of a session runs. Every statement starts on the main thread: plain
 * reads on a shared read connection, everything else on the session's own connection. A statement
 * that hits a page fault restarts once the page is loaded. A statement that runs too long restarts
 * on an SQL thread. Unless it is a read, its transaction moves with it until it ends. A
 * concurrent transaction runs on the main thread until it needs the write lock.
 *
 * Every statement that can affect a transaction reports its outcome to it, in `#statement` or in
 * `queryInTransaction`.
 */
export class Executor {
  readonly #context: ExecutionContext;
  readonly #mainThread: MainThread;
  readonly #readers: ReadConnections;
  readonly #reads: StreamedReads;
  readonly #concurrent: ConcurrentTransaction;
  readonly #remedies: RemedyTracker;

  constructor(context: ExecutionContext, readers: ReadConnections, engine: Engine) {
    this.#context = context;
    this.#mainThread = new MainThread(context);
    this.#readers = readers;
    this.#reads = new StreamedReads(context, this.#mainThread, readers, engine);
    this.#concurrent = new ConcurrentTransaction(context);
    this.#remedies = new RemedyTracker(context);
  }

  /** The settings with which the open transaction would not hold the write lock. */
  get lockRemedy(): LockRemedy {
    return this.#remedies.remedy;
  }

  /**
   * Starts a plain read on a shared read connection, or returns undefined if the read would have to
   * wait. Nearly all reads complete on this fast path. It is an ordinary function because a
   * generator's overhead would account for a tenth of such a read's running time. If the read did
   * not complete, pass the result to `queryText` to finish it.
   */
  readAtOnce(text: string, parameters: Parameters): BegunRead | undefined {
    const { conditions, transaction } = this.#context;
    const mayBegin = transaction.state.kind === 'none' && conditions.proven;
    return mayBegin ? this.#reads.attemptShared(text, parameters, true) : undefined;
  }

  /**
   * Runs a query in a transaction that is open on the main thread. Like `readAtOnce`, it avoids
   * generators for a read that need not wait. Returns undefined if all rows have been sent, and
   * otherwise the remaining steps, which the caller must start immediately.
   */
  queryInTransaction(call: OwnCall): Steps<StatementResult> | undefined {
    const { conditions, connection, requester, transaction } = this.#context;
    const mayBegin =
      !mayControl(call.statement) &&
      streams(call) &&
      conditions.proven &&
      !requester.lacksRoomForRows &&
      // SQLite may have rolled back between statements, which `run` reports.
      !connection.autocommit &&
      this.#concurrent.planFor(call, undefined) === 'run';
    if (!mayBegin) return this.run(call);
    this.#context.observer?.identify(call.statement);
    let begun: BegunRead;
    try {
      begun = this.#reads.attempt(call, true);
    } catch (error) {
      this.#reportFailure(undefined, error);
      throw error;
    }
    if (begun.kind !== 'done') return this.#finishRead(call, begun);
    transaction.succeeded(undefined);
    return undefined;
  }

  /**
   * Runs a query without preparing it on the session's own connection. Returns undefined if that is
   * not possible, in which case the caller must use `run`.
   * @param text the query's statement cache key, or undefined if the query must not run on a shared
   * read connection
   */
  *queryText(
    sqlOf: () => Uint8Array,
    text: string | undefined,
    parameters: Parameters,
    begun: BegunRead | undefined,
  ): Steps<StatementResult | undefined> {
    const { transaction } = this.#context;
    const thread = transaction.thread();
    if (thread !== undefined) {
      const sql = sqlOf();
      const steps = thread.query({ sql, ...parameters });
      return yield* this.#statement(transactionControlOf(sql), steps);
    }
    if (text === undefined || transaction.state.kind !== 'none') return undefined;
    return yield* this.#runToCompletion({ text, parameters }, begun);
  }

  /** Runs a statement returned by `compile`. */
  run(call: OwnCall): Steps<StatementResult> {
    const { control } = call.statement;
    this.#context.observer?.identify(call.statement);
    return this.#statement(control, this.#run(call, control));
  }

  /**
   * Runs the statement at `offset`, and returns the offset of the next one. If the transaction is
   * on an SQL thread, this may run several statements.
   * @param dispose called afterwards with the compiled statement and a flag that says whether it
   * spanned all of `sql`
   */
  *runNext(
    sql: Uint8Array,
    offset: number,
    cursor: ParameterCursor,
    dispose: (statement: Statement, isWholeText: boolean) => void,
  ): Steps<number> {
    const { observer, transaction } = this.#context;
    const thread = transaction.thread();
    observer?.startNext();
    if (thread !== undefined) {
      const steps = thread.execute({
        sql: sql.subarray(offset),
        isRest: offset > 0,
        ...cursor.rest,
      });
      const taken = yield* this.#statement(transactionControlOf(sql, offset), steps);
      cursor.skip(taken.types, taken.values);
      if (!isBlankFrom(sql, offset + taken.sql)) observer?.finishEarly();
      return offset + taken.sql;
    }
    const { statement, tail } = yield* this.compile(sql, offset, 'run');
    if (statement === undefined) return sql.length;
    const isLast = isBlankFrom(sql, tail);
    try {
      yield* this.run({ statement, cursor, isLast, wantsRows: false });
      if (!isLast) observer?.finishEarly();
    } finally {
      dispose(statement, offset === 0 && tail >= sql.length);
    }
    return tail;
  }

  /** See `TransactionThread.runSteps`. Returns undefined if the transaction is on no thread. */
  runSteps(steps: BatchReader, maxBytes: number): Steps<LastStep> | undefined {
    const running = this.#context.transaction.thread()?.runSteps(steps, maxBytes);
    return running && this.#statement(undefined, running);
  }

  /**
   * Returns whether the statement at `offset` is compiled on an SQL thread, either because it is
   * long or because its transaction is already there.
   */
  compilesElsewhere(sql: Uint8Array, offset: number): boolean {
    const { limits, sqlThreads } = this.#context;
    if (this.#context.transaction.thread() !== undefined) return true;
    if (sqlThreads === undefined || !isLongerThan(sql, offset, limits.maxTextBytesHere))
      return false;
    // Transaction control statements such as BEGIN must be compiled on the session's own
    // connection, even if SQL comments make them exceed the length limit.
    return transactionControlOf(sql, offset) === undefined;
  }

  /**
   * Compiles the statement at `offset`.
   * @throws DqliteError
   */
  *compile(sql: Uint8Array, offset: number, purpose: Purpose): Steps<Prepared> {
    const { record, transaction } = this.#context;
    const { kind } = transaction.state;
    if (kind === 'aborted') transaction.admitCompile(transactionControlOf(sql, offset));
    // `PRAGMA delete_database` takes effect at compile time and needs the write lock. The client's
    // BEGIN IMMEDIATE would normally have taken the lock, but not if the server converted it to
    // BEGIN CONCURRENT.
    if (kind === 'concurrent' && pragmaOf(sql, offset)?.name === 'delete_database') {
      yield* this.#statement(undefined, this.#lockAtOnce(sql.subarray(offset)));
    }
    try {
      return yield* this.#compile(sql, offset, purpose);
    } catch (error) {
      if (sessionSurvives(this.#context, error))
        record.failedToCompile(sql.subarray(offset), error);
      throw error;
    }
  }

  /**
   * Replaces the contents of the database, outside any transaction.
   * @param make returns the steps that publish the new contents. It is called while the write lock
   * is held
   */
  replaceContent(make: () => PublishSteps): Steps {
    return this.#statement(undefined, this.#replaceContent(make));
  }

  /** Runs the steps of one statement and reports the outcome to the transaction. */
  *#statement<Result>(control: Control, steps: Steps<Result>): Steps<Result> {
    if (control?.action !== 'commit') this.#context.tally.runsMoreThanCommit = true;
    let result: Result;
    try {
      result = yield* steps;
    } catch (error) {
      this.#reportFailure(control, error);
      throw error;
    } finally {
      this.#context.connection.hasReachedForeignCode = false;
    }
    const { connection, database, transaction } = this.#context;
    transaction.succeeded(control);
    if (connection.history.hasAnalyzed && !transaction.isOpen) {
      connection.history.hasAnalyzed = false;
      this.#readers.renewAt(database.headVersion);
    }
    return result;
  }

  #reportFailure(control: Control, error: unknown): void {
    const { running, transaction } = this.#context;
    // Only a DqliteError needs to be reported to the transaction. Any other error is fatal to the
    // session, the engine or the process, and so ends the transaction anyway.
    if (error instanceof DqliteError) transaction.failed(control, running.explain(error));
  }

  *#finishRead(call: OwnCall, begun: BegunRead): Steps<StatementResult> {
    return (yield* this.#statement(undefined, this.#runToCompletion(call, begun))) ?? withoutRows;
  }

  *#run(call: OwnCall, control: Control): Steps<StatementResult> {
    if (!this.#context.transaction.admit(control)) return withoutRows;
    const plan = this.#concurrent.planFor(call, control);
    this.#remedies.beforeStatement(call, control, plan);
    if (plan === 'begin') return yield* this.#beginConcurrent(call);
    if (plan === 'commit') return yield* this.#commitConcurrent(call);
    const reserved = plan === 'reserve' ? this.#context.ids.reserve(call) : undefined;
    if (reserved !== undefined) {
      return (yield* this.#runToCompletion({ ...call, reserved }, undefined)) ?? withoutRows;
    }
    if (plan !== 'run') yield* this.#takeLock(call.statement.sql);
    else if (needsValidation(this.#context, call.statement))
      yield* validateReads(this.#context, call.statement);
    const thread = this.#context.transaction.thread();
    if (thread === undefined) {
      const result = yield* this.#runToCompletion(call, undefined);
      this.#remedies.afterStatement(call.statement);
      return result ?? withoutRows;
    }
    // The thread validates the parameters as it binds them, so they need no pass of their own here.
    const text = call.isLast ? { sql: call.statement.sql, ...call.cursor.rest } : textOf(call);
    if (call.wantsRows) return yield* thread.query(text);
    yield* thread.execute(text);
    return withoutRows;
  }

  *#lockAtOnce(sql: Uint8Array): Steps {
    const { connection, transaction } = this.#context;
    const isFirst = transaction.replay.texts.length <= 1;
    yield* this.#takeLock(sql);
    if (!isFirst || transaction.state.kind !== 'local') return;
    // The transaction has run nothing but its BEGIN, so the client has not seen any results. It is
    // therefore safe to restart it with BEGIN EXCLUSIVE, which takes SQLite's own lock in addition
    // to the server's write lock.
    for (const text of ['ROLLBACK', 'BEGIN EXCLUSIVE']) {
      transaction.replay.clear();
      const { statement } = connection.prepare(Buffer.from(text));
      assertSession(statement !== undefined, `${text} is a statement`);
      const cursor = new ParameterCursor(noParameters);
      try {
        yield* this.#runToCompletion(
          { statement, cursor, isLast: true, wantsRows: false },
          undefined,
        );
      } finally {
        statement.finalize();
      }
    }
  }

  *#compile(sql: Uint8Array, offset: number, purpose: Purpose): Steps<Prepared> {
    if (!this.compilesElsewhere(sql, offset) || isBlankFrom(sql, offset)) {
      const prepared = this.#compileHere(sql, offset, purpose);
      if (prepared !== undefined) return prepared;
    }
    const isForeign = this.#context.connection.hasReachedForeignCode;
    const inspecting = this.#inspect(sql.subarray(offset));
    const { details, taken } = yield* this.#statement(undefined, inspecting);
    if (details === undefined) throw DqliteError.of('engineRestarted');
    const tail = offset + taken.sql;
    return { statement: new RemoteStatement(sql.slice(offset, tail), details, isForeign), tail };
  }

  /**
   * Compiles a statement on the main thread. Returns undefined if the statement turns out to be too
   * large to compile there, in which case an SQL thread has to compile it.
   */
  #compileHere(sql: Uint8Array, offset: number, purpose: Purpose): Prepared | undefined {
    const { connection, sqlThreads } = this.#context;
    if (purpose === 'describe') this.#reads.catchUp();
    const prepared =
      sqlThreads === undefined
        ? connection.prepare(sql, offset)
        : connection.prepareBriefly(sql, offset);
    // A statement that is about to run does not depend on the schema version seen at compile time,
    // because SQLite rechecks the schema when the statement starts.
    if (purpose === 'run') connection.takeDependency();
    return prepared;
  }

  *#replaceContent(make: () => PublishSteps): Steps {
    this.#context.transaction.admit(undefined);
    yield* admitElsewhere(this.#context, true, undefined);
    yield* this.#context.commits.publish(make());
  }

  /**
   * Runs a statement to completion, retrying after page faults and moving it to an SQL thread if
   * necessary. Returns undefined if the statement cannot run on a shared read connection.
   */
  *#runToCompletion(first: Call, begun: BegunRead | undefined): Steps<StatementResult | undefined> {
    const context = this.#context;
    const isStream = streams(first);
    let call = first;
    let faults: PageFaults | undefined;
    for (let attempt = begun; ; attempt = undefined) {
      if (attempt === undefined) {
        if (!tryAdmit(context, call)) yield* admit(context, call);
        const mayFault = faults?.mayFault ?? true;
        if (isStream || 'text' in call) attempt = this.#reads.attempt(call, mayFault);
        else attempt = this.#mainThread.attempt(call, mayFault);
      }
      if (attempt.kind === 'paused') attempt = yield* this.#reads.finish(attempt);
      if (attempt.kind === 'done') return attempt;
      if (attempt.kind === 'refused') return undefined;
      if (attempt.kind === 'tooLong') return yield* this.#move(call, attempt);
      faults ??= new PageFaults(context);
      if (!(yield* faults.fetch(attempt.slot))) return yield* this.#move(call, attempt);
      // The first attempt has already consumed this statement's parameters from the request, so
      // give the retry a new cursor over the parameters that the attempt saved.
      if ('cursor' in call)
        call = { ...call, cursor: new ParameterCursor(attempt.stopped.text), isLast: true };
    }
  }

  /** Restarts a statement on an SQL thread after the main thread has abandoned it. */
  *#move(call: Call, attempt: Omit<TooLongAttempt, 'kind'>): Steps<StatementResult> {
    const context = this.#context;
    const { pinned } = attempt;
    let { stopped } = attempt;
    const { isOpen } = context.transaction;
    const { kind } = context.transaction.state;
    const wantsRows = 'text' in call || call.wantsRows;
    if ('statement' in call && call.statement instanceof RemoteStatement)
      context.connection.hasReachedForeignCode ||= call.statement.isForeign;
    // PRAGMA optimize may look like a read, but an SQL thread keeps only the changes of a write.
    const analyzes =
      'statement' in call &&
      call.statement.analyzes &&
      stopped.sentRows === undefined &&
      context.connection.readOnlyFor === undefined;
    const wanted = streams(call) && !analyzes ? 'stream' : wantsRows ? 'rows' : 'counts';
    try {
      if ('statement' in call && (wanted === 'stream' || !isOpen)) {
        const { connectionBound, sql } = call.statement;
        stopped = { ...stopped, skipsTemporary: this.#skipsTemporary(sql, connectionBound) };
      }
      if ('statement' in call && isOpen) {
        const { statement } = call;
        const view = wanted === 'stream' && viewForLoneRead(context, stopped);
        if (view && (yield* this.#onlyReads(readAlone(context, statement, stopped, view), stopped)))
          return sent;
        const writes = isWrite(statement) || Boolean(view);
        if (kind === 'concurrent') return yield* this.#moveConcurrent(writes, stopped, wanted);
      }
      if (kind === 'local') {
        const version = context.connection.version ?? stopped.version;
        if (analyzes) yield* context.writeAccess.takeFor(version);
        const moved = new MovedTransaction(context);
        yield* moved.start(stopped.text.sql, version);
        return yield* moved.resume(stopped, wanted);
      }
      if (wanted !== 'stream') return yield* writeOnThread(context, stopped, wantsRows);
      const read = readOnThread(context, stopped, pinned ?? context.database.committed);
      if (yield* this.#onlyReads(read, stopped)) return sent;
      context.tally.writes = true;
      const write = writeOnThread(context, stopped, true);
      // Nothing else reports the end of a read on a shared connection, which releases the lock.
      return yield* 'text' in call ? this.#statement(undefined, write) : write;
    } finally {
      if (pinned !== undefined) context.database.unpin(pinned);
    }
  }

  /** Returns true if a thread needs no copy of the session's temporary tables for a statement. */
  #skipsTemporary(sql: Uint8Array, isConnectionBound = false): boolean {
    const { connection, sqlThreads } = this.#context;
    if (!connection.hasTemporary) return true;
    // C extensions run queries of their own.
    return !(isConnectionBound || sqlThreads?.keepsSessions || connection.mayUseTemporary(sql));
  }

  /**
   * Waits for a read on an SQL thread. Returns false if it has to run again as a write, because it
   * calls a function that writes, such as FTS4's `optimize`.
   */
  *#onlyReads(read: Steps<unknown>, { sentRows }: Stopped): Steps<boolean> {
    const { connection, tally } = this.#context;
    const { rowsSent } = tally;
    try {
      yield* read;
      return true;
    } catch (error) {
      const isSeen = sentRows !== undefined || tally.rowsSent > rowsSent;
      // A live query runs again after every commit, so it must not make one.
      const isLive = connection.touched !== undefined && connection.concurrent === undefined;
      if (isSeen || isLive || !needsLock(error)) throw error;
      return false;
    }
  }

  /**
   * Compiles the first statement of `sql` on an SQL thread, without running it, and returns its
   * description. This may move an open transaction to that thread.
   */
  *#inspect(sql: Uint8Array): Steps<Done> {
    const context = this.#context;
    const { connection, transaction } = context;
    const text = { sql, ...noParameters };
    const thread = transaction.thread();
    if (thread !== undefined) return yield* thread.inspect(text);
    const { kind } = transaction.state;
    if (!transaction.isOpen)
      return (yield* inspectOnThread(context, text, this.#skipsTemporary(sql))).done;
    const isRead = onlyReads(sql);
    // A transaction that has read stays here until its first write has validated it. A pragma
    // may take effect when it is compiled.
    const awaitsValidation = kind === 'local' && transaction.recordsChecks && !connection.idle;
    if (isRead || (awaitsValidation && pragmaOf(sql) === undefined)) {
      const skipsTemporary = this.#skipsTemporary(sql);
      const snapshot = connection.concurrent?.version() ?? connection.version;
      if (compilesAlone(context, !skipsTemporary))
        return (yield* inspectOnThread(context, text, skipsTemporary, snapshot)).done;
    }
    if (kind === 'concurrent') {
      const concurrent = this.#concurrent;
      if ((isRead || pragmaOf(sql) !== undefined) && concurrent.prefersSnapshot) {
        return yield* new MovedTransaction(context).start(sql, concurrent.giveUpValidation());
      }
      yield* this.#takeLock(sql);
      if (transaction.thread() !== undefined) return yield* this.#inspect(sql);
    }
    return yield* new MovedTransaction(context).start(sql, connection.version);
  }

  *#beginConcurrent(call: OwnCall): Steps<StatementResult> {
    const context = this.#context;
    // Do everything that can fail first, so that a failed BEGIN does not leave a transaction open.
    const statement = this.#concurrent.plainBegin;
    const begin = { ...call, statement, cursor: new ParameterCursor(textOf(call)), isLast: true };
    if (!tryAdmit(context, begin)) yield* admit(context, begin);
    context.transaction.beginConcurrent();
    return (yield* this.#runToCompletion(begin, undefined)) ?? withoutRows;
  }

  *#commitConcurrent(call: OwnCall): Steps<StatementResult> {
    const { connection, transaction } = this.#context;
    const wasViolated = connection.violatesForeignKeys;
    const table = transaction.replay.texts.at(-1)?.table;
    try {
      yield* this.#takeLock(call.statement.sql);
      return yield* this.#run(call, { action: 'commit' });
    } catch (error) {
      // If the foreign key constraints held in the transaction's own snapshot but fail at COMMIT,
      // another transaction must have caused the violation, so report it as a conflict.
      const isConflict =
        sessionSurvives(this.#context, error) && isFailedConstraint(error) && !wasViolated;
      throw isConflict ? this.#concurrent.conflict(table) : error;
    }
  }

  /**
   * Takes the write lock, which turns the concurrent transaction into an ordinary one. The
   * transaction may move to an SQL thread in the process.
   * @param sql the statement that will run next
   */
  *#takeLock(sql: Uint8Array): Steps {
    if ((yield* this.#concurrent.takeLock(true)) !== 'needsThread') return;
    const moved = new MovedTransaction(this.#context);
    yield* this.#unlessConflict(moved, moved.start(sql, this.#context.database.head));
  }

  *#moveConcurrent(writes: boolean, stopped: Stopped, wanted: Wanted): Steps<StatementResult> {
    const concurrent = this.#concurrent;
    const moved = new MovedTransaction(this.#context);
    if (!writes && concurrent.prefersSnapshot) {
      yield* moved.start(stopped.text.sql, concurrent.giveUpValidation());
      return yield* moved.resume(stopped, wanted);
    }
    yield* concurrent.takeLock(false);
    yield* this.#unlessConflict(moved, moved.start(stopped.text.sql, this.#context.database.head));
    return yield* this.#unlessConflict(moved, moved.resume(stopped, wanted));
  }

  /**
   * Waits while an SQL thread replays a concurrent transaction on a newer version of the database.
   * Any difference in the results is reported as a conflict.
   */
  *#unlessConflict<Result>(moved: MovedTransaction, steps: Steps<Result>): Steps<Result> {
    try {
      return yield* steps;
    } catch (error) {
      throw moved.differsIn === undefined ? error : this.#concurrent.conflict(moved.differsIn);
    }
  }
}

function mayControl(statement: Statement): boolean {
  return statement.controls || statement instanceof RemoteStatement;
}
