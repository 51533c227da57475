import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import { pragmaOf, transactionControlOf } from '../../base/sql-kinds.ts';
import { isBlankFrom } from '../../base/sql-statements.ts';
import { noParameters, ParameterCursor, type Parameters } from '../../protocol/parameters.ts';
import type { Engine, Prepared, Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { isFailedConstraint } from '../../sql/sqlite-failures.ts';
import { StatementSource } from '../../sql/statement-source.ts';
import { isLongerThan } from '../../sql/statement-text.ts';
import type { LastStep } from '../../sql/thread/messages.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import type { SharedConnections } from '../pool/shared-connections.ts';
import type { Steps } from '../waiting/task.ts';
import type { LockRemedy } from '../writes/lock-waits.ts';
import type { Attempt, Call, OwnCall, StatementResult } from './attempt.ts';
import { refused, streams, textOf, withoutRows } from './attempt.ts';
import { RemedyTracker } from './concurrent/remedy-tracker.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { LockPlanner } from './lock-planner.ts';
import { MainThread } from './main-thread.ts';
import { PageFaults } from './page-faults.ts';
import { finishRead } from './paused-read.ts';
import { describeOnThread, move, runOnThread } from './routes.ts';
import { admit, admitElsewhere, tryAdmit } from './statement-admission.ts';
import type { Control } from './transaction.ts';
import { conflict, upgrade } from './upgrade.ts';

/** Why a statement is compiled: to `run` it in this request, or to `describe` it to the client. */
export type Purpose = 'run' | 'describe';

/**
 * Runs the statements of a session, wherever `place` puts them. Every statement that can affect a
 * transaction reports its outcome to it, in `#statement` or in `queryInTransaction`.
 */
export class Executor {
  readonly #context: ExecutionContext;
  readonly #main: MainThread;
  readonly #connections: SharedConnections;
  readonly #planner: LockPlanner;
  readonly #remedies: RemedyTracker;

  constructor(context: ExecutionContext, connections: SharedConnections, engine: Engine) {
    this.#context = context;
    this.#main = new MainThread(context, connections, engine);
    this.#connections = connections;
    this.#planner = new LockPlanner(context);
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
  readAtOnce(text: string, parameters: Parameters): Attempt | undefined {
    const { conditions, transaction } = this.#context;
    const mayBegin = transaction.state.kind === 'none' && conditions.proven;
    return mayBegin ? this.#main.attemptShared(text, parameters, true) : undefined;
  }

  /**
   * Runs a query in a transaction that is open on the main thread. Like `readAtOnce`, it avoids
   * generators for a read that need not wait. Returns undefined if all rows have been sent, and
   * otherwise the remaining steps, which the caller must start immediately.
   */
  queryInTransaction(call: OwnCall): Steps<StatementResult> | undefined {
    const { conditions, connection, observer, requester, transaction } = this.#context;
    const { statement } = call;
    const mayBegin =
      !(statement.controls || statement instanceof RemoteStatement) &&
      streams(call) &&
      conditions.proven &&
      !requester.lacksRoomForRows &&
      // SQLite may have rolled back between statements, which `run` reports.
      !connection.autocommit &&
      this.#planner.planFor(call, undefined) === 'run';
    if (!mayBegin) return this.run(call);
    observer?.identify(statement);
    let begun: Attempt;
    try {
      begun = this.#main.attempt(call, true);
    } catch (error) {
      this.#reportFailure(undefined, error);
      throw error;
    }
    if (begun.kind !== 'done') return this.#statement(undefined, this.#complete(call, begun));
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
    begun: Attempt | undefined,
  ): Steps<StatementResult | undefined> {
    const { transaction } = this.#context;
    const thread = transaction.thread();
    if (thread !== undefined) {
      const sql = sqlOf();
      const steps = thread.query({ sql, ...parameters });
      return yield* this.#statement(transactionControlOf(sql), steps);
    }
    if (text === undefined || transaction.state.kind !== 'none' || begun === refused) return;
    const result = yield* this.#complete({ text, parameters }, begun);
    return result === refused ? undefined : result;
  }

  /** Runs a statement returned by `compile`. */
  run(call: OwnCall): Steps<StatementResult> {
    const { observer, transaction } = this.#context;
    const { control } = call.statement;
    observer?.identify(call.statement);
    const isAlone = control === undefined && transaction.state.kind === 'none';
    return this.#statement(control, isAlone ? this.#complete(call) : this.#run(call, control));
  }

  /**
   * If the transaction is on an SQL thread, runs one or more statements of the source's text there.
   * Otherwise returns undefined.
   */
  runText(source: StatementSource): Steps | undefined {
    const steps = this.#context.transaction.thread()?.execute(source);
    return steps && this.#statement(transactionControlOf(source.sql, source.offset), steps);
  }

  /** See `MovedTransaction.runSteps`. Returns undefined if the transaction is on no thread. */
  runSteps(source: StatementSource, maxBytes: number): Steps<LastStep> | undefined {
    const steps = this.#context.transaction.thread()?.runSteps(source, maxBytes);
    return steps && this.#statement(undefined, steps);
  }

  /**
   * Returns whether the statement at `offset` is compiled on an SQL thread, either because it is
   * long or because its transaction is already there.
   */
  compilesElsewhere(sql: Uint8Array, offset: number): boolean {
    const { limits, transaction } = this.#context;
    if (transaction.thread() !== undefined) return true;
    // Transaction control statements such as BEGIN must be compiled on the session's own
    // connection, even if SQL comments make them exceed the length limit.
    return isLongerThan(sql, offset, limits.maxTextBytesHere) && !transactionControlOf(sql, offset);
  }

  /**
   * Compiles the statement at `offset`.
   * @throws DqliteError
   */
  *compile(sql: Uint8Array, offset: number, purpose: Purpose): Steps<Prepared> {
    const { connection, record, transaction } = this.#context;
    if (transaction.state.kind === 'aborted')
      transaction.admitCompile(transactionControlOf(sql, offset));
    // `PRAGMA delete_database` takes effect at compile time and needs the write lock. The client's
    // BEGIN IMMEDIATE would normally have taken the lock, but not if the server converted it to
    // BEGIN CONCURRENT.
    const isOptimistic = transaction.open?.phase === 'optimistic';
    if (isOptimistic && pragmaOf(sql, offset)?.name === 'delete_database')
      yield* this.#statement(undefined, this.#lockAtOnce(sql.subarray(offset)));
    try {
      if (!this.compilesElsewhere(sql, offset) || isBlankFrom(sql, offset)) {
        if (purpose === 'describe') this.#main.catchUp();
        const prepared = connection.prepareBriefly(sql, offset);
        // A statement that is about to run does not depend on the schema version seen at compile
        // time, because SQLite rechecks the schema when the statement starts.
        if (purpose === 'run') connection.takeDependency();
        if (prepared !== undefined) return prepared;
      }
      const isForeign = connection.session.hasReachedForeignCode;
      const describing = describeOnThread(this.#context, sql.subarray(offset));
      const { details, taken } = yield* this.#statement(undefined, describing);
      assertSession(details !== undefined && taken !== undefined, 'a description has details');
      const tail = offset + taken.sql;
      return { statement: new RemoteStatement(sql.slice(offset, tail), details, isForeign), tail };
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

  *#replaceContent(make: () => PublishSteps): Steps {
    this.#context.transaction.admit(undefined);
    yield* admitElsewhere(this.#context, true, undefined);
    yield* this.#context.commits.publish(make());
  }

  /** Runs the steps of one statement and reports the outcome to the transaction. */
  *#statement<Result>(control: Control, steps: Steps<Result>): Steps<Result> {
    const { connection, database, tally, transaction } = this.#context;
    if (control?.action !== 'commit') tally.runsMoreThanCommit = true;
    let result: Result;
    try {
      result = yield* steps;
    } catch (error) {
      this.#reportFailure(control, error);
      throw error;
    } finally {
      connection.session.hasReachedForeignCode = false;
    }
    transaction.succeeded(control);
    if (connection.session.hasAnalyzed && !transaction.isOpen) {
      connection.session.hasAnalyzed = false;
      this.#connections.renewAt(database.headVersion);
    }
    return result;
  }

  #reportFailure(control: Control, error: unknown): void {
    const { running, transaction } = this.#context;
    // Only a DqliteError needs to be reported to the transaction. Any other error is fatal to the
    // session, the engine or the process, and so ends the transaction anyway.
    if (error instanceof DqliteError) transaction.failed(control, running.explain(error));
  }

  /** Runs a statement that begins a transaction, is part of one, or follows a failed one. */
  *#run(call: OwnCall, control: Control): Steps<StatementResult> {
    const { ids, transaction } = this.#context;
    if (!transaction.admit(control)) return withoutRows;
    const plan = this.#planner.planFor(call, control);
    this.#remedies.beforeStatement(call, control, plan);
    if (plan === 'begin') return yield* this.#beginConcurrent(call);
    if (plan === 'commit') return yield* this.#commitConcurrent(call);
    const reserved = plan === 'reserve' ? ids.reserve(call) : undefined;
    if (reserved !== undefined) return yield* this.#complete({ ...call, reserved });
    if (plan !== 'run') yield* this.#upgrade(call.statement.sql);
    const thread = transaction.thread();
    if (thread === undefined) {
      const result = yield* this.#complete(call);
      this.#remedies.afterStatement(call.statement);
      return result;
    }
    // The thread validates the parameters as it binds them, so they need no pass of their own here.
    const text = call.isLast ? { sql: call.statement.sql, ...call.cursor.rest } : textOf(call);
    if (call.wantsRows) return yield* thread.query(text);
    yield* thread.execute(new StatementSource(text));
    return withoutRows;
  }

  /**
   * Runs a statement to completion, retrying after page faults and moving it to an SQL thread if
   * necessary.
   */
  *#complete(first: Call, begun?: Attempt): Steps<StatementResult> {
    const context = this.#context;
    let call = first;
    let faults: PageFaults | undefined;
    for (let attempt = begun; ; attempt = undefined) {
      if (attempt === undefined) {
        if (!tryAdmit(context, call)) yield* admit(context, call);
        attempt = this.#main.attempt(call, faults?.mayFault ?? true);
      }
      while (attempt.kind === 'paused') attempt = yield* finishRead(context, this.#main, attempt);
      if (!('stopped' in attempt)) return attempt;
      faults ??= new PageFaults(context);
      if (attempt.kind === 'tooLong' || !(yield* faults.fetch(attempt.slot))) {
        const steps = runOnThread(context, call, attempt);
        // A read on a shared connection may turn into a write, and its end must release the lock.
        return yield* 'text' in call ? this.#statement(undefined, steps) : steps;
      }
      // Stopping a write has changed `changes()`, and perhaps `last_insert_rowid()`.
      const { preconditions } = attempt.stopped;
      if (preconditions !== undefined) context.connection.setCounts(preconditions.counts);
      // The first attempt has already consumed this statement's parameters from the request, so
      // give the retry a new cursor over the parameters that the attempt saved.
      if ('cursor' in call)
        call = { ...call, cursor: new ParameterCursor(attempt.stopped.text), isLast: true };
    }
  }

  /** @param sql the statement that will run next */
  *#upgrade(sql: Uint8Array): Steps {
    if (yield* upgrade(this.#context, sql)) yield* move(this.#context, sql, 'head');
  }

  *#lockAtOnce(sql: Uint8Array): Steps {
    const { connection, transaction } = this.#context;
    const isFirst = transaction.replay.texts.length <= 1;
    yield* this.#upgrade(sql);
    if (!isFirst || transaction.open?.place !== 'main') return;
    // The transaction has run nothing but its BEGIN, so the client has not seen any results. It is
    // therefore safe to restart it with BEGIN EXCLUSIVE, which takes SQLite's own lock in addition
    // to the server's write lock.
    for (const text of ['ROLLBACK', 'BEGIN EXCLUSIVE']) {
      transaction.replay.clear();
      const { statement } = connection.prepare(Buffer.from(text));
      assertSession(statement !== undefined, `${text} is a statement`);
      try {
        yield* this.#complete(plainCall(statement, noParameters));
      } finally {
        statement.finalize();
      }
    }
  }

  *#beginConcurrent(call: OwnCall): Steps<StatementResult> {
    const context = this.#context;
    // Do everything that can fail first, so that a failed BEGIN does not leave a transaction open.
    const begin = plainCall(this.#planner.plainBegin, textOf(call));
    if (!tryAdmit(context, begin)) yield* admit(context, begin);
    context.transaction.beginConcurrent();
    return yield* this.#complete(begin);
  }

  *#commitConcurrent(call: OwnCall): Steps<StatementResult> {
    const context = this.#context;
    const wasViolated = context.connection.violatesForeignKeys;
    const table = context.transaction.replay.texts.at(-1)?.table;
    try {
      yield* this.#upgrade(call.statement.sql);
      return yield* this.#run(call, { action: 'commit' });
    } catch (error) {
      // If the foreign key constraints held in the transaction's own snapshot but fail at COMMIT,
      // another transaction must have caused the violation, so report it as a conflict.
      const isConflict = sessionSurvives(context, error) && isFailedConstraint(error);
      throw isConflict && !wasViolated ? conflict(context, table) : error;
    }
  }
}

/** Returns the call of a statement that takes all of these parameters, and whose rows are unwanted. */
export function plainCall(statement: Statement, parameters: Parameters): OwnCall {
  return { statement, cursor: new ParameterCursor(parameters), isLast: true, wantsRows: false };
}
