import { assertSession } from '../../../base/assert.ts';
import type { DqliteError } from '../../../base/errors.ts';
import { atFirstToken } from '../../../base/sql-statements.ts';
import { mayWrite, type Statement } from '../../../sql/engine.ts';
import type { Concurrent } from '../../../vfs/files/main-file.ts';
import type { Version } from '../../../vfs/versions/version.ts';
import type { Steps } from '../../waiting/task.ts';
import { lockedSnapshot } from '../../writes/write-access.ts';
import type { OwnCall } from '../attempt.ts';
import type { ExecutionContext } from '../context.ts';
import { sessionSurvives } from '../context.ts';
import { validateHere } from '../replay-here.ts';
import type { Control } from '../transaction.ts';
import { ChosenRowids } from './chosen-rowids.ts';

/**
 * How the executor must handle a statement.
 * - `begin`: start a concurrent transaction.
 * - `lock`: take the write lock before running the statement.
 * - `reserve`: reserve the statement's rowids, or take the write lock if that is not possible.
 * - `commit`: take the write lock, and end the transaction whatever the outcome.
 * - `run`: run the statement with no extra steps.
 */
export type Plan = 'begin' | 'lock' | 'reserve' | 'commit' | 'run';

/**
 * How a concurrent transaction was rebased onto the head (the newest version of the database).
 * - `moved`: no other transaction had changed the pages that it used, so its work was kept as is.
 * - `repeated`: it was replayed and produced the same results.
 * - `needsThread`: it still has to be replayed, on an SQL thread.
 */
export type RebaseResult = 'moved' | 'repeated' | 'needsThread';

/**
 * Plans and validates a session's concurrent transactions. A concurrent transaction runs without
 * the write lock, and reads the version that was committed when its first statement ran. Once it
 * takes the lock, it becomes an ordinary transaction on the head (the newest version), provided
 * that the client would have seen exactly the same results there. Transactions are therefore
 * serializable in commit order.
 */
export class ConcurrentTransaction {
  readonly #context: ExecutionContext;
  readonly #rowids: ChosenRowids;
  #plainBegin: Statement | undefined;

  constructor(context: ExecutionContext) {
    this.#context = context;
    this.#rowids = new ChosenRowids(context.connection);
  }

