import { assert } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import { leadingTokens, mainKeyword, transactionControlOf } from '../../base/sql-kinds.ts';
import { ChosenRowids } from '../../sql/chosen-rowids.ts';
import { outlastsTransaction, type Settings } from '../../sql/connection-settings.ts';
import type { Statement } from '../../sql/engine.ts';
import type { RepeatedText } from '../../sql/thread/messages.ts';
import { repeatStatement } from '../../sql/thread/repetition.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot } from '../writes/write-access.ts';
import type { OwnCall, Stopped } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import { sessionSurvives } from './context.ts';
import type { MainThread } from './main-thread.ts';
import { readOnThread } from './thread-call.ts';

/**
 * What has to happen for a statement. `begin`: it begins a concurrent transaction. `lock`: the transaction takes the write lock first.
 * `commit`: the same, and the transaction ends whatever happens. `done`: nothing is left to do. `run`: it runs as it is.
 */
export type Plan = 'begin' | 'lock' | 'commit' | 'done' | 'run';

/**
 * How a transaction has come to the head. `moved`: it has kept its pages. `repeated`: it has run again with the same answers.
 * `needsThread`: it is rolled back, and an SQL thread has to repeat it.
 */
export type Arrival = 'moved' | 'repeated' | 'needsThread';

const changesRows: ReadonlySet<string> = new Set(['INSERT', 'REPLACE', 'UPDATE', 'DELETE']);

/**
 * The concurrent transactions of one session. Such a transaction works on the version that was committed at its first statement, without
 * the write lock. When it takes the lock, it becomes an ordinary transaction on the head, in which the client would have seen exactly the
 * same: so it is serializable at its commit.
 */
export class ConcurrentTransaction {
  /** The transaction has lost a conflict, and the client has not ended it yet. Its next statements must not run on their own. */
  isLost = false;
  readonly #context: ExecutionContext;
  readonly #here: MainThread;
  readonly #rowids: ChosenRowids;
  #plainBegin: Statement | undefined;
  /** The record had no capacity for all reads, so only unchanged pages can prove the transaction. */
  #hasForgotten = false;

  constructor(context: ExecutionContext, here: MainThread) {
    this.#context = context;
    this.#here = here;
    this.#rowids = new ChosenRowids(context.connection);
  }

  /** A long read can run by itself on an SQL thread: the thread needs nothing of the transaction but its version. */
  get readsAlone(): boolean {
    const { connection, record } = this.#context;
    return (
      !record.buffer.hasWritten &&
      !connection.hasTemporary &&
      connection.concurrent?.changedPages === undefined
    );
  }

  /** @throws DqliteError "database is locked" in a transaction that has lost */
  planFor({ cursor, statement }: OwnCall): Plan {
    const { connection, limits, record } = this.#context;
    const { concurrent } = connection;
    const action = statement.controls ? transactionControlOf(statement.sql)?.action : undefined;
    if (this.isLost) {
      this.isLost = action !== 'begin' && action !== 'commit' && action !== 'rollback';
      if (action === 'rollback') return 'done';
      if (action !== 'begin') throw lockedSnapshot();
    }
    if (concurrent === undefined) {
      return action === 'begin' && connection.autocommit && this.#isAsked(statement)
        ? 'begin'
        : 'run';
    }
    const { changedPages } = concurrent;
    if (changedPages === undefined && record.buffer.isFull) {
      this.#hasForgotten = true;
      record.buffer.dropChecks();
    }
    if (action === 'rollback') {
      // At once: with a full record the statement would move, and so take the lock.
      this.#here.rollBack(false);
      return 'done';
    }
    if (action === 'commit') return changedPages === undefined ? 'run' : 'commit';
    if (record.buffer.isFull || (changedPages ?? 0) > limits.maxConcurrentPages) return 'lock';
    if (statement.readOnly && !statement.analyzes) return 'run';
    if (!changesRows.has(mainKeyword(statement.sql))) return 'lock';
    // All transactions on one version would get the same id, and all but one would lose.
    return this.#rowids.isChosenBy(statement, cursor.rest.types) ? 'lock' : 'run';
  }

