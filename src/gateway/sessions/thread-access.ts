import { assert } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import {
  noParameters,
  type ParameterCursor,
  type ParameterSink,
  type Parameters,
} from '../../protocol/parameters.ts';
import { RowDigest, type SeenRows } from '../../protocol/row-digest.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import { outlastsTransaction } from '../../sql/connection-settings.ts';
import type { Connection, ConnectionState, Statement } from '../../sql/engine.ts';
import { MustMove } from '../../sql/remote-statement.ts';
import { isDeterministic } from '../../sql/sqlite-failures.ts';
import { isLongerThan } from '../../sql/statement-text.ts';
import type { BoundText, FromSqlThread, Preconditions } from '../../sql/thread/messages.ts';
import type { LongStatement, SqlThreads, ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { ReplayBuffer } from '../execution/replay-buffer.ts';
import type { RunningTime } from '../statements/running-time.ts';

/** What a statement on an SQL thread has changed. */
export type ThreadResult = Pick<
  Extract<FromSqlThread, { readonly type: 'done' }>,
  'counts' | 'written' | 'rebuiltTables'
>;

/** What the thread access of one session is made of. */
export interface ThreadAccessDependencies {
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
  'hasVersion' | 'open' | 'writing' | 'settings'
>;

/** How a statement runs on a thread. */
export type ThreadRun = Pick<LongStatement, 'kind' | 'rows' | 'sent' | 'goesOn' | 'isOptimistic'>;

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
  /** The last transaction could not be repeated. The next one moves before its first write, when there is nothing to repeat. */
  movesEarly = false;
  /** The statements of the transaction that is open on the main thread. */
  readonly log = new ReplayBuffer();
  readonly #deps: ThreadAccessDependencies;
  /** The thread that has the session's transaction. */
  #held: ThreadStatement | undefined;
  #heldVersion: Version | undefined;
  /** The transaction had chosen its version before it moved. */
  #hadVersion = false;
  /** The version that the transaction on the main thread saw when the running statement began. */
  #versionBefore: Version | undefined;
  /** Of the running statement. Undefined for a plain read outside of a transaction, whose result depends on none of them. */
  #preconditions: Preconditions | undefined;
  /** The rows that the running statement has made for the client. */
  readonly #rows = new RowDigest();

  constructor(deps: ThreadAccessDependencies) {
    this.#deps = deps;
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
    const { maxTextBytesHere, sqlThreads } = this.#deps;
    return sqlThreads !== undefined && isLongerThan(sql, offset, maxTextBytesHere);
  }

  /** A statement begins to run on this connection of the main thread. If it can move, it gets little time. */
  start(connection: Connection, statement: Statement): void {
    const own = this.#deps.connection;
    const canMove = this.#canMove(statement);
    this.moves = false;
    this.#deps.running.start(canMove);
    connection.confined = canMove && statement.hasLongSteps;
    // SQLite would roll back an explicit transaction together with the write that stops.
    const canStop = canMove && (statement.readOnly || own.autocommit);
    connection.leavesForPages = canStop && !this.waitsForDisk;
    this.waitsForDisk = false;
    this.#rows.reset();
    this.#versionBefore = own.version;
    this.#preconditions = this.#preconditionsOf(statement, connection);
  }

  #preconditionsOf(statement: Statement, runsOn: Connection): Preconditions | undefined {
    const { connection, sqlThreads } = this.#deps;
    const { connectionBound, controls, readOnly, volatile } = statement;
    const inTransaction = !this.log.isEmpty;
    const isPlainRead = readOnly && !(inTransaction || controls || connectionBound || volatile);
    if (isPlainRead || sqlThreads === undefined) return undefined;
    // The client sees results before a move only in a transaction, and as the first rows of a read. Default values can be
    // random, too, which `volatile` does not tell.
    const isSeen = !controls && (inTransaction || (readOnly && volatile));
    return {
      seed: isSeen ? runsOn.fixSeed() : undefined,
      counts: connection.counts(),
      settings: connection.settings,
    };
  }

  /** The version that the open transaction sees, also when SQLite has rolled it back together with a write that moves. */
  get version(): Version | undefined {
    const { connection } = this.#deps;
    return connection.autocommit ? this.#versionBefore : connection.version;
  }

  /** What sums up a message with rows. Undefined: nothing will be compared with this message. */
  digestFor(end: 'part' | 'done'): RowDigest | undefined {
    const isCompared = end === 'part' || !this.log.isEmpty;
    return isCompared && this.#deps.sqlThreads !== undefined ? this.#rows : undefined;
  }

  /** The rows that a read has sent before it moves. Undefined: none. */
  get sent(): SeenRows | undefined {
    const { seen } = this.#rows;
    return seen.rowCount > 0 ? seen : undefined;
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
    if (statement.readOnly || !this.#canMove(statement)) return;
    if (this.movesEarly && !this.log.isEmpty) throw new MustMove('the last one was not repeated');
    // VACUUM works for milliseconds before SQLite asks whether it has to stop. Reads are too short to look for each of them.
    if (statement.parameterCount === 0 && this.#deps.sqlThreads?.wasLong(statement))
      throw new MustMove('it took long the last time');
  }

  /** The running statement ends, or lets other sessions run. */
  rest(connection: Connection): void {
    connection.leavesForPages = false;
    if (this.#preconditions?.seed !== undefined) connection.releaseSeed();
  }

  /**
   * The running statement has sent rows. Returns the version from which a thread can send the rest. Undefined: the statement
   * has to stay here, and may take its time.
   */
  versionOfRest({ version }: Connection, statement: Statement): Version | undefined {
    // A statement without a table has chosen no version: each has the same rows.
    return this.#canMove(statement) ? (version ?? this.#deps.database.committed) : undefined;
  }

  /** A statement has run on the main thread: to its end, or until the client wanted no more rows. */
  ran(statement: Statement, parameters: Parameters, sentRows: boolean): void {
    this.#remember(statement, parameters, sentRows, undefined);
  }

  /** Sets `moves`: whether the error says that the statement is too long for the main thread. */
  stopped(error: unknown, connection: Connection): boolean {
    const isTooBig =
      connection.confined &&
      error instanceof DqliteError &&
      ((error.wire & 0xff) === tooBig || error.message.endsWith('pattern too complex'));
    this.absentSlot = connection.takeAbsentSlot();
    const { overBudget } = this.#deps.running;
    this.moves = isTooBig || overBudget || this.absentSlot !== 0 || error instanceof MustMove;
    return this.moves;
  }

  /**
   * A step of a statement has failed here. The client learns something from the error, and a write may have left a part of its
   * changes (ON CONFLICT FAIL). A statement that has failed for a lock, a limit or its parameters has left nothing, and must not
   * run again: it might succeed.
   */
  failed(statement: Statement, parameters: Parameters, sentRows: boolean, error: unknown): void {
    if (!(error instanceof DqliteError)) return;
    const hasSentRows = statement.readOnly && this.sent !== undefined;
    if (isDeterministic(error)) this.#remember(statement, parameters, sentRows, error.message);
    else if (hasSentRows) this.ran(statement, parameters, true);
  }

  /** Runs a statement that is not part of an explicit transaction. */
  run(text: BoundText, version: Version, state: ConnectionState, how: ThreadRun): ThreadStatement {
    const { sqlThreads } = this.#deps;
    assert(sqlThreads !== undefined, 'only statements that can move do');
    // The rollback of the write that has moved has ended `defer_foreign_keys`.
    const settings = how.kind === 'write' ? this.#preconditions?.settings : undefined;
    const before = settings === undefined ? state : { ...state, settings };
    return sqlThreads.run({ ...this.#statement(text, version, how), state: before });
  }

  /**
   * Runs the open transaction again on a thread, and then compiles this text. The thread holds the transaction from now on.
   * `hadVersion`: the transaction has read or written before, and has to see this version until its end.
   */
  hold(
    sql: Uint8Array,
    version: Version,
    hadVersion: boolean,
    state: ConnectionState,
  ): ThreadStatement {
    const { sqlThreads } = this.#deps;
    assert(sqlThreads !== undefined, 'only statements that can move do');
    const { texts: transaction } = this.log;
    const statement = this.#statement({ sql, ...noParameters }, version, {
      kind: 'inspect',
      rows: false,
    });
    this.#held = sqlThreads.run({ ...statement, state, transaction });
    this.#heldVersion = version;
    this.#hadVersion = hadVersion;
    this.movesEarly = false;
    this.log.clear();
    return this.#held;
  }

  /** Runs the next statement of the transaction on the thread. The first one may have begun on the main thread. */
  next(text: BoundText, how: ThreadRun): ThreadStatement {
    assert(this.#held !== undefined, 'a thread holds the transaction');
    const version = this.#heldVersion ?? this.#deps.database.head;
    this.#heldVersion = version;
    this.#held.next({ ...this.#statement(text, version, how), transaction: [] });
    return this.#held;
  }

  /** The statement that has begun last on the main thread will not move any more. */
  forgetStart(): void {
    this.#preconditions = undefined;
  }

  /** A statement of the transaction has ended on the thread. */
  ranThere({ hasVersion, settings }: ThreadEnd): void {
    if (!hasVersion && !this.#hadVersion) this.#heldVersion = undefined;
    // The thread tells nothing when its transaction is rolled back, but the settings stay.
    if (settings !== undefined)
      this.#deps.connection.applySettings(settings.filter(outlastsTransaction));
  }

  /** The thread has no transaction of this session any more. Rolls back one that is still open. */
  release(): void {
    this.#held?.rollBack();
    this.#held = undefined;
    this.#heldVersion = undefined;
  }

  #remember(
    statement: Statement,
    { types, values }: Parameters,
    sentRows: boolean,
    failure: string | undefined,
  ): void {
    const preconditions = this.#preconditions;
    const { connection } = this.#deps;
    if (preconditions === undefined || this.moves || connection.autocommit) return;
    if (!statement.repeats) return;
    const { controls, readOnly } = statement;
    const hasColumns = statement.columnCount > 0;
    const rows = sentRows && hasColumns ? this.#rows.seen : undefined;
    const isRead = readOnly && hasColumns;
    const isSeen =
      failure !== undefined || (rows !== undefined && (rows.isWhole || rows.rowCount > 0));
    if (isRead && !(isSeen && this.log.hasWritten)) return;
    // Without a version, the statement has found nothing in the database. It would see a later version the second time.
    if (failure !== undefined && connection.version === undefined && !connection.hasTemporary)
      return;
    const counts = isRead || failure !== undefined ? undefined : connection.counts();
    const text = {
      sql: statement.sql,
      types: this.log.copyOf(types),
      values: this.log.copyOf(values),
      preconditions,
      outcome: { rows, counts, failure },
    };
    this.log.add(text, !readOnly && !controls);
  }

  #canMove(statement: Statement): boolean {
    return this.#deps.sqlThreads !== undefined && !statement.controls;
  }

  #statement(text: BoundText, version: Version, how: ThreadRun): LongStatement {
    const { client, connection, database, format, maxRowsBytes } = this.#deps;
    // A statement that is only compiled has not begun on the main thread.
    const begun = how.kind === 'inspect' ? undefined : this.#preconditions;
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
      counts: begun?.counts ?? connection.counts(),
      seed: how.sent === undefined ? undefined : begun?.seed,
      format,
      maxRowsBytes,
    };
  }
}
