import { DqliteError } from '../../base/errors.ts';
import type { Term } from '../../base/ids.ts';
import type { Lifetime } from '../../base/lifetime.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Fork } from '../../replica/fork.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { ConnectionSession } from '../../sql/connection-session.ts';
import type { Connection, Engine } from '../../sql/engine.ts';
import type { SqlThreads } from '../../sql/thread/sql-threads.ts';
import { TouchedPages } from '../../vfs/versions/touched-pages.ts';
import { ReservedIds } from '../execution/concurrent/reserved-ids.ts';
import type { ExecutionContext, Tally } from '../execution/context.ts';
import { Executor } from '../execution/executor.ts';
import { LiveSessionFacts } from '../execution/session-facts.ts';
import { Transaction } from '../execution/transaction.ts';
import { TransactionRecord } from '../execution/transaction-record.ts';
import type { PooledConnection } from '../pool/connection-pool.ts';
import type { DatabaseUse } from '../ports/request-times.ts';
import { ResponseConditions } from '../reads/response-conditions.ts';
import { RunningTime } from '../statements/running-time.ts';
import type { StatementObserver } from '../statements/statement-observer.ts';
import { Commits } from '../writes/commits.ts';
import { WriteAccess } from '../writes/write-access.ts';
import { DatabaseCounters } from './database-counters.ts';
import type { OpenOptions } from './open-options.ts';
import { SessionStatements } from './session-statements.ts';
import type { Shared } from './shared.ts';
import type { SharedDatabase } from './shared-database.ts';

/** A transaction that does not run in this server's SQLite, but is subject to the session's limits. */
export interface ExternalTransaction {
  readonly isOpen: boolean;
  readonly holdsLock: boolean;
  /** Ends the transaction against the client's will. */
  abort(cause: DqliteError): void;
  close(): void;
}

/**
 * A database opened by one session. It wires together the SQL connection, the statements and the
 * executor, and tears them down on close.
 */
export class OpenDatabase {
  readonly connection: Connection;
  /** The engine that the connection belongs to. */
  readonly engine: Engine;
  readonly executor: Executor;
  readonly transaction: Transaction;
  readonly statements: SessionStatements;
  readonly conditions: ResponseConditions;
  readonly running: RunningTime;
  readonly commits: Commits;
  readonly tally: Tally = { rowsSent: 0, queuedMs: 0, writes: false, runsMoreThanCommit: false };
  readonly observer: StatementObserver | undefined;
  readonly format: RowFormat;
  /**
   * True if the client may be go-dqlite. The protocol does not name the driver, but the Python
   * drivers register an id, and our client and forwarding servers open with flags, so all of those
   * get another row format.
   */
  readonly servesGo: boolean;
  /** True for a read-only session on a follower. */
  readonly follows: boolean;
  readonly replica: Replica;
  readonly fork: Fork | undefined;
  /** The database that had the name when the session opened it. See `lifetime`. */
  readonly firstLifetime: Lifetime;
  /** Creates a claim on the write lock that is independent of the session's SQL transaction. */
  readonly createWriteAccess: () => WriteAccess;
  external: ExternalTransaction | undefined;
  /** True if the next request must be authorized even for a client with all permissions. */
  isRestricted = false;
  readonly #shared: Shared;
  readonly #machine: SqlStateMachine;
  readonly #driversQuoteStrings: boolean;
  readonly #options: OpenOptions;
  readonly #term: Term | undefined;
  readonly #common: SharedDatabase;
  readonly #writeAccess: WriteAccess;
  readonly #pooled: PooledConnection;
  readonly #sqlThreads: SqlThreads;
  #lifetime: Lifetime;
  /** The database whose `foreign-keys` the connection has, unless it has only the default. */
  #configuredFor: Lifetime | undefined;
  #counters: DatabaseCounters;
  #isClosed = false;
  #beganWithLock = false;

  /**
   * Opens the named database. If it does not exist, the first write creates it.
   * @throws DqliteError `notLeader`, or if the engine has no memory for a connection
   */
  static open(shared: Shared, options: OpenOptions): OpenDatabase {
    const { machine } = shared;
    if (machine.leadingTerm === undefined && !options.follows) throw DqliteError.of('notLeader');
    const engine = shared.engine.current;
    const host = options.fork ?? machine;
    const replica = host.open(options.name);
    try {
      return new OpenDatabase(shared, options, replica, engine);
    } catch (error) {
      host.close(replica);
      throw error;
    }
  }