  /** The next transaction is concurrent. Returns the statement that begins it. */
  begin(): Statement {
    const { connection } = this.#context;
    this.#plainBegin ??= connection.prepare(Buffer.from('BEGIN')).statement;
    assert(this.#plainBegin !== undefined, 'BEGIN is a statement');
    this.#hasForgotten = false;
    connection.beginConcurrent();
    return this.#plainBegin;
  }

  /** Sends the rows of a long read from an SQL thread. The transaction stays on the main thread. */
  *readOnThread(statement: Statement, stopped: Stopped, version: Version): Steps {
    const { record } = this.#context;
    record.buffer.hasLongRead = true;
    try {
      const isWhole = yield* readOnThread(this.#context, stopped, version, (bytes, rowCount) =>
        record.addRows(bytes, rowCount, false),
      );
      if (isWhole) record.addRows(new Uint8Array(0), 0, true);
      record.ran(statement, stopped.text, true);
    } catch (error) {
      if (sessionSurvives(this.#context, error))
        record.failed(statement, stopped.text, true, error);
      throw error;
    }
  }

  /**
   * Takes the write lock, and brings the transaction to the head.
   * @param mayStay false: the main thread has given up the present statement, so the main thread need not repeat anything
   * @throws DqliteError "database is locked" after a conflict, and those of `WriteAccess.take`
   */
  *takeLock(mayStay: boolean): Steps<Arrival> {
    const { conditions, connection, database, record, sqlThreads, tally, writeAccess } =
      this.#context;
    tally.writes = true;
    try {
      yield* writeAccess.take();
    } catch (error) {
      // The statement has begun: SQLite has rolled back a write with its transaction, and a read may have sent rows that nobody has noted.
      if (sessionSurvives(this.#context, error) && !mayStay) this.#giveUp();
      throw error;
    }
    writeAccess.keepToEnd();
    // Also a conflict shows something of the head. The client's next attempt should see that version.
    conditions.dependOn(database.headVersion);
    const isUnchanged = this.#isUnchanged();
    if (!isUnchanged && this.#hasForgotten) throw this.lose(undefined);
    let arrival: Arrival = 'moved';
    // An idle connection has chosen no version that could keep what SQL threads have read for the transaction.
    if (isUnchanged && !connection.autocommit && !connection.idle) connection.continueOnHead();
    else {
      if (isUnchanged && !mayStay) record.buffer.dropChecks();
      this.#here.rollBack(true);
      connection.endConcurrent();
      arrival = mayStay ? this.#repeat() : 'needsThread';
    }
    if (sqlThreads === undefined) record.buffer.clear();
    else if (arrival !== 'needsThread') record.buffer.dropChecks();
    return arrival;
  }

  /** The transaction has lost a conflict. Returns the error for the client. @param table of the statement whose answer has changed */
  lose(table: string | undefined): DqliteError {
    this.#giveUp();
    this.#context.record.movesEarly = false;
    this.#context.onConflict(table ?? '');
    return lockedSnapshot();
  }

  #giveUp(): void {
    const { record, writeAccess } = this.#context;
    this.#here.rollBack(false);
    record.end();
    writeAccess.settle();
    this.isLost = true;
  }

  #isAsked({ sql }: Statement): boolean {
    const [, mode] = leadingTokens(sql, 2);
    return mode === 'CONCURRENT' || (mode !== 'EXCLUSIVE' && this.#context.convertsBegin());
  }

  /** No page that the transaction has read or written is another one in the head. */
  #isUnchanged(): boolean {
    const { connection, database } = this.#context;
    const { concurrent, touched } = connection;
    assert(concurrent !== undefined && touched !== undefined, 'a concurrent transaction is open');
    return touched.firstChangedIn(database.store, database.head, concurrent.version().number) === 0;
  }

  /** Runs all statements again on the head, as long as that is short. */
  #repeat(): Arrival {
    const { connection, format, record, repeated, running, sqlThreads } = this.#context;
    const { hasLongRead, texts } = record.buffer;
    const canMove = sqlThreads !== undefined;
    // This connection cannot return to the settings that the first statements had. That of a thread is new.
    const hasOtherSettings =
      lasting(texts[0]?.preconditions.settings) !== lasting(connection.settings);
    if (canMove && (hasLongRead || hasOtherSettings)) return 'needsThread';
    if (hasOtherSettings) throw this.lose(undefined);
    const counts = connection.counts();
    let present: RepeatedText | undefined;
    let failure: DqliteError | undefined;
    let drift = 0n;
    running.start(canMove);
    connection.leavesForPages = canMove;
    try {
      for (const text of texts) {
        if (present !== undefined && running.mustStop()) throw DqliteError.of('interrupted');
        present = text;
        connection.confined = canMove && text.hasLongSteps;
        drift = repeatStatement(connection, text, format, drift, repeated);
      }
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      failure = error;
    } finally {
      running.stop();
      connection.takeAbsentSlot();
      connection.leavesForPages = false;
      connection.confined = false;
      connection.releaseSeed();
      connection.setCounts(counts);
    }
    if (failure === undefined) return 'repeated';
    if (failure.code === 'notRepeated') throw this.lose(present?.table);
    // A thread has more time, waits for the disk, and has other limits.
    if (canMove) return 'needsThread';
    this.#giveUp();
    throw failure;
  }
}

function lasting(settings: Settings = []): string {
  return settings.filter(outlastsTransaction).join(';');
}
