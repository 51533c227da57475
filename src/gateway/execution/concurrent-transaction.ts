import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import { leadingTokens, mainKeyword } from '../../base/sql-kinds.ts';
import { ChosenRowids } from '../../sql/chosen-rowids.ts';
import { outlastsTransaction, type Settings } from '../../sql/connection-settings.ts';
import { isWrite, type Statement } from '../../sql/engine.ts';
import type { RepeatedText } from '../../sql/thread/messages.ts';
import { repeatStatement } from '../../sql/thread/repetition.ts';
import type { Concurrent } from '../../vfs/files/main-file.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot } from '../writes/write-access.ts';
import type { OwnCall, Stopped } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import { sessionSurvives } from './context.ts';
import { readOnThread } from './thread-call.ts';
import type { Control } from './transaction.ts';

/**
 * What has to happen for a statement.
 * - `begin`: it begins a concurrent transaction.
 * - `lock`: the transaction takes the write lock first.
 * - `commit`: the same, and the transaction ends whatever happens.
 * - `run`: it runs as it is.
 */
export type Plan = 'begin' | 'lock' | 'commit' | 'run';

/**
 * How a transaction has come to the head. `moved`: it has kept its pages. `repeated`: it has run
 * again with the same answers. `needsThread`: an SQL thread has to replay it.
 */
export type Arrival = 'moved' | 'repeated' | 'needsThread';

const changesRows: ReadonlySet<string> = new Set(['INSERT', 'REPLACE', 'UPDATE', 'DELETE']);

/**
 * Plans and validates the concurrent transactions of one session. Such a transaction works on the
 * version that was committed at its first statement, without the write lock. When it takes the
 * lock, it becomes an ordinary transaction on the head, in which the client would have seen exactly
 * the same: so it is serializable at its commit.
 */
export class ConcurrentTransaction {
  readonly #context: ExecutionContext;
  readonly #rowids: ChosenRowids;
  #plainBegin: Statement | undefined;

  constructor(context: ExecutionContext) {
    this.#context = context;
    this.#rowids = new ChosenRowids(context.connection);
  }