  private constructor(shared: Shared, options: OpenOptions, replica: Replica, engine: Engine) {
    const { clock, leaderMonitor, limits, machine, sqlThreads } = shared;
    const { client, follows, fork, format, requester, trace } = options;
    const { task } = requester;
    const { database } = replica;
    this.servesGo = format === 'declared';
    const common = shared.databaseOf(replica);
    const isLost = (): boolean => this.lost || this.#isClosed || engine.broken;
    const running = new RunningTime(clock, limits, shared.budget, options.cancelled);
    const { connectionPool } = shared;
    const pooled =
      connectionPool.take(replica, 'session') ?? connectionPool.open(engine, replica, 'session');
    const { connection, repeated } = pooled;
    connection.readOnlyFor = follows ? 'a follower' : undefined;
    connection.onProgress((beforeLongStep) => running.mustStop(beforeLongStep));
    const proof = shared.proofFor(replica, options);
    const conditions = new ResponseConditions({ connection, replica, proof, task });
    const observer = fork
      ? undefined
      : shared.observe?.(database.name, () => this.#lifetime, connection);
    const createWriteAccess = (onWaited?: (waitedMs: number) => void): WriteAccess =>
      new WriteAccess({
        clock,
        machine,
        connection,
        replica,
        locks: common.locks,
        leases: shared.leases,
        leaderMonitor,
        task,
        limits,
        onWaited,
        checkWriter: () => {
          options.checkWriter();
          // Another client may have created the database since this request or transaction began.
          this.#takeForeignKeyMode();
        },
        isLost: () => this.lost,
      });
    const writeAccess = createWriteAccess((waitedMs) => observer?.waitedForLock(waitedMs));
    const commits = new Commits({
      machine: fork ?? machine,
      database,
      connection,
      writeAccess,
      conditions,
      tracedAs: () => trace?.name,
      onPublished: () => {
        ids.published();
        connection.session.dataVersionBase++;
        this.#configuredFor = replica.lifetime;
      },
      beforeProposal: ({ deletes }) => {
        const creates = !replica.replicated && database.speculativeCount === 1;
        if (fork === undefined && (deletes || creates)) options.onNamePassing(deletes);
      },
      onDropped: (report) => {
        if (fork === undefined) shared.onDropped?.(textOfName(database.name), report);
      },
    });
    const ids = new ReservedIds({
      connection,
      reservations: common.reservations,
      kept: repeated,
      isEnabled: () => machine.settings.of(database.name).ids === 'reserved',
    });
    const transaction = new Transaction(
      connection,
      writeAccess,
      ids,
      shared.replayMemory,
      this.servesGo,
      () => !isLost(),
    );
    const record = new TransactionRecord(connection, transaction);
    const context: ExecutionContext = {
      requester,
      clock,
      limits,
      sqlThreads,
      client,
      session: this,
      format,
      database,
      connection,
      conditions,
      writeAccess,
      commits,
      running,
      transaction,
      record,
      facts: new LiveSessionFacts(
        sqlThreads.foreignCode,
        connection,
        database,
        transaction,
        writeAccess,
      ),
      repeated,
      ids,
      tally: this.tally,
      observer,
      isLost,
      convertsBegin: () => machine.settings.of(database.name).transactions === 'concurrent',
      onConflict: (table) => this.#counters.countConflict(textOfName(table)),
      onRan: trace && ((statement) => trace.ran(statement, this)),
    };
    this.executor = new Executor(context, common.connections, engine);
    this.statements = new SessionStatements(this.executor, pooled, limits);
    this.transaction = transaction;
    this.connection = connection;
    this.engine = engine;
    this.conditions = conditions;
    this.running = running;
    this.commits = commits;
    this.observer = observer;
    this.format = format;
    this.#shared = shared;
    this.firstLifetime = replica.lifetime;
    this.#lifetime = replica.lifetime;
    this.follows = follows;
    this.#machine = machine;
    this.#driversQuoteStrings = shared.driversQuoteStrings;
    this.#options = options;
    this.#term = machine.leadingTerm;
    this.replica = replica;
    this.fork = fork;
    this.#counters = this.#currentCounters();
    this.#common = common;
    this.#writeAccess = writeAccess;
    this.#pooled = pooled;
    this.#sqlThreads = sqlThreads;
    this.createWriteAccess = createWriteAccess;
    this.#takeForeignKeyMode();
    common.join();
    this.beginClient();
  }

  /** Gives the connection a new `ConnectionSession`, with all its hooks. No transaction may be open. */
  beginClient(): void {
    const session = new ConnectionSession();
    session.dataVersionBase = this.replica.database.committedVersion;
    session.refusalToDrop = this.#options.refusalToDrop;
    session.lacksPages = this.#options.lacksPages;
    // The Go and Python drivers ask for none of our row formats.
    session.isDqliteDriver = this.format === 'declared' || this.format === 'nullable';
    session.isLockedOut = () => this.#writeAccess.isLockedOut;
    session.onReplayed = () => this.running.restartTimeout();
    this.connection.session = session;
    this.expireOldSchemas();
  }

  /** Makes the database's connections reload their schema if a new one might load a different one. */
  expireOldSchemas(): void {
    this.#common.connections.renewIfSchemaEdited();
    this.connection.session.statisticsEpoch = this.#common.connections.statisticsEpoch;
  }

  /** See `ConnectionPool.park`. */
  park(continues: boolean, end: () => void): void {
    this.#shared.connectionPool.park(this.replica, this.#pooled, continues, end);
  }

  unpark(): void {
    this.#shared.connectionPool.unpark(this.#pooled);
  }

  /** True if the client has an open transaction, including an external one. */
  get inTransaction(): boolean {
    return this.transaction.isOpen || this.external?.isOpen === true;
  }

  /**
   * True if the client would repeat the current request's write after `leadershipLost` or a closed
   * connection. go-dqlite reports both as `ErrBadConn`, on which `database/sql` resends the request.
   * A COMMIT cannot take effect twice, and programs such as LXD rely on that error to retry it.
   */
  get wouldRepeatWrite(): boolean {
    return this.servesGo && this.commits.hasProposed && this.tally.runsMoreThanCommit;
  }

  /** Rolls back the open transaction. The client receives `cause` when it tries to continue. */
  abort(cause: DqliteError): void {
    this.external?.abort(cause);
    this.transaction.abort(cause);
  }

  /**
   * The database that had this name when the session's latest request or transaction began. After a
   * drop, the session moves on to the next one with its first request outside a transaction.
   */
  get lifetime(): Lifetime {
    return this.#lifetime;
  }

  get isOutdated(): boolean {
    return this.#lifetime.endedBy !== undefined;
  }

  get use(): DatabaseUse {
    return this.#counters.use;
  }

  get name(): string {
    return this.replica.database.name;
  }

  /**
   * True if the leadership term in which the session opened the database has ended. The session
   * must then close the database.
   */
  get lost(): boolean {
    return this.#machine.leadingTerm !== this.#term;
  }

  /** True if this session is blocking other writers to the database. */
  get holdsLock(): boolean {
    return this.#writeAccess.holdsLock || this.external?.holdsLock === true;
  }

  get awaitsLock(): boolean {
    return this.#writeAccess.isQueued;
  }

  /** @throws DqliteError `mayOnlyRead`, `leased` */
  checkWrites(): void {
    this.#writeAccess.checkWrites();
  }

  /**
   * Resets the per-request state.
   * @param isPooled whether the session serves one HTTP client after another, each of which must
   * find a new connection
   */
  startRequest(isPooled: boolean): void {
    const settings = this.#machine.settings.of(this.name);
    if (isPooled && !this.transaction.isOpen) this.#configuredFor = undefined;
    this.followName();
    this.connection.session.isMaintenance = this.#options.isMaintenance();
    this.applyStatementSettings(settings);
    const { access, maxBytes } = settings;
    this.replica.database.maxPages = maxBytes && Math.floor(maxBytes / pageBytes);
    if (access !== 'read-write') this.isRestricted = true;
    this.connection.session.statisticsEpoch = this.#common.connections.statisticsEpoch;
    this.conditions.reset(this.transaction.hasSnapshot);
    this.running.reset();
    this.tally.rowsSent = 0;
    this.tally.queuedMs = 0;
    this.tally.writes = false;
    this.tally.runsMoreThanCommit = false;
    this.transaction.startRequest();
    this.observer?.startRequest();
    this.commits.hasProposed = false;
    this.#beganWithLock = this.holdsLock;
    if (this.#beganWithLock) this.#common.locks.lock.waits.holderContinued();
  }

  /** If the database has been dropped, moves on to the next one of its name, except in a transaction. */
  followName(): void {
    this.#takeForeignKeyMode();
    if (!this.isOutdated || this.inTransaction) return;
    this.#lifetime = this.replica.lifetime;
    this.#counters = this.#currentCounters();
  }

  /** Applies `foreign-keys` once for each database that the connection uses, before its first write. */
  #takeForeignKeyMode(): void {
    const { connection, replica } = this;
    if (this.#configuredFor === replica.lifetime || connection.writing) return;
    connection.foreignKeyMode = this.#machine.settings.foreignKeysOf(this.name);
    if (replica.written) this.#configuredFor = replica.lifetime;
  }

  /**
   * Applies `statement-timeout` and `double-quoted-strings`. A transaction keeps the rule for quotes
   * that it began with.
   */
  applyStatementSettings(settings = this.#machine.settings.of(this.name)): void {
    const { quotedStrings, statementTimeoutMs } = settings;
    const { connection } = this;
    this.running.databaseTimeoutMs = connection.session.isMaintenance
      ? undefined
      : statementTimeoutMs;
    if (this.transaction.isOpen) return;
    // Programs such as LXD rely on C dqlite's rule.
    connection.allowsQuotedStrings =
      quotedStrings === 'auto'
        ? connection.session.isDqliteDriver && this.#driversQuoteStrings
        : quotedStrings === 'on';
  }

  /** Called after each response, when the session begins to wait for its client. */
  responded(): void {
    this.#sqlThreads.endRequest(this);
    if (!this.holdsLock) return;
    const remedy = this.#writeAccess.holdsLock ? this.executor.lockRemedy : 'none';
    this.#common.locks.lock.waits.holderPaused(remedy);
  }

  /** Counts an SQL request toward the time of the database's writers, if it is a writer's. */
  countWriterTime(durationMs: number, endedAt: number): void {
    if (this.tally.writes || this.#beganWithLock)
      this.#common.locks.lock.waits.addRequest(durationMs, endedAt);
  }

  /**
   * Starts tracking the pages that this session's subsequent reads depend on, on whichever thread
   * they run.
   */
  trackPages(): TouchedPages {
    const touched = new TouchedPages();
    this.connection.trackPages(touched);
    return touched;
  }

  /**
   * Makes the connection read-only or writable before a request, and aborts any open transaction if
   * the client has lost write permission. `readOnlyFor` is the client's name if it may only read,
   * and undefined if it may write.
   */
  restrict(readOnlyFor: string | undefined): void {
    const { connection, external, transaction } = this;
    this.isRestricted = readOnlyFor !== undefined;
    if (this.follows || connection.readOnlyFor === readOnlyFor) return;
    connection.readOnlyFor = readOnlyFor;
    if (readOnlyFor === undefined) return;
    const cause = DqliteError.refusal('mayOnlyRead', readOnlyFor, textOfName(this.name));
    if (external?.holdsLock === true) external.abort(cause);
    if (transaction.isOpen) transaction.abort(cause);
  }

  /** Rolls back any open transaction and frees all resources. */
  close(): void {
    this.unpark();
    this.#pooled.close();
    this.#release();
  }

  /** Like `close`, but leaves the SQL connection to the next session if possible. No request may be in flight. */
  leave(): void {
    this.unpark();
    const isAtRest = this.transaction.state.kind === 'none' && this.external === undefined;
    if (isAtRest) this.#shared.connectionPool.giveBack(this.replica, this.#pooled);
    else this.#pooled.close();
    this.#release();
  }

  /** Closes the database after the engine has failed, without calling into the engine. */
  abandon(): void {
    this.#common.connections.abandon();
    this.#pooled.abandon();
    this.#release();
  }

  /** A fork shares its origin's lifetime, but its requests are no use of that database. */
  #currentCounters(): DatabaseCounters {
    const shared = this.#shared;
    return this.fork ? new DatabaseCounters(shared.clock.now()) : shared.countersOf(this.#lifetime);
  }

  #release(): void {
    this.#isClosed = true;
    this.#common.leave();
    this.external?.close();
    this.transaction.close();
    this.#sqlThreads.endSession(this);
    (this.fork ?? this.#machine).close(this.replica);
  }
}
