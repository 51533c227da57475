import { DqliteError } from '../../base/errors.ts';
import type { Term } from '../../base/ids.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Connection, Engine, Prepared, Statement } from '../../sql/engine.ts';
import { Savepoint } from '../../sql/savepoint.ts';
import type { SpeculativeTransaction } from '../../vfs/files/paged-database.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { WrittenPages } from '../../vfs/versions/database-view.ts';
import { type PublishSteps, publishWritten } from '../../vfs/versions/publish-steps.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { DatabaseUse } from '../ports/request-times.ts';
import { AnswerConditions } from '../reads/answer-conditions.ts';
import type { ReadConnection, ReadUser } from '../reads/read-connection.ts';
import { PreparedStatements } from '../statements/prepared-statements.ts';
import { RunningTime } from '../statements/running-time.ts';
import { StatementCache } from '../statements/statement-cache.ts';
import type { Steps } from '../waiting/task.ts';
import { WriteAccess } from '../writes/write-access.ts';
import type { WriteUser } from '../writes/write-connection.ts';
import { LentConnections } from './lent-connections.ts';
import type { OpenOptions } from './open-options.ts';
import type { RequestTrace } from './request-trace.ts';
import type { Shared } from './shared.ts';
import type { SharedConnections } from './shared-connections.ts';
import { ThreadAccess, type ThreadEnd, type ThreadResult } from './thread-access.ts';

/** The database of one session: its SQL connection, its statements, and what the answer of a request depends on. */
export class OpenDatabase implements ReadUser, WriteUser {
  readonly connection: Connection;
  /** The engine of the connection. */
  readonly engine: Engine;
  /** Statements that the client has prepared. */
  readonly prepared: PreparedStatements;
  /** Statements that the client runs by their text. */
  readonly texts: StatementCache;
  readonly savepoint: Savepoint;
  readonly running: RunningTime;
  readonly conditions: AnswerConditions;
  readonly threads: ThreadAccess;
  readonly lent: LentConnections;
  readonly format: RowFormat;
  readonly use: DatabaseUse;
  /** This server follows, and the session only reads. */
  readonly follows: boolean;
  /** The open transaction was rolled back, for this reason. The client has not been told yet. */
  rolledBackBy: DqliteError | undefined;
  /** Rows that the present request has sent. */
  rowsSent = 0;
  /** The present request has a statement that may write. */
  writes = false;
  /** The present request has proposed a transaction, so the client must not hear that the request was not executed. */
  hasProposed = false;
  readonly #shared: Shared;
  readonly #trace: RequestTrace | undefined;
  readonly #term: Term | undefined;
  readonly #replica: Replica;
  readonly writeAccess: WriteAccess;
  readonly #connections: SharedConnections;
  /** The open transaction has gathered statistics for the query planner. */
  #analyzes = false;

  /**
   * Opens the database of this name. The first write creates it if it does not exist.
   * @throws DqliteError `notLeader`, or when the engine has no memory for a connection
   */
  static open(shared: Shared, options: OpenOptions): OpenDatabase {
    const { machine } = shared;
    const term = machine.leadingTerm;
    if (term === undefined && !options.follows) throw DqliteError.of('notLeader');
    const engine = shared.engine.present;
    const replica = machine.open(options.name);
    try {
      const open = new OpenDatabase(shared, options, replica, term, engine);
      open.connection.onProgress(() => open.running.mustStop());
      open.#connections.join();
      return open;
    } catch (error) {
      machine.close(replica);
      throw error;
    }
  }