  /** The statement that SQLite runs for every BEGIN of a concurrent transaction. */
  get plainBegin(): Statement {
    this.#plainBegin ??= this.#context.connection.prepare(Buffer.from('BEGIN')).statement;
    assertSession(this.#plainBegin !== undefined, 'BEGIN is a statement');
    return this.#plainBegin;
  }

  /** The version that the transaction reads. */
  get snapshot(): Version {
    return this.#file().version();
  }

  /** A long read can run by itself on an SQL thread, because the transaction has changed nothing. */
  get readsAlone(): boolean {
    const { connection, transaction } = this.#context;
    return !transaction.replay.hasWritten && connection.transactionState('any') !== 'write';
  }

  /**
   * Whether the transaction should take its snapshot to an SQL thread, as an ordinary one would,
   * when a read makes it move. It has not written to the database, so it must neither wait for the
   * lock nor conflict. If it can have the lock for free, that is better: a later write cannot fail.
   */
  get prefersSnapshot(): boolean {
    if (this.#file().changedPages !== undefined) return false;
    return !(this.#isUnchanged() && this.#context.writeAccess.isFree);
  }

  /** The transaction will stay on its snapshot, which this returns. */
  giveUpValidation(): Version {
    this.#context.transaction.replay.dropChecks();
    return this.snapshot;
  }

  planFor({ cursor, statement }: OwnCall, control: Control): Plan {
    const { limits, sqlThreads, transaction } = this.#context;
    const { replay, state } = transaction;
    const action = control?.action;
    if (state.kind !== 'concurrent') {
      return !transaction.isOpen && action === 'begin' && this.#isAsked(statement)
        ? 'begin'
        : 'run';
    }
    const { changedPages } = this.#file();
    if (action === 'rollback') return 'run';
    if (action === 'commit') return changedPages === undefined ? 'run' : 'commit';
    if (changedPages === undefined && replay.isFull) {
      transaction.limitValidation('none');
      replay.dropChecks();
    }
    const isRead = !isWrite(statement) && !statement.analyzes;
    // With a full record the read moves to a thread, and `prefersSnapshot` decides there.
    if (isRead && changedPages === undefined && sqlThreads !== undefined) return 'run';
    if (replay.isFull || (changedPages ?? 0) > limits.maxConcurrentPages) return 'lock';
    if (isRead || statement.writesTemporaryOnly === true) return 'run';
    if (!changesRows.has(mainKeyword(statement.sql))) return 'lock';
    // All transactions on one version would get the same id, and all but one would lose.
    return this.#rowids.isChosenBy(statement, cursor.rest.types) ? 'lock' : 'run';
  }

  /** Sends the rows of a long read from an SQL thread. The transaction stays on the main thread. */
  *readOnThread(statement: Statement, stopped: Stopped): Steps {
    const { record, transaction } = this.#context;
    transaction.limitValidation('replayOnThread');
    try {
      const isWhole = yield* readOnThread(this.#context, stopped, this.snapshot, (bytes, count) =>
        record.addRows(bytes, count, false),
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
   * @param mayStay false: the main thread has given up the present statement, so it need not replay anything
   * @throws DqliteError "database is locked" after a conflict, and those of `WriteAccess.take`
   */
  *takeLock(mayStay: boolean): Steps<Arrival> {
    const { conditions, connection, database, sqlThreads, tally, transaction, writeAccess } =
      this.#context;
    tally.writes = true;
    try {
      yield* writeAccess.take();
    } catch (error) {
      // The statement has begun: SQLite has rolled back a write with its transaction, and a read may have sent rows that nobody has noted.
      if (sessionSurvives(this.#context, error) && !mayStay) transaction.abort(error);
      throw error;
    }
    const { replay, state } = transaction;
    assertSession(state.kind === 'concurrent', 'a concurrent transaction is open');
    // Also a conflict shows something of the head. The client's next attempt should see that version.
    conditions.dependOn(database.headVersion);
    const isUnchanged = this.#isUnchanged();
    if (!isUnchanged && state.validation === 'none') throw this.conflict(undefined);
    // An idle connection has chosen no version that could keep what SQL threads have read for the transaction.
    const keepsWork = isUnchanged && !connection.autocommit && !connection.idle;
    transaction.serialize(keepsWork);
    let arrival: Arrival = 'moved';
    if (!keepsWork) {
      if (isUnchanged) replay.dropChecks();
      const isShort = mayStay && (isUnchanged || state.validation === 'replay');
      arrival = isShort ? this.#repeat() : 'needsThread';
    }
    if (sqlThreads === undefined) replay.clear();
    else if (arrival !== 'needsThread') replay.dropChecks();
    return arrival;
  }

  /** Aborts the transaction, and returns the error for the client. @param table of the statement whose answer has changed */
  conflict(table: string | undefined): DqliteError {
    const error = lockedSnapshot();
    this.#context.transaction.abort(error);
    this.#context.onConflict(table ?? '');
    return error;
  }

  #file(): Concurrent {
    const { concurrent } = this.#context.connection;
    assertSession(concurrent !== undefined, 'a concurrent transaction is open');
    return concurrent;
  }

  #isAsked({ sql }: Statement): boolean {
    const [, mode] = leadingTokens(sql, 2);
    return mode === 'CONCURRENT' || (mode !== 'EXCLUSIVE' && this.#context.convertsBegin());
  }

  /** No page that the transaction has read or written is another one in the head. */
  #isUnchanged(): boolean {
    const { connection, database } = this.#context;
    const { touched } = connection;
    assertSession(touched !== undefined, 'a concurrent transaction notes its pages');
    return touched.firstChangedIn(database.store, database.head, this.snapshot.number) === 0;
  }

  /** Runs all statements again on the head, as long as that is short. */
  #repeat(): Arrival {
    const { connection, format, repeated, running, sqlThreads, transaction } = this.#context;
    const { texts } = transaction.replay;
    const canMove = sqlThreads !== undefined;
    // This connection cannot return to the settings that the first statements had. That of a thread is new.
    if (lasting(texts[0]?.preconditions.settings) !== lasting(connection.settings)) {
      if (canMove) return 'needsThread';
      throw this.conflict(undefined);
    }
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
    if (failure.code === 'notRepeated') throw this.conflict(present?.table);
    // A thread has more time, waits for the disk, and has other limits.
    if (canMove) return 'needsThread';
    transaction.abort(failure);
    throw failure;
  }
}

function lasting(settings: Settings = []): string {
  return settings.filter(outlastsTransaction).join(';');
}
