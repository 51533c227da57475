import { assert } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import type { ParameterCursor, ParameterSink } from '../../protocol/parameters.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type {
  Circumstances,
  Connection,
  ConnectionState,
  Counts,
  Statement,
} from '../../sql/engine.ts';
import { MustMove } from '../../sql/remote-statement.ts';
import { isLongerThan } from '../../sql/statement-text.ts';
import type { BoundText, FromSqlThread } from '../../sql/thread/messages.ts';
import type { LongStatement, SqlThreads, ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { Database } from '../../vfs/database.ts';
import type { Version } from '../../vfs/version.ts';
import type { RunningTime } from '../statements/running-time.ts';
import { TransactionLog } from '../statements/transaction-log.ts';

/** What a statement on an SQL thread has changed. */
export type ThreadResult = Pick<
  Extract<FromSqlThread, { readonly type: 'done' }>,
  'counts' | 'written'
>;

/** What the thread access of one session is made of. */
export interface ThreadAccessParts {
  /** Undefined: the main thread runs all statements to their end. */
  readonly sqlThreads: SqlThreads | undefined;
  /** See LongStatement. */
  readonly client: string;
  readonly database: Database;
  readonly connection: Connection;
  readonly running: RunningTime;
  readonly format: RowFormat;
  readonly maxRowsBytes: number;
  /** See SessionLimits. */
  readonly maxTextBytesHere: number;
}

/** What a statement on an SQL thread has left behind. */
export type ThreadEnd = Pick<
  Extract<FromSqlThread, { readonly type: 'done' }>,
  'hasVersion' | 'open' | 'writing'
>;

/** How a statement runs on a thread. */
export type ThreadRun = Pick<LongStatement, 'kind' | 'rows' | 'skip' | 'goesOn' | 'isBeside'>;

/** A statement with longer values runs on a thread from the beginning: 8 MiB would hold up everybody for 20 ms and more. */
const mostValueBytesHere = 512 * 1024;

/** Checks parameters without a statement that gets them. */
const nowhere: ParameterSink = {
  bindInteger() {},
  bindFloat() {},
  bindText() {},
  bindBlob() {},
  bindNull() {},
};

/** SQLITE_TOOBIG */
const tooBig = 18;

/**
 * Decides which statements of a session run on an SQL thread. Every statement begins on the main thread. One that takes too
 * long is stopped there and runs again on a thread. When it belongs to an explicit transaction, the transaction moves with it,
 * and stays on the thread until it ends.
 */
export class ThreadAccess {
  /** The last statement was stopped on the main thread, and moves. */
  moves = false;
  /** The last statement was stopped because the page of this slot is not in memory. 0: it was not. See `pageHasCome`. */
  absentSlot = 0;
  /** The last page that was fetched for the running statement. */
  fetchedSlot = 0;
  /** The next statement does not stop when a page is not in memory. */
  waitsForDisk = false;
  /** The statements of the transaction that is open on the main thread. */
  readonly log = new TransactionLog();
  readonly #parts: ThreadAccessParts;
  /** The thread that has the session's transaction. */
  #held: ThreadStatement | undefined;
  #heldVersion: Version | undefined;
  /** The transaction had chosen its version before it moved. */
  #hadVersion = false;
  /** Of the running statement, when it may have to run again with the same result. */
  #circumstances: Circumstances | undefined;
  /** Before the running statement, when its result depends on them. */
  #counts: Counts | undefined;

  constructor(parts: ThreadAccessParts) {
    this.#parts = parts;
  }

  /** The session's transaction is on a thread. All its statements have to run there. */
  get held(): ThreadStatement | undefined {
    return this.#held;
  }

  /** The version that the transaction on the thread sees. Undefined: it has read nothing yet, and will see the head. */
  get heldVersion(): Version | undefined {
    return this.#heldVersion;
  }

  /** The first statement of the text from `offset` on is so long that a thread has to compile it. */
  compiles(sql: Uint8Array, offset: number): boolean {
    const { maxTextBytesHere, sqlThreads } = this.#parts;
    return sqlThreads !== undefined && isLongerThan(sql, offset, maxTextBytesHere);
  }

  /** A statement begins to run on this connection of the main thread. If it can move, it gets little time. */
  start(connection: Connection, statement: Statement): void {
    const own = this.#parts.connection;
    const canMove = this.#canMove(statement);
    this.moves = false;
    this.#parts.running.start(canMove);
    connection.confined = canMove && statement.hasLongSteps;
    // SQLite would roll back an explicit transaction together with the write that stops.
    const canStop = canMove && (statement.readOnly || own.autocommit);
    connection.leavesForPages = canStop && !this.waitsForDisk;
    this.waitsForDisk = false;
    // Default values can be random, too, and only writes that the client has seen must be the same again.
    const repeats = statement.volatile || !(statement.readOnly || own.autocommit);
    this.#circumstances = canMove && repeats ? connection.fixCircumstances() : undefined;
    this.#counts = canMove && statement.connectionBound ? own.counts() : undefined;
  }

  /**
   * Call it after `start`: gives a statement its parameters, as `ParameterCursor.bind` does.
   * @throws MustMove when they are too long for the main thread
   */
  bind(statement: Statement, cursor: ParameterCursor, isLast: boolean): void {
    const isTooLong = cursor.remainingBytes > mostValueBytesHere && this.#canMove(statement);
    cursor.bind(isTooLong ? nowhere : statement, statement.parameterCount, isLast);
    if (isTooLong) throw new MustMove('the values of its parameters are long');
  }

  /** Call it after `start`, and when the parameters are bound. @throws MustMove when the statement cannot run here */
  check(statement: Statement): void {
    if (this.log.isFull) throw new MustMove('the server remembers no more of the transaction');
    // VACUUM works for milliseconds before SQLite asks whether it has to stop. Reads are too short to look for each of them.
    const mayBeLong = !statement.readOnly && statement.parameterCount === 0;
    if (mayBeLong && this.#canMove(statement) && this.#parts.sqlThreads?.wasLong(statement))
      throw new MustMove('it took long the last time');
  }

  /** The running statement ends, or lets other sessions run. */
  rest(connection: Connection): void {
    connection.leavesForPages = false;
    if (this.#circumstances !== undefined) connection.releaseCircumstances();
  }

  /**
   * The running statement has sent rows. Returns the version from which a thread can send the rest. Undefined: the statement
   * has to stay here, and may take its time.
   */
  versionOfRest({ version }: Connection, statement: Statement): Version | undefined {
    // A statement without a table has chosen no version: each has the same rows.
    return this.#canMove(statement) ? (version ?? this.#parts.database.committed) : undefined;
  }

  /** A statement has run on the main thread. */
  ran(statement: Statement, cursor: ParameterCursor): void {
    if (!this.#parts.connection.autocommit) this.#remember(statement, cursor, false);
  }

  /** Sets `moves`: whether the error says that the statement is too long for the main thread. */
  stopped(error: unknown, connection: Connection): boolean {
    const isTooBig =
      connection.confined &&
      error instanceof DqliteError &&
      ((error.wire & 0xff) === tooBig || error.message.endsWith('pattern too complex'));
    this.absentSlot = connection.takeAbsentSlot();
    const { overBudget } = this.#parts.running;
    this.moves = isTooBig || overBudget || this.absentSlot !== 0 || error instanceof MustMove;
    return this.moves;
  }

  /**
   * A write has failed here. It may have left a part of its changes in the transaction (ON CONFLICT FAIL). If the transaction has no write lock,
   * nothing has changed: on a thread the write would succeed, although the client was told of a failure.
   */
  failed(statement: Statement, cursor: ParameterCursor): void {
    const { autocommit, writing } = this.#parts.connection;
    const isUndone = this.moves || statement.columnCount > 0 || autocommit || !writing;
    if (!isUndone) this.#remember(statement, cursor, true);
  }

  /** Runs a statement that is not part of an explicit transaction. */
  run(text: BoundText, version: Version, state: ConnectionState, how: ThreadRun): ThreadStatement {
    const { sqlThreads } = this.#parts;
    assert(sqlThreads !== undefined, 'only statements that can move do');
    return sqlThreads.run({ ...this.#statement(text, version, how), state });
  }

  /**
   * Runs the open transaction again on a thread, and then this statement. The thread holds the transaction from now on.
   * `hadVersion`: the transaction has read or written before, and has to see this version until its end.
   */
  hold(
    text: BoundText,
    version: Version,
    hadVersion: boolean,
    state: ConnectionState,
    how: ThreadRun,
  ): ThreadStatement {
    const { sqlThreads } = this.#parts;
    assert(sqlThreads !== undefined, 'only statements that can move do');
    const { texts: transaction } = this.log;
    this.#held = sqlThreads.run({ ...this.#statement(text, version, how), state, transaction });
    this.#heldVersion = version;
    this.#hadVersion = hadVersion;
    this.log.clear();
    return this.#held;
  }

  /** Runs another statement of the transaction on the thread. */
  next(text: BoundText, how: ThreadRun): ThreadStatement {
    assert(this.#held !== undefined, 'a thread holds the transaction');
    const version = this.#heldVersion ?? this.#parts.database.head;
    this.#heldVersion = version;
    this.#circumstances = undefined;
    this.#counts = undefined;
    this.#held.next({ ...this.#statement(text, version, how), transaction: [] });
    return this.#held;
  }

  /** A statement of the transaction has ended on the thread. */
  ranThere(hasVersion: boolean): void {
    if (!hasVersion && !this.#hadVersion) this.#heldVersion = undefined;
  }

  /** The thread has no transaction of this session any more. Rolls back one that is still open. */
  release(): void {
    this.#held?.rollBack();
    this.#held = undefined;
    this.#heldVersion = undefined;
  }

  #remember(statement: Statement, { bound }: ParameterCursor, failed: boolean): void {
    if (statement.readOnly && statement.columnCount > 0) return;
    this.log.add({
      sql: statement.sql,
      types: this.log.copyOf(bound.types),
      values: this.log.copyOf(bound.values),
      circumstances: this.#circumstances,
      counts: this.#counts,
      failed,
    });
  }

  #canMove(statement: Statement): boolean {
    return this.#parts.sqlThreads !== undefined && !statement.controls;
  }

  #statement(text: BoundText, version: Version, how: ThreadRun): LongStatement {
    const { client, connection, database, format, maxRowsBytes } = this.#parts;
    return {
      ...how,
      client,
      // Copies: the main thread reuses the memory of requests.
      sql: new Uint8Array(text.sql),
      types: new Uint8Array(text.types),
      values: new Uint8Array(text.values),
      database,
      version,
      transaction: undefined,
      readOnlyFor: connection.readOnlyFor,
      state: undefined,
      counts: this.#counts ?? connection.counts(),
      circumstances: this.#circumstances,
      format,
      maxRowsBytes,
    };
  }
}