  private constructor(
    shared: Shared,
    options: OpenOptions,
    replica: Replica,
    term: Term | undefined,
    engine: Engine,
  ) {
    const { clock, leaderWatch, limits, machine } = shared;
    const { task } = options;
    this.#shared = shared;
    this.#trace = options.trace;
    this.#replica = replica;
    this.#term = term;
    this.#connections = shared.connectionsOf(replica);
    this.lent = new LentConnections(this.#connections, this);
    this.use = shared.useOf(replica);
    this.engine = engine;
    this.format = options.format;
    this.connection = engine.connect(replica.database);
    this.follows = options.follows;
    this.connection.readOnlyFor = options.follows ? 'a follower' : options.readOnlyFor;
    this.prepared = new PreparedStatements(limits.maxStatementsPerSession);
    this.texts = new StatementCache(shared.statementCaches);
    this.savepoint = new Savepoint(this.connection);
    this.running = new RunningTime(clock, limits, shared.budget, options.cancelled);
    const proof = shared.proofFor(replica, options);
    this.conditions = new AnswerConditions({ replica, proof, task });
    this.threads = new ThreadAccess({
      sqlThreads: shared.sqlThreads,
      client: options.client,
      database: replica.database,
      connection: this.connection,
      running: this.running,
      format: options.format,
      maxRowsBytes: limits.maxReturningBytes,
      maxTextBytesHere: limits.maxTextBytesHere,
    });
    this.writeAccess = new WriteAccess({
      clock,
      machine,
      connection: this.connection,
      replica,
      ...shared.writeLocksOf(replica),
      leaderWatch,
      task,
      limits,
      isLost: () => this.lost,
    });
  }

  get name(): string {
    return this.#replica.database.name;
  }

  /** This server has lost the leadership in which the session opened the database. The session must drop it. */
  get lost(): boolean {
    return this.#shared.machine.leadingTerm !== this.#term;
  }

  /** An explicit transaction is open, here or on an SQL thread. */
  get inTransaction(): boolean {
    return this.threads.held !== undefined || !this.connection.autocommit;
  }

  /**
   * Sets `Connection.readOnlyFor` before a request. When the right to write was taken away in an open transaction, rolls it
   * back. @throws DqliteError `mayOnlyRead`: a transaction was rolled back
   */
  restrict(readOnlyFor: string | undefined): void {
    const { connection } = this;
    if (this.follows || connection.readOnlyFor === readOnlyFor) return;
    connection.readOnlyFor = readOnlyFor;
    if (readOnlyFor === undefined || !this.inTransaction) return;
    this.#endTransaction();
    connection.checkWrites();
  }

  /** Other writers of the database wait for this session. */
  get holdsLock(): boolean {
    return this.writeAccess.holdsLock;
  }

  /** A new request begins. */
  startRequest(): void {
    this.conditions.reset(this.inTransaction);
    this.running.reset();
    this.rowsSent = 0;
    this.writes = false;
    this.hasProposed = false;
  }

  /**
   * Compiles a statement that this request runs. The answer does not depend on the schema that the compiler saw: when the
   * statement runs, SQLite compares the schema with that of the version it reads. @throws DqliteError
   */
  compile(sql: Uint8Array, offset = 0): Prepared {
    const prepared = this.connection.prepare(sql, offset);
    this.connection.takeDependency();
    return prepared;
  }

  /** Begins a statement that may run at once, as nearly all do. When false, call `begin`. */
  tryBegin(statement: Statement): boolean {
    const { connection, conditions } = this;
    if (!statement.readOnly) {
      this.writes = true;
      if (!this.writeAccess.tryTake()) return false;
    } else if (connection.writing || !conditions.committed || !conditions.proven) return false;
    this.threads.start(connection, statement);
    return true;
  }

  /**
   * Waits until `statement` may run: a write for the write lock, a read for a proof of leadership. Call `end` after the
   * statement. @throws DqliteError `busy`, `notLeader`, `leadershipLost`, `diskFull`, `tooManyDatabases`
   */
  *begin(statement: Statement): Steps {
    const { connection, conditions } = this;
    if (!statement.readOnly) {
      this.writes = true;
      yield* this.writeAccess.take();
    } else {
      const endsWrites = connection.writing && statement.columnCount === 0;
      if (endsWrites) yield* this.writeAccess.untilHandedOver();
      // A read sees what earlier statements of the same request wrote.
      if (connection.autocommit && !conditions.committed) yield* conditions.untilCommitted();
      if (!conditions.proven) yield* conditions.untilProven();
    }
    this.threads.start(this.connection, statement);
  }

  get database(): Database {
    return this.#replica.database;
  }

  /** What the next write builds on. */
  get head(): Version {
    return this.#replica.database.head;
  }

  /** What a plain read sees. */
  get committed(): Version {
    return this.#replica.database.committed;
  }

  /** Keeps a version while an answer is sent from it. Returns the function that ends this. */
  pin(version: Version): () => void {
    const { database } = this.#replica;
    this.dependOn(version.number);
    database.pin(version);
    return () => database.unpin(version);
  }

  /** A statement has ended on an SQL thread: takes over its counts, and makes the pages that it has committed the head. */
  *takeOver({ counts, rebuiltTables = [], written }: ThreadResult): Steps {
    const { database } = this.#replica;
    if (written !== undefined) yield* this.publish(publishWritten(database, written), written);
    this.connection.setCounts(counts);
    this.#tellRebuilt(rebuiltTables);
  }

  #tellRebuilt(tables: readonly string[]): void {
    for (const table of tables) this.#shared.onTableRebuilt?.(textOfName(this.name), table);
  }

  /** Makes a new head of the database, and proposes its transactions. See `WriteAccess.publish`. */
  *publish(steps: PublishSteps, written?: WrittenPages): Steps {
    for (const [i, transaction] of (yield* this.writeAccess.publish(steps)).entries())
      this.#propose(transaction, written?.transactions[i]?.command);
  }

  /** A statement has ended on an SQL thread. When it belongs to a transaction that has not written, others may write. */
  ranThere(end: ThreadEnd): void {
    this.threads.ranThere(end);
    // A write that moves keeps its lock while the thread repeats the transaction.
    if (end.open && !end.writing && !this.threads.moves) this.writeAccess.keepLock(false);
  }

