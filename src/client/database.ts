import { EventEmitter } from 'node:events';
import type { ResponseOf } from '../protocol/responses.ts';
import { BusyError, ClientError, SqlError } from '../wire/client-error.ts';
import { Deadline, earlierOf } from '../wire/deadline.ts';
import { Batch } from './batch.ts';
import type { AnyTables, Commit, CommitPart } from './commit.ts';
import { toOptions } from './connection-url.ts';
import { DeadlineRollback } from './deadline-rollback.ts';
import { type Effects, effectsOfText } from './effects.ts';
import { commitsOf, partsOf } from './feed.ts';
import { type FirstRows, type RowBatch, takeBatches, whenEnded } from './first-rows.ts';
import { Links } from './links.ts';
import { liveRows } from './live-results.ts';
import { OneSession } from './one-session.ts';
import { onAnyServer } from './open-connection.ts';
import type {
  CallOptions,
  ChangesOptions,
  ConnectOptions,
  DatabaseEvents,
  SubscriptionOptions,
  TransactionOptions,
} from './options.ts';
import { Outcomes, type Writer } from './outcomes.ts';
import { bound } from './parameters.ts';
import type { Pool } from './pool-share.ts';
import { type Call, Queries } from './queries.ts';
import { Readers } from './readers.ts';
import { ReservedSession } from './reserved-session.ts';
import { isLeaderGone, notExecuted, pauseAfter, shouldRetry } from './retry.ts';
import type { Row } from './rows.ts';
import { inTransaction, type Outcome, withoutWrites } from './run-transaction.ts';
import { SeparateCalls } from './separate-calls.ts';
import { SharedReads } from './shared-reads.ts';
import type { Loan, Sharing } from './sharing.ts';
import type { Sql } from './sql.ts';
import type { Statement } from './statement.ts';
import type { Transaction } from './transaction.ts';
import type { Parameters } from './values.ts';

const defaultConnections = 4;
/** SQLite's result codes for a full disk and for an out-of-range parameter index. */
const sqliteFull = 13;
const sqliteRange = 25;
const manualTransactionOpen =
  'a transaction started with BEGIN is still open: end it with COMMIT or ROLLBACK first';

/**
 * Connects to the leader of a cluster and opens a database.
 * @param where a URL such as `dqlite://10.0.0.1:9001,10.0.0.2:9001/app`, or an options object
 * @param options additional options, if `where` is a URL
 */
