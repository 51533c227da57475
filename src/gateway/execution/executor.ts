import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import { onlyReads, pragmaOf, transactionControlOf } from '../../base/sql-kinds.ts';
import { isBlankFrom } from '../../base/sql-statements.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { noParameters, ParameterCursor } from '../../protocol/parameters.ts';
import { type Engine, isWrite, type Prepared, type Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { isFailedConstraint } from '../../sql/sqlite-failures.ts';
import { isLongerThan } from '../../sql/statement-text.ts';
import type { Done } from '../../sql/thread/messages.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import type { ReadConnections } from '../reads/read-connections.ts';
import type { Steps } from '../waiting/task.ts';
import { admit, admitElsewhere, tryAdmit } from './admission.ts';
import type { Answer, Attempt, Call, OwnCall, Stopped, TooLongAttempt } from './attempt.ts';
import { sent, streams, textOf, withoutRows } from './attempt.ts';
import { ConcurrentTransaction } from './concurrent-transaction.ts';
import type { ExecutionContext } from './context.ts';
import { sessionSurvives } from './context.ts';
import { writeOnThread } from './long-write.ts';
import { MainThread } from './main-thread.ts';
import type { Wanted } from './moved-transaction.ts';
import { MovedTransaction } from './moved-transaction.ts';
import { PageFaults } from './page-faults.ts';
import type { PausedRead } from './streamed-reads.ts';
import { StreamedReads } from './streamed-reads.ts';
import { inspectOnThread, readOnThread } from './thread-call.ts';
import type { Control } from './transaction.ts';

/** `run`: the statement runs in this request. `describe`: the client is told about it. */
export type Purpose = 'run' | 'describe';

/** How a read has begun that `readAtOnce` has not answered. */
export type BegunRead = Attempt | PausedRead;

/**
 * Decides where the statements of one session run. Each begins on the main thread: a plain read on
 * a shared read connection, the others on the session's own. One that stops at a page begins again
 * when the page has come. One that takes too long runs again on an SQL thread; its explicit
 * transaction moves with it, and stays there until it ends. A concurrent transaction runs here
 * until it needs the write lock.
 *
 * Every statement that can affect a transaction passes through `#statement`.
 */
export class Executor {
  readonly #context: ExecutionContext;
  readonly #here: MainThread;
  readonly #reads: StreamedReads;
  readonly #concurrent: ConcurrentTransaction;

  constructor(context: ExecutionContext, readers: ReadConnections, engine: Engine) {
    this.#context = context;
    this.#here = new MainThread(context);
    this.#reads = new StreamedReads(context, this.#here, readers, engine);
    this.#concurrent = new ConcurrentTransaction(context);
  }

  /**
   * Begins a plain read on a read connection when it can run now. Nearly all reads are answered here: a generator for each of
   * them would cost a tenth of their time. Give every other result to `queryText`. Undefined: nothing has begun.
   */
  readAtOnce(text: string, parameters: Parameters): BegunRead | undefined {
    const { conditions, transaction } = this.#context;
    const mayBegin = transaction.state.kind === 'none' && conditions.proven;
    return mayBegin ? this.#reads.attemptShared(text, parameters, true) : undefined;
  }

  /**
   * Answers a query that needs no statement of the session's own connection. Undefined: it needs one, so call `run`.
   * @param text the key of `sql` in the caches of read connections. Undefined: no read connection may run it
   */
  *queryText(
    sqlOf: () => Uint8Array,
    text: string | undefined,
    parameters: Parameters,
    begun: BegunRead | undefined,
  ): Steps<Answer | undefined> {
    const { transaction } = this.#context;
    const thread = transaction.thread();
    if (thread !== undefined) {
      const sql = sqlOf();
      const steps = thread.query({ sql, ...parameters });
      return yield* this.#statement(transactionControlOf(sql), steps);
    }
    if (text === undefined || transaction.state.kind !== 'none') return undefined;
    return yield* this.#place({ text, parameters }, begun);
  }

  /** Runs a statement that `compile` has returned. */
  run(call: OwnCall): Steps<Answer> {
    const control = controlOf(call.statement);
    return this.#statement(control, this.#run(call, control));
  }

  /**
   * Runs the statement at `offset`, or several when the transaction is on an SQL thread. Returns where the next one begins.
   * @param dispose gets the compiled statement afterwards, and whether it was the whole text
   */
  *runNext(
    sql: Uint8Array,
    offset: number,
    cursor: ParameterCursor,
    dispose: (statement: Statement, isWholeText: boolean) => void,
  ): Steps<number> {
    const thread = this.#context.transaction.thread();
    if (thread !== undefined) {
      const steps = thread.execute({ sql: sql.subarray(offset), ...cursor.rest });
      const taken = yield* this.#statement(transactionControlOf(sql, offset), steps);
      cursor.skip(taken.types, taken.values);
      return offset + taken.sql;
    }
    const { statement, tail } = yield* this.compile(sql, offset, 'run');
    if (statement === undefined) return sql.length;
    try {
      yield* this.run({ statement, cursor, isLast: isBlankFrom(sql, tail), wantsRows: false });
    } finally {
      dispose(statement, offset === 0 && tail >= sql.length);
    }
    return tail;
  }

  /** Whether the first statement from `offset` on is compiled on an SQL thread: it is long, or its transaction is there. */
  compilesElsewhere(sql: Uint8Array, offset: number): boolean {
    const { limits, sqlThreads } = this.#context;
    if (this.#context.transaction.thread() !== undefined) return true;
    if (sqlThreads === undefined || !isLongerThan(sql, offset, limits.maxTextBytesHere))
      return false;
    // Only comments can make a BEGIN long, and it has to run on the session's own connection.
    return transactionControlOf(sql, offset) === undefined;
  }

  /** Compiles the first statement from `offset` on. @throws DqliteError */
  *compile(sql: Uint8Array, offset: number, purpose: Purpose): Steps<Prepared> {
    const { record, transaction } = this.#context;
    const { kind } = transaction.state;
    if (kind === 'aborted') transaction.admitCompile(transactionControlOf(sql, offset));
    // This pragma acts while it is compiled, and needs the lock that a converted BEGIN IMMEDIATE has not taken.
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

  /** Replaces the content of the database, outside of a transaction. @param make is called with the write lock */
  replaceContent(make: () => PublishSteps): Steps {
    return this.#statement(undefined, this.#replaceContent(make));
  }

  /** Does the work of one statement, and reports its end to the transaction. */
  *#statement<Result>(control: Control, steps: Steps<Result>): Steps<Result> {
    const { running, transaction } = this.#context;
    let result: Result;
    try {
      result = yield* steps;
    } catch (error) {
      // Any other error ends the session, the engine or the process, and the transaction with it.
      if (error instanceof DqliteError) transaction.failed(control, running.explain(error));
      throw error;
    }
    transaction.succeeded(control);
    return result;
  }

  *#run(call: OwnCall, control: Control): Steps<Answer> {
    if (!this.#context.transaction.admit(control)) return withoutRows;
    const plan = this.#concurrent.planFor(call, control);
    if (plan === 'begin') return yield* this.#beginConcurrent(call);
    if (plan === 'commit') return yield* this.#commitConcurrent(call);
    if (plan === 'lock') yield* this.#takeLock(call.statement.sql);
    const thread = this.#context.transaction.thread();
    if (thread === undefined) return (yield* this.#place(call, undefined)) ?? withoutRows;
    if (call.wantsRows) return yield* thread.query(textOf(call));
    yield* thread.execute(textOf(call));
    return withoutRows;
  }

  *#lockAtOnce(sql: Uint8Array): Steps {
    const { connection, transaction } = this.#context;
    const isFirst = transaction.replay.texts.length <= 1;
    yield* this.#takeLock(sql);
    if (!isFirst || transaction.state.kind !== 'local') return;
    // The client has seen nothing yet, so SQLite's transaction can begin again, with its own lock.
    for (const text of ['ROLLBACK', 'BEGIN EXCLUSIVE']) {
      transaction.replay.clear();
      const { statement } = connection.prepare(Buffer.from(text));
      assertSession(statement !== undefined, `${text} is a statement`);
      const cursor = new ParameterCursor(noParameters);
      try {
        yield* this.#place({ statement, cursor, isLast: true, wantsRows: false }, undefined);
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
    const inspecting = this.#inspect(sql.subarray(offset));
    const { details, taken } = yield* this.#statement(undefined, inspecting);
    if (details === undefined) throw DqliteError.of('engineRestarted');
    const tail = offset + taken.sql;
    return { statement: new RemoteStatement(sql.slice(offset, tail), details), tail };
  }

  /** Returns undefined if the statement expands so much that an SQL thread has to compile it. */
  #compileHere(sql: Uint8Array, offset: number, purpose: Purpose): Prepared | undefined {
    const { connection, sqlThreads } = this.#context;
    if (purpose === 'describe') this.#reads.catchUp();
    const prepared =
      sqlThreads === undefined
        ? connection.prepare(sql, offset)
        : connection.prepareBriefly(sql, offset);
    // The answer of a run does not depend on the schema that the compiler saw: SQLite compares it with that of the version it reads.
    if (purpose === 'run') connection.takeDependency();
    return prepared;
  }

  *#replaceContent(make: () => PublishSteps): Steps {
    this.#context.transaction.admit(undefined);
    yield* admitElsewhere(this.#context, true, undefined);
    yield* this.#context.commits.publish(make());
  }

  /** Finds the place where a statement reaches its end. Undefined: a read connection has refused it. */
  *#place(first: Call, begun: BegunRead | undefined): Steps<Answer | undefined> {
    const context = this.#context;
    const isStream = streams(first);
    let call = first;
    let faults: PageFaults | undefined;
    for (let attempt = begun; ; attempt = undefined) {
      if (attempt === undefined) {
        if (!tryAdmit(context, call)) yield* admit(context, call);
        const mayFault = faults?.mayFault ?? true;
        if (isStream || 'text' in call) attempt = this.#reads.attempt(call, mayFault);
        else attempt = this.#here.attempt(call, mayFault);
      }
      if (attempt.kind === 'paused') attempt = yield* this.#reads.finish(attempt);
      if (attempt.kind === 'done') return attempt;
      if (attempt.kind === 'refused') return undefined;
      if (attempt.kind === 'tooLong') return yield* this.#move(call, attempt);
      faults ??= new PageFaults(context);
      if (!(yield* faults.fetch(attempt.slot))) return yield* this.#move(call, attempt);
      // The first attempt has taken the statement's parameters from those of the request.
      if ('cursor' in call)
        call = { ...call, cursor: new ParameterCursor(attempt.stopped.text), isLast: true };
    }
  }

  /** Runs a statement on an SQL thread that the main thread has given up. */
  *#move(call: Call, { stopped, pinned }: Omit<TooLongAttempt, 'kind'>): Steps<Answer> {
    const context = this.#context;
    const { kind } = context.transaction.state;
    const wantsRows = 'text' in call || call.wantsRows;
    const wanted = streams(call) ? 'stream' : wantsRows ? 'rows' : 'counts';
    try {
      if (kind === 'concurrent' && 'statement' in call) {
        return yield* this.#moveConcurrent(call.statement, stopped, wanted);
      }
      if (kind === 'local') {
        const moved = new MovedTransaction(context);
        yield* moved.start(stopped.text.sql, stopped.version);
        return yield* moved.resume(stopped, wanted);
      }
      if (wanted !== 'stream') return yield* writeOnThread(context, stopped, wantsRows);
      yield* readOnThread(context, stopped, pinned ?? context.database.committed);
      return sent;
    } finally {
      if (pinned !== undefined) context.database.unpin(pinned);
    }
  }

  /** Describes the first statement of a text on an SQL thread. An open transaction may be there afterwards. */
  *#inspect(sql: Uint8Array): Steps<Done> {
    const context = this.#context;
    const { connection, transaction } = context;
    const text = { sql, ...noParameters };
    if (transaction.state.kind === 'concurrent') {
      const concurrent = this.#concurrent;
      const isRead = onlyReads(sql);
      if (isRead && concurrent.readsAlone) {
        return (yield* inspectOnThread(context, text, concurrent.snapshot)).done;
      }
      if ((isRead || pragmaOf(sql) !== undefined) && concurrent.prefersSnapshot) {
        return yield* new MovedTransaction(context).start(sql, concurrent.giveUpValidation());
      }
      yield* this.#takeLock(sql);
    }
    const thread = transaction.thread();
    if (thread !== undefined) return yield* thread.inspect(text);
    if (!transaction.isOpen) return (yield* inspectOnThread(context, text)).done;
    return yield* new MovedTransaction(context).start(sql, connection.version);
  }

  *#beginConcurrent(call: OwnCall): Steps<Answer> {
    const context = this.#context;
    // Everything that can fail comes first, so that a refused BEGIN leaves no transaction behind.
    const statement = this.#concurrent.plainBegin;
    const begin = { ...call, statement, cursor: new ParameterCursor(textOf(call)), isLast: true };
    if (!tryAdmit(context, begin)) yield* admit(context, begin);
    context.transaction.beginConcurrent();
    return (yield* this.#place(begin, undefined)) ?? withoutRows;
  }

  *#commitConcurrent(call: OwnCall): Steps<Answer> {
    const { connection, transaction } = this.#context;
    const wasViolated = connection.violatesForeignKeys;
    const table = transaction.replay.texts.at(-1)?.table;
    try {
      yield* this.#takeLock(call.statement.sql);
      return yield* this.#run(call, { action: 'commit' });
    } catch (error) {
      // A foreign key that held on the snapshot is violated because of another transaction.
      const isConflict =
        sessionSurvives(this.#context, error) && isFailedConstraint(error) && !wasViolated;
      throw isConflict ? this.#concurrent.conflict(table) : error;
    }
  }

  /** Makes the concurrent transaction an ordinary one, here or on an SQL thread. @param sql the statement that comes next */
  *#takeLock(sql: Uint8Array): Steps {
    if ((yield* this.#concurrent.takeLock(true)) !== 'needsThread') return;
    const moved = new MovedTransaction(this.#context);
    yield* this.#unlessConflict(moved, moved.start(sql, this.#context.database.head));
  }

  *#moveConcurrent(statement: Statement, stopped: Stopped, wanted: Wanted): Steps<Answer> {
    const concurrent = this.#concurrent;
    if (wanted === 'stream' && concurrent.readsAlone) {
      yield* concurrent.readOnThread(statement, stopped);
      return sent;
    }
    const moved = new MovedTransaction(this.#context);
    if (!isWrite(statement) && concurrent.prefersSnapshot) {
      yield* moved.start(stopped.text.sql, concurrent.giveUpValidation());
      return yield* moved.resume(stopped, wanted);
    }
    yield* concurrent.takeLock(false);
    yield* this.#unlessConflict(moved, moved.start(stopped.text.sql, this.#context.database.head));
    return yield* this.#unlessConflict(moved, moved.resume(stopped, wanted));
  }

  /** Waits for a thread that repeats work of a concurrent transaction on a newer version, where another answer is a conflict. */
  *#unlessConflict<Result>(moved: MovedTransaction, steps: Steps<Result>): Steps<Result> {
    try {
      return yield* steps;
    } catch (error) {
      throw moved.differsIn === undefined ? error : this.#concurrent.conflict(moved.differsIn);
    }
  }
}

function controlOf(statement: Statement): Control {
  const mayControl = statement.controls || statement instanceof RemoteStatement;
  return mayControl ? transactionControlOf(statement.sql) : undefined;
}