  /** Releases the write lock that a statement on an SQL thread needed. */
  releaseLock(): void {
    this.threads.moves = false;
    this.writeAccess.keepLock(this.connection.writing);
  }

  /** Rolls back the transaction on the main thread, and keeps its write lock: the transaction goes on on an SQL thread. */
  rollBackHere(): void {
    this.threads.moves = true;
    if (!this.connection.autocommit) this.#rollBack();
  }

  /**
   * Waits until a statement of a transaction on an SQL thread may run. `mayWrite`: it needs the write lock.
   * @throws DqliteError as `begin`, and SQLite's "database is locked" when others have written since the transaction began
   */
  *beginMoved(mayWrite: boolean): Steps {
    const { conditions, threads } = this;
    // A client that may only read needs no lock: the thread refuses what writes.
    if (mayWrite && this.connection.readOnlyFor === undefined) {
      this.writes = true;
      yield* this.writeAccess.takeFor(threads.heldVersion);
    } else if (this.writeAccess.holdsLock) yield* this.writeAccess.untilHandedOver();
    if (!conditions.proven) yield* conditions.untilProven();
    this.dependOn((threads.heldVersion ?? this.head).number);
  }

  /** The transaction on an SQL thread has ended, or is rolled back now. */
  releaseMoved(): void {
    this.threads.release();
    this.threads.log.clear();
    this.releaseLock();
  }

  /**
   * Call it after each statement, also after a failure. Makes the statement ready to run again, proposes what it
   * committed, and releases the write lock unless a transaction is open.
   */
  end(statement: Statement): void {
    this.running.stop();
    this.#analyzes ||= statement.analyzes;
    try {
      this.#trace?.ran(statement, this);
      statement.reset();
      if (statement.parameterCount > 0) statement.clearBindings();
    } finally {
      // Also when the engine has failed: the transactions that it published are part of the database's history.
      this.#proposeCaptured(this.lent.writer);
      this.lent.giveBackWriter();
      const { rebuiltTables } = this.connection;
      if (rebuiltTables.length > 0) this.#tellRebuilt(rebuiltTables.splice(0));
      // An explicit transaction that moves to an SQL thread keeps the lock. A single write gives it back there.
      if (!this.threads.moves) this.writeAccess.keepLock(this.connection.writing);
      this.connection.confined = false;
      this.threads.rest(this.connection);
      if (this.connection.autocommit && !this.threads.moves) this.threads.log.clear();
    }
  }

  /** The same as `end`, for a read connection. */
  endShared(reader: ReadConnection): void {
    this.#trace?.ran(reader.lent?.statement, this);
    this.running.stop();
    if (!reader.gone) reader.connection.confined = false;
    this.threads.rest(reader.connection);
    this.#connections.reads.giveBack(reader);
  }

  /** The answer may leave now. When false, wait with `conditions.untilMet`. */
  get mayAnswer(): boolean {
    this.dependOn(this.connection.takeDependency());
    return this.conditions.met;
  }

  /** Rolls back the open transaction. The next request of the client fails with `reason`. */
  expire(reason: 'transactionExpired' | 'transactionKilled'): void {
    this.rolledBackBy = DqliteError.of(reason);
    this.#endTransaction();
  }

  /** Rolls back what is open and frees everything. */
  close(): void {
    this.connection.close();
    this.#release();
  }

  /** The engine has failed: closes the database without a call into the engine. */
  abandon(): void {
    this.#connections.abandon();
    this.#release();
  }

  mustStop(): boolean {
    return this.running.mustStop();
  }

  dependOn(version: number): void {
    this.conditions.dependOn(version);
  }

  #endTransaction(): void {
    if (this.threads.held === undefined) this.#rollBack();
    else this.releaseMoved();
  }

  #rollBack(): void {
    const { statement } = this.connection.prepare(Buffer.from('ROLLBACK'));
    if (statement === undefined) return;
    try {
      statement.step();
    } finally {
      this.end(statement);
      statement.finalize();
    }
  }

  #release(): void {
    this.threads.release();
    this.#connections.leave();
    this.texts.close();
    this.writeAccess.keepLock(false);
    this.#shared.machine.close(this.#replica);
  }

  #propose(transaction: SpeculativeTransaction, command?: Uint8Array): void {
    this.#shared.machine.submit(transaction, this.#trace?.name, command);
    this.hasProposed = true;
    this.conditions.dependOnOwn(transaction.version);
    if (this.#analyzes) this.#connections.analyzed(transaction.version);
    this.#analyzes = false;
  }

  #proposeCaptured(connection: Connection): void {
    for (;;) {
      const transaction = connection.takeCaptured();
      if (transaction === undefined) break;
      this.#propose(transaction);
    }
    this.dependOn(connection.takeDependency());
  }
}