export async function connect(
  where: string | ConnectOptions,
  options: Partial<ConnectOptions> = {},
): Promise<Database> {
  const database = new Database(typeof where === 'string' ? toOptions(where, options) : where);
  try {
    await database.check();
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * A handle to a database in a cluster. Each call is sent to the leader over a pooled connection.
 * When the leader changes, a request that was definitely not executed is retried on the new leader
 * until the deadline. A request that may have been executed is never retried.
 */
export class Database extends Queries {
  readonly #name: string;
  readonly #links: Links;
  /** Whether the links belong to a `Cluster`. */
  readonly #isShared: boolean;
  readonly #pool: Pool;
  readonly #sharing: Sharing;
  /**
   * The pool of read-only connections, which may be to any server in the cluster. Undefined if all
   * reads go to the leader.
   */
  readonly #readers: Readers | undefined;
  /**
   * Pipelines concurrent reads on one connection to the leader. Undefined if reads are spread
   * across all servers instead (`readFrom: 'all'`), or the pool is shared.
   */
  readonly #sharedReads: SharedReads | undefined;
  readonly #events = new EventEmitter<DatabaseEvents>();
  /**
   * Finds out whether a write was executed when its response is lost. Undefined unless the
   * `exactlyOnce` option is enabled.
   */
  readonly #outcomes: Outcomes | undefined;

  constructor(options: ConnectOptions);
  /** @internal */
  constructor(options: ConnectOptions, shared: { links: Links; pool: Pool });
  constructor(options: ConnectOptions, shared?: { links: Links; pool: Pool }) {
    super({ integers: options.integers ?? 'mixed', declaredTypes: options.declaredTypes === true });
    const { declaredTypes } = this.reading;
    const { connections = defaultConnections, database } = options;
    if (typeof database !== 'string') throw new ClientError('misuse', 'a database needs a name');
    const newLeader = (address: string) => void this.#events.emit('leader', address);
    this.#name = database;
    this.#links = shared?.links ?? new Links(options, connections, newLeader);
    this.#isShared = shared !== undefined;
    const { pool, servers } = this.#links;
    this.#pool = shared?.pool ?? pool;
    this.#sharing = connections === 1 && !this.#isShared ? new OneSession() : new SeparateCalls();
    this.#outcomes = options.exactlyOnce === true ? new Outcomes() : undefined;
    // Connections of its own would exceed the bound of a shared pool.
    if (this.#isShared) return;
    if (options.readFrom === 'all') {
      const reads = { maxStalenessMs: options.maxStalenessMs ?? 0 };
      const openReader = onAnyServer(servers, { declaredTypes, reads });
      this.#readers = new Readers(openReader, connections, servers);
    } else this.#sharedReads = new SharedReads((signal) => pool.openConnection(signal, database));
    pool.makeRoom = () => (this.#readers ?? this.#sharedReads)?.makeRoom() === true;
  }

  /** Registers an event listener. See `DatabaseEvents`. */
  on<Name extends keyof DatabaseEvents>(
    event: Name,
    listener: (...values: DatabaseEvents[Name]) => void,
  ): this {
    this.#events.on(event, listener as never);
    return this;
  }

  /** Removes a listener that was registered with `on`. */
  off<Name extends keyof DatabaseEvents>(
    event: Name,
    listener: (...values: DatabaseEvents[Name]) => void,
  ): this {
    this.#events.off(event, listener as never);
    return this;
  }

  /** Resolves once the database has been opened on the leader. */
  async check(options: CallOptions = {}): Promise<void> {
    const deadline = this.#deadline(options);
    for (let attempt = 1; ; attempt++) {
      const connection = await this.#pool.acquire(deadline, this.#name);
      const failure = await connection.untilOpen(deadline).catch(notExecuted);
      this.#pool.release(connection, isLeaderGone(failure));
      if (failure === undefined) return;
      if (!shouldRetry(failure)) throw failure;
      await pauseAfter(attempt, failure, deadline);
    }
  }

  override prepare<T extends object = Row>(sql: string): Statement<T> {
    this.#sharing.accept(effectsOfText(sql), {});
    return super.prepare(sql);
  }

  /**
   * Runs several statements atomically in one transaction, and returns the rows of each, which are
   * empty for a statement that returns none. This takes one round trip, or several if the servers run
   * C dqlite.
   */
  async batch<Results extends object[][] = Row[][]>(
    statements: readonly (string | Sql)[],
    options: CallOptions = {},
  ): Promise<Results> {
    const batch = new Batch(statements);
    const { reading } = this;
    const runEach = (transaction: Transaction) => batch.runEach(transaction);
    const run = (loan: Loan, deadline: Deadline | undefined, writer: Writer | undefined) => {
      if (loan.connection.supportsBatches || !batch.returnsRows)
        return batch.send(loan, reading, deadline, writer);
      const mode = batch.onlyReads ? 'deferred' : 'exclusive';
      const repeatsAfter = (): boolean => false;
      const settings = { deadline, isAdded: false, mode, reading, repeatsAfter, writer } as const;
      return inTransaction(loan, runEach, settings);
    };
    try {
      return (await this.#once(options, run, { writes: !batch.onlyReads })) as Results;
    } catch (error) {
      if (!(error instanceof SqlError) || error.wire !== sqliteRange) throw error;
      // A C dqlite server tries to bind all of the batch's values to its first statement, and fails
      // with SQLITE_RANGE. Fall back to sending the statements individually.
      return (await this.transaction(runEach, options)) as Results;
    }
  }

  /**
   * Calls `run` in a transaction, which commits when `run` returns and rolls back when it throws.
   * If the leader is lost before it receives the COMMIT, or the transaction conflicts with another
   * one, nothing has taken effect and `run` is retried. Any side effects of `run` outside the
   * database should therefore be idempotent.
   */
  async transaction<T>(
    run: (transaction: Transaction) => Promise<T>,
    options: TransactionOptions = {},
  ): Promise<T> {
    return this.#transaction(run, options, false);
  }

  /** @param isAdded see `TransactionSettings` */
  #transaction<T>(
    run: (transaction: Transaction) => Promise<T>,
    options: TransactionOptions,
    isAdded: boolean,
  ): Promise<T> {
    const mode = modeOf(options);
    const { reading } = this;
    let hasRun = false;
    const runOnce = (transaction: Transaction): Promise<T> => {
      hasRun = true;
      return run(transaction);
    };
    const mayRepeat = () => options.repeat !== false || !hasRun;
    const repeatsAfter = (conflict: Error): boolean => {
      if (mayRepeat()) this.#events.emit('repeat', conflict);
      return mayRepeat();
    };
    return this.#once(
      options,
      (loan, deadline, writer) => {
        const settings = { deadline, isAdded, mode, reading, repeatsAfter, writer };
        const all = () => inTransaction(loan, runOnce, settings);
        return options.readOnly === true ? withoutWrites(loan.connection, deadline, all) : all();
      },
      { mayRepeat, writes: mode !== 'deferred' },
    );
  }

  /**
   * Calls `run` with a session whose statements all use one dedicated connection. Use it for
   * explicit BEGIN, PRAGMA settings and temporary tables. When `run` completes, the connection is
   * closed and any open transaction is rolled back.
   * @param options limits for the session as a whole. Each call within it also has its own deadline
   */
  async session<T>(
    run: (session: ReservedSession) => Promise<T>,
    options: CallOptions = {},
  ): Promise<T> {
    const session = await this.reserve(options);
    try {
      return await run(session);
    } finally {
      session.release();
    }
  }

  /**
   * Like `session`, but returns the session, which stays open until you call its `release` method.
   */
  async reserve(options: CallOptions = {}): Promise<ReservedSession> {
    const whole = Deadline.of(options);
    const connection = await this.#pool.acquireNew(
      this.#deadline(options),
      this.#name,
      !this.#sharing.areInterchangeable,
    );
    try {
      await this.#sharing.busyTimeout.applyTo(connection, this.#deadline(options));
    } catch (error) {
      this.#pool.release(connection);
      throw error;
    }
    const watch = whole && new DeadlineRollback(connection, whole);
    return new ReservedSession(connection, {
      reading: this.reading,
      deadlineOf: (call) => earlierOf(whole, this.#deadline(call)),
      isAlive: () => this.#pool.isAlive(connection),
      released: () => {
        void watch?.stop();
        this.#pool.release(connection);
      },
    });
  }

  /**
   * Yields the result of a query immediately, and again whenever it changes. A slow consumer skips
   * intermediate results but always receives the latest. If a server is lost, the query fails over
   * to another one, and results never go back in time.
   */
  live<T extends object = Row>(
    sql: string | Sql,
    parameters?: Parameters,
    options: SubscriptionOptions = {},
  ): AsyncGenerator<T[], void> {
    const statement = bound(sql, parameters);
    return this.#links.subscriptions.start(
      this.#name,
      options,
      (source) => liveRows(source, statement, this.reading) as AsyncIterable<T[]>,
    );
  }

  /**
   * Yields the database's commits in order, each complete and exactly once, even across server
   * failures. Requires `dqlited database set NAME changes on`. Blobs are returned as Base64 strings
   * unless `format` is `typed`.
   */
  changes<Tables extends object = AnyTables>(
    options: ChangesOptions = {},
  ): AsyncGenerator<Commit<Tables>, void> {
    return this.#links.subscriptions.start(
      this.#name,
      options,
      (source) => commitsOf(source, options, this.reading) as AsyncIterable<Commit<Tables>>,
    );
  }

  /**
   * Like `changes`, but yields each commit in parts as they arrive, so that memory use stays
   * bounded however large the commit is.
   */
  changesInParts<Tables extends object = AnyTables>(
    options: ChangesOptions = {},
  ): AsyncGenerator<CommitPart<Tables>, void> {
    return this.#links.subscriptions.start(
      this.#name,
      options,
      (source) => partsOf(source, options, this.reading) as AsyncIterable<CommitPart<Tables>>,
    );
  }

  /** Closes all connections. Calls in flight fail, and loops over `live` and `changes` end. */
  close(): void {
    if (!this.#isShared) this.#links.close();
    this.#readers?.close();
    this.#sharedReads?.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** @internal */
  async execute(call: Call): Promise<ResponseOf<'result'>> {
    const { options, statements } = call;
    this.#sharing.accept(statements, options);
    if (this.#remembersOutcomeOf(call))
      return this.#transaction((tx) => tx.execute(call), options, true);
    const deadline = this.#deadline(options);
    return this.#withConnection(deadline, async (loan) =>
      loan.own(
        await loan.run(statements, deadline, () => loan.connection.execCall(call, deadline)),
      ),
    );
  }

  /**
   * Returns true if the call must be wrapped in a transaction that records its outcome for
   * `exactlyOnce`.
   */
  #remembersOutcomeOf({ statements }: Call): boolean {
    if (this.#outcomes === undefined || this.#sharing.inTransaction) return false;
    return statements.every(({ writes }) => writes);
  }

  /**
   * Runs a transaction. With `exactlyOnce`, if the response to the COMMIT is lost, this looks up
   * whether the transaction committed. If it did, its result is returned. Otherwise it is retried.
   */
  async #once<T>(
    options: CallOptions,
    run: (
      loan: Loan,
      deadline: Deadline | undefined,
      writer: Writer | undefined,
    ) => Promise<Outcome<T>>,
    { mayRepeat = (): boolean => true, writes = true } = {},
  ): Promise<T> {
    const outcomes = writes ? this.#outcomes : undefined;
    const deadline = this.#deadline(options);
    const attempt = async (writer?: Writer): Promise<Outcome<T>> =>
      this.#withConnection(
        deadline,
        async (loan) => {
          const { inTransaction: isOpen, isAborted } = this.#sharing;
          if (isOpen && !isAborted) throw new ClientError('misuse', manualTransactionOpen);
          const send = () => run(loan, deadline, writer);
          loan.setInTransaction(true);
          try {
            return await (writer?.write(loan.connection, deadline, send) ?? send());
          } finally {
            loan.setInTransaction(false);
          }
        },
        mayRepeat,
      );
    if (outcomes === undefined) return resultOrError(await attempt());
    return outcomes.withWriter(async (writer) => {
      for (;;) {
        const outcome = await attempt(writer);
        if (!('inDoubt' in outcome)) return resultOrError(outcome);
        const wasExecuted = await this.#wasExecuted(writer, deadline).catch(() => {
          throw outcome.inDoubt;
        });
        if (wasExecuted) return outcome.result;
        if (!mayRepeat()) throw notExecuted(outcome.inDoubt);
        this.#events.emit('repeat', outcome.inDoubt as Error);
      }
    });
  }

  /**
   * Looks up whether a write whose response was lost was executed. The lookup itself writes to the
   * database, to prevent the original write from committing later. It can therefore fail because
   * the database is locked or the disks are full, and is then retried until the deadline.
   */
  async #wasExecuted(writer: Writer, deadline: Deadline | undefined): Promise<boolean> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#withConnection(deadline, ({ connection }) =>
          writer.wasExecuted(connection, deadline),
        );
      } catch (error) {
        const isFull = error instanceof SqlError && error.wire === sqliteFull;
        if (!isFull && !(error instanceof BusyError)) throw error;
        await pauseAfter(attempt, error, deadline);
      }
    }
  }

  /**
   * Calls `use` with a pooled connection. Retries as long as the error shows that nothing was
   * executed and `mayRepeat` allows it.
   */
  async #withConnection<T>(
    deadline: Deadline | undefined,
    use: (loan: Loan) => Promise<T>,
    mayRepeat = () => true,
  ): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      const connection = await this.#pool.acquire(deadline, this.#name);
      let loan: Loan | undefined;
      let failure: unknown;
      try {
        loan = await this.#sharing.borrow(connection, deadline);
        return await use(loan);
      } catch (error) {
        failure = error;
      } finally {
        loan?.end();
        this.#pool.release(connection, isLeaderGone(failure));
      }
      if (!shouldRetry(failure) || !mayRepeat()) throw failure;
      this.#events.emit('repeat', failure as Error);
      await pauseAfter(attempt, failure, deadline);
    }
  }

  /**
   * Like `#withConnection`, but for a query, which holds its connection until the last row. The
   * query is not retried once the caller has received rows.
   * @internal
   */
  async read(call: Call): Promise<FirstRows> {
    const { options, sql, statements, values } = call;
    this.#sharing.accept(statements, options);
    if (this.#remembersOutcomeOf(call)) {
      return this.#transaction(async (tx) => allAtOnce(await tx.read(call)), options, true);
    }
    const deadline = this.#deadline(options);
    const runsAnywhere = this.#sharing.areInterchangeable && runsOnAnyConnection(statements);
    const shared = runsAnywhere ? this.#sharedReads : undefined;
    const isAlone = !this.#pool.isBusy && shared?.isBusy !== true;
    if (!isAlone && shared?.accepts(sql, deadline)) {
      const found = await shared.read(sql, values);
      if (found !== undefined) return found;
    }
    const readers = runsAnywhere ? this.#readers : undefined;
    for (let attempt = 1; ; attempt++) {
      // Without a pool of read connections, avoid an `await` before `#pool.acquire`. The connection
      // is then acquired synchronously, so the next call already sees that the pool is busy, which
      // is what makes it consider pipelining.
      const reader = readers && (await readers.acquire(deadline, this.#name));
      const connection = reader ?? (await this.#pool.acquire(deadline, this.#name));
      const pool = reader === undefined ? this.#pool : this.#readers;
      const startedAt = performance.now();
      let loan: Loan | undefined;
      const release = (failure?: unknown): void => {
        loan?.end();
        pool?.release(connection, isLeaderGone(failure));
      };
      try {
        if (reader === undefined) loan = await this.#sharing.borrow(connection, deadline);
        const send = () => connection.readCall(call, deadline);
        const found = await (loan?.run(statements, deadline, send) ?? send());
        const tookMs = performance.now() - startedAt;
        if (found.others === undefined) shared?.learn(sql, tookMs);
        return whenEnded(found, release);
      } catch (failure) {
        release(failure);
        if (!shouldRetry(failure)) throw failure;
        this.#events.emit('repeat', failure as Error);
        await pauseAfter(attempt, failure, deadline);
      }
    }
  }

  #deadline({ signal, timeoutMs = this.#links.timeoutMs }: CallOptions): Deadline | undefined {
    return Deadline.of({ signal, timeoutMs });
  }
}

/**
 * Returns the transaction mode. Untyped callers may pass anything, so unknown modes fall back to
 * `immediate`.
 */
function modeOf({ mode, readOnly }: TransactionOptions): NonNullable<TransactionOptions['mode']> {
  if (readOnly === true) return 'deferred';
  return mode === 'deferred' || mode === 'concurrent' || mode === 'exclusive' ? mode : 'immediate';
}

function runsOnAnyConnection(statements: readonly Effects[]): boolean {
  return statements.every(({ counters, onlyReads }) => onlyReads && counters.length === 0);
}

function resultOrError<T>(outcome: Outcome<T>): T {
  if ('thrown' in outcome) throw outcome.thrown;
  if (outcome.inDoubt !== undefined) throw outcome.inDoubt;
  return outcome.result;
}

/**
 * Reads all of a query's rows into memory, so that the enclosing transaction can commit before the
 * caller consumes them.
 */
async function allAtOnce(found: FirstRows): Promise<FirstRows> {
  const rows: RowBatch['rows'][number][] = [];
  await takeBatches(
    async () => found,
    (batch) => {
      rows.push(...batch.rows);
      return false;
    },
  );
  return { batch: { columns: found.batch.columns, rows, done: true }, others: undefined };
}
