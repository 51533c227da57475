import { DqliteError } from '../../base/errors.ts';
import { onlyReads, pragmaOf } from '../../base/sql-kinds.ts';
import { isBlankFrom } from '../../base/sql-statements.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { noParameters, ParameterCursor } from '../../protocol/parameters.ts';
import type { Engine, Prepared, Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { isFailedConstraint } from '../../sql/sqlite-failures.ts';
import { isLongerThan } from '../../sql/statement-text.ts';
import type { Done } from '../../sql/thread/messages.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { ReadConnections } from '../reads/read-connections.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot } from '../writes/write-access.ts';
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

/** `run`: the statement runs in this request. `describe`: the client is told about it. */
export type Purpose = 'run' | 'describe';

/** How a read has begun that `readAtOnce` has not answered. */
export type BegunRead = Attempt | PausedRead;

/**
 * Decides where the statements of one session run. Each begins on the main thread: a plain read on a shared read connection, the others on
 * the session's own. One that stops at a page begins again when the page has come. One that takes too long runs again on an SQL thread;
 * its explicit transaction moves with it, and stays there until it ends. A concurrent transaction runs here until it needs the write lock.
 */
export class Executor {
  readonly #context: ExecutionContext;
  readonly #here: MainThread;
  readonly #reads: StreamedReads;
  readonly #concurrent: ConcurrentTransaction;
  #moved: MovedTransaction | undefined;

  constructor(context: ExecutionContext, readers: ReadConnections, engine: Engine) {
    this.#context = context;
    this.#here = new MainThread(context);
    this.#reads = new StreamedReads(context, this.#here, readers, engine);
    this.#concurrent = new ConcurrentTransaction(context, this.#here);
  }

  /** An explicit transaction is open, here or on an SQL thread. */
  get inTransaction(): boolean {
    return (
      this.#moved !== undefined || this.#concurrent.isLost || !this.#context.connection.autocommit
    );
  }

  /**
   * Begins a plain read on a read connection when it can run now. Nearly all reads are answered here: a generator for each of
   * them would cost a tenth of their time. Give every other result to `queryText`. Undefined: nothing has begun.
   */
  readAtOnce(text: string, parameters: Parameters): BegunRead | undefined {
    const mayBegin =
      this.#moved === undefined && !this.#concurrent.isLost && this.#context.conditions.proven;
    return mayBegin ? this.#reads.attemptShared(text, parameters, true) : undefined;
  }