  /** The plain BEGIN that SQLite actually runs when a client starts a concurrent transaction. */
  get plainBegin(): Statement {
    this.#plainBegin ??= this.#context.connection.prepare(Buffer.from('BEGIN')).statement;
    assertSession(this.#plainBegin !== undefined, 'BEGIN is a statement');
    return this.#plainBegin;
  }

  /** The version that the transaction reads. */
  get snapshot(): Version {
    return this.#file().version();
  }

  /**
   * When a read forces this concurrent transaction onto an SQL thread, the transaction must either
   * keep its snapshot, as an ordinary transaction would, or take the write lock. This is true if it
   * should keep the snapshot.
   *
   * Holding the lock guarantees that a later write will not conflict. However, a transaction that
   * has only read must never wait for the lock or fail with a conflict, so it takes the lock only
   * if the lock is free and none of the pages that it read has changed.
   */
  get prefersSnapshot(): boolean {
    const { connection, transaction } = this.#context;
    if (this.#file().changedPages !== undefined) return false;
    // Stopping the read may have rolled back the writes (see `Connection.takeLostSnapshot`).
    if (connection.autocommit && transaction.replay.hasWritten) return false;
    return !(this.#isUnchanged() && this.#context.writeAccess.isFree);
  }

  /**
   * Ties the transaction to its current snapshot, so that it can no longer be rebased onto a newer
   * version. Returns that snapshot.
   */
  giveUpValidation(): Version {
    this.#context.transaction.replay.dropChecks();
    return this.snapshot;
  }

  planFor({ cursor, statement }: OwnCall, control: Control): Plan {
    const { limits, sqlThreads, transaction } = this.#context;
    const { replay, state } = transaction;
    const action = control?.action;
    if (state.kind !== 'concurrent') {
      return !transaction.isOpen && action === 'begin' && this.#startsConcurrent(statement)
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
    const isRead = !mayWrite(statement);
    // A read does not need the write lock, even if the buffer that records the transaction's
    // statements for replay is full. A full buffer instead makes the transaction move to an SQL
    // thread, and `prefersSnapshot` then decides whether it takes the lock.
    if (isRead && changedPages === undefined && sqlThreads !== undefined) return 'run';
    if (replay.isFull || (changedPages ?? 0) > limits.maxConcurrentPages) return 'lock';
    if (isRead || statement.writesTemporaryOnly === true) return 'run';
    if (!statement.changesRows) return 'lock';
    // If SQLite chose the rowid without the write lock, concurrent transactions on the same snapshot
    // would all get the same one, and all but one of them would conflict.
    return this.#rowids.isChosenBy(statement, cursor.rest.types) ? 'reserve' : 'run';
  }

  /**
   * Takes the write lock and rebases the transaction onto the newest version of the database.
   * @param mayStay whether the transaction may be replayed on the main thread. Pass false if the
   * current statement has already been abandoned there, since it then has to run on an SQL thread
   * anyway
   * @throws DqliteError "database is locked" on a conflict, and the errors of `WriteAccess.take`
   */
  *takeLock(mayStay: boolean): Steps<RebaseResult> {
    const { conditions, connection, database, sqlThreads, tally, transaction, writeAccess } =
      this.#context;
    tally.writes = true;
    try {
      yield* writeAccess.take();
    } catch (error) {
      // `mayStay` is false if the current statement had already started and was abandoned. The
      // transaction then cannot continue: interrupting a write made SQLite roll the transaction
      // back, and a read may have sent rows that were not recorded for replay.
      if (sessionSurvives(this.#context, error) && !mayStay) transaction.abort(error);
      throw error;
    }
    const { replay, state } = transaction;
    assertSession(state.kind === 'concurrent', 'a concurrent transaction is open');
    // Even a conflict error reveals something about the newest version of the database, which Raft
    // may not have committed yet. Delay the response until that version is committed, so that the
    // client's retry will read it.
    conditions.dependOn(database.headVersion);
    if (!database.mayRebase(this.snapshot)) throw this.conflict(undefined);
    const lostIn = this.#context.ids.lostIn();
    if (lostIn !== undefined) throw this.conflict(lostIn);
    const isUnchanged = this.#isUnchanged();
    if (!isUnchanged && state.validation === 'none') throw this.conflict(undefined);
    // If all of the transaction's reads ran on SQL threads, this connection is idle and has no
    // snapshot to carry over to the new version.
    const keepsWork = isUnchanged && !connection.autocommit && !connection.idle;
    transaction.serialize(keepsWork);
    let arrival: RebaseResult = 'moved';
    if (!keepsWork) {
      if (isUnchanged) replay.dropChecks();
      const isShort = mayStay && (isUnchanged || state.validation === 'replay');
      arrival = isShort ? this.#context.ids.replay(() => this.#repeat()) : 'needsThread';
    }
    if (sqlThreads === undefined) replay.clear();
    else if (arrival !== 'needsThread') replay.dropChecks();
    return arrival;
  }

  /**
   * Aborts the transaction because of a conflict, and returns the error to send to the client.
   * @param table the table used by the statement that gave a different result when it was replayed,
   * if known
   */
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

  #startsConcurrent({ sql }: Statement): boolean {
    const lexer = atFirstToken(sql);
    lexer.next();
    return lexer.is('CONCURRENT') || (!lexer.is('EXCLUSIVE') && this.#context.convertsBegin());
  }

  /**
   * Returns true if none of the pages that the transaction read or wrote has changed since its
   * snapshot.
   */
  #isUnchanged(): boolean {
    const { connection, database } = this.#context;
    const { touched } = connection;
    assertSession(touched !== undefined, 'a concurrent transaction notes its pages');
    return touched.firstChangedIn(database.store, database.head, this.snapshot.number) === 0;
  }

  /**
   * Replays the transaction on the newest version, and gives up if that takes too long for the main
   * thread.
   */
  #repeat(): RebaseResult {
    const replayed = validateHere(this.#context);
    if (replayed.kind === 'differs') throw this.conflict(replayed.table);
    if (replayed.kind !== 'failed') return replayed.kind;
    this.#context.transaction.abort(replayed.error);
    throw replayed.error;
  }
}