  /**
   * Answers a query that needs no statement of the session's own connection. Undefined: it needs one, so call `run`.
   * @param text the key of `sql` in the caches of read connections. Undefined: no read connection may run it
   */
  *queryText(
    sql: () => Uint8Array,
    text: string | undefined,
    parameters: Parameters,
    begun: BegunRead | undefined,
  ): Steps<Answer | undefined> {
    if (this.#moved !== undefined) return yield* this.#moved.query({ sql: sql(), ...parameters });
    if (text === undefined || this.#concurrent.isLost) return undefined;
    return yield* this.#place({ text, parameters }, begun);
  }

  /** Runs a statement that `compile` has returned. */
  *run(call: OwnCall): Steps<Answer> {
    const plan = this.#moved === undefined ? this.#concurrent.planFor(call) : 'run';
    if (plan === 'done') return withoutRows;
    if (plan === 'begin') return yield* this.#beginConcurrent(call);
    if (plan === 'commit') return yield* this.#commitConcurrent(call);
    if (plan === 'lock') yield* this.#takeLock(call.statement.sql);
    const moved = this.#moved;
    if (moved === undefined) return (yield* this.#place(call, undefined)) ?? withoutRows;
    if (call.wantsRows) return yield* moved.query(textOf(call));
    yield* moved.execute(textOf(call));
    return withoutRows;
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
    if (this.#moved !== undefined) {
      const taken = yield* this.#moved.execute({ sql: sql.subarray(offset), ...cursor.rest });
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
    if (this.#moved !== undefined) return true;
    return sqlThreads !== undefined && isLongerThan(sql, offset, limits.maxTextBytesHere);
  }

  /** Compiles the first statement from `offset` on. @throws DqliteError */
  *compile(sql: Uint8Array, offset: number, purpose: Purpose): Steps<Prepared> {
    const { connection, record } = this.#context;
    // This pragma acts while it is compiled, and needs the lock that a converted BEGIN IMMEDIATE has not taken.
    if (connection.concurrent !== undefined && pragmaOf(sql, offset)?.name === 'delete_database') {
      yield* this.#lockAtOnce(sql.subarray(offset));
    }
    try {
      return yield* this.#compile(sql, offset, purpose);
    } catch (error) {
      record.failedToCompile(sql.subarray(offset), error);
      throw error;
    }
  }

  *#lockAtOnce(sql: Uint8Array): Steps {
    if (this.#context.record.buffer.texts.length > 1) return yield* this.#takeLock(sql);
    this.rollBack();
    const cursor = new ParameterCursor(noParameters);
    try {
      yield* this.runNext(Buffer.from('BEGIN EXCLUSIVE'), 0, cursor, (statement) =>
        statement.finalize(),
      );
    } catch (error) {
      this.#concurrent.isLost = true;
      throw error;
    }
  }

  *#compile(sql: Uint8Array, offset: number, purpose: Purpose): Steps<Prepared> {
    const { connection } = this.#context;
    if (this.compilesElsewhere(sql, offset) && !isBlankFrom(sql, offset)) {
      const { details, taken } = yield* this.#inspect(sql.subarray(offset));
      if (details === undefined) throw DqliteError.of('engineRestarted');
      const tail = offset + taken.sql;
      return { statement: new RemoteStatement(sql.slice(offset, tail), details), tail };
    }
    if (purpose === 'describe') this.#reads.catchUp();
    const prepared = connection.prepare(sql, offset);
    // The answer of a run does not depend on the schema that the compiler saw: SQLite compares it with that of the version it reads.
    if (purpose === 'run') connection.takeDependency();
    return prepared;
  }

  /** Replaces the content of the database, outside of a transaction. @param make is called with the write lock */
  *replaceContent(make: () => PublishSteps): Steps {
    const { commits, writeAccess } = this.#context;
    try {
      yield* admitElsewhere(this.#context, true, undefined);
      yield* commits.publish(make());
    } finally {
      writeAccess.settle();
    }
  }

  /** Rolls back the open transaction. */
  rollBack(): void {
    this.#concurrent.isLost = false;
    if (this.#moved === undefined) this.#here.rollBack(false);
    else this.#moved.end();
  }

  /** The session ends. Makes no call into the engine, which may have failed. */
  close(): void {
    this.#moved?.abandon();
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
    const wantsRows = 'text' in call || call.wantsRows;
    const wanted = streams(call) ? 'stream' : wantsRows ? 'rows' : 'counts';
    try {
      const { concurrent } = context.connection;
      if (concurrent !== undefined && 'statement' in call) {
        return yield* this.#moveConcurrent(call.statement, stopped, wanted, concurrent.version());
      }
      if (!context.record.buffer.isEmpty) {
        const moved = this.#beginMove();
        yield* moved.repeat(this.#here, stopped.text.sql, stopped.version);
        return yield* moved.resume(stopped, wanted);
      }
      if (wanted !== 'stream') return yield* writeOnThread(context, stopped, wantsRows);
      yield* readOnThread(context, stopped, pinned ?? context.database.committed);
      return sent;
    } finally {
      if (pinned !== undefined) context.database.unpin(pinned);
    }
  }

  /** Describes the first statement of a text on an SQL thread. An open transaction is there afterwards. */
  *#inspect(sql: Uint8Array): Steps<Done> {
    const { connection } = this.#context;
    const text = { sql, ...noParameters };
    const isConcurrent = connection.concurrent !== undefined;
    const isAlone =
      connection.autocommit || (isConcurrent && this.#concurrent.readsAlone && onlyReads(sql));
    if (isConcurrent && !isAlone) yield* this.#takeLock(sql);
    if (this.#moved !== undefined) return yield* this.#moved.inspect(text);
    if (isAlone) return (yield* inspectOnThread(this.#context, text)).done;
    return yield* this.#beginMove().repeat(this.#here, sql, connection.version);
  }

  *#beginConcurrent(call: OwnCall): Steps<Answer> {
    const { connection, record } = this.#context;
    try {
      return (
        (yield* this.#place({ ...call, statement: this.#concurrent.begin() }, undefined)) ??
        withoutRows
      );
    } catch (error) {
      if (connection.autocommit) record.end();
      throw error;
    }
  }

  /** Libraries do not roll back after a COMMIT that has failed, so a failure ends the transaction. */
  *#commitConcurrent(call: OwnCall): Steps<Answer> {
    const { connection, record } = this.#context;
    const wasViolated = connection.violatesForeignKeys;
    const table = record.buffer.texts.at(-1)?.table;
    try {
      yield* this.#takeLock(call.statement.sql);
      return yield* this.run(call);
    } catch (error) {
      // As in SQLite, the client may still mend a violation that is its own.
      if (!sessionSurvives(this.#context, error) || (wasViolated && isFailedConstraint(error)))
        throw error;
      this.rollBack();
      if (!isFailedConstraint(error)) throw error;
      this.#context.onConflict(table ?? '');
      throw lockedSnapshot();
    }
  }

  /** Makes the concurrent transaction an ordinary one, here or on an SQL thread. @param sql the statement that comes next */
  *#takeLock(sql: Uint8Array): Steps {
    if ((yield* this.#concurrent.takeLock(true)) !== 'needsThread') return;
    const moved = this.#beginMove();
    yield* this.#unlessConflict(moved, moved.repeat(this.#here, sql, this.#context.database.head));
  }

  *#moveConcurrent(
    statement: Statement,
    stopped: Stopped,
    wanted: Wanted,
    version: Version,
  ): Steps<Answer> {
    if (wanted === 'stream' && this.#concurrent.readsAlone) {
      yield* this.#concurrent.readOnThread(statement, stopped, version);
      return sent;
    }
    yield* this.#concurrent.takeLock(false);
    const moved = this.#beginMove();
    yield* this.#unlessConflict(
      moved,
      moved.repeat(this.#here, stopped.text.sql, this.#context.database.head),
    );
    return yield* this.#unlessConflict(moved, moved.resume(stopped, wanted));
  }

  /** Waits for a thread that repeats work of a concurrent transaction on a newer version, where another answer is a conflict. */
  *#unlessConflict<Result>(moved: MovedTransaction, steps: Steps<Result>): Steps<Result> {
    try {
      return yield* steps;
    } catch (error) {
      throw moved.differsIn === undefined ? error : this.#concurrent.lose(moved.differsIn);
    }
  }

  #beginMove(): MovedTransaction {
    this.#moved = new MovedTransaction(this.#context, () => {
      this.#moved = undefined;
    });
    return this.#moved;
  }
}
