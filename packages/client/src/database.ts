import { EventEmitter } from 'node:events';
import type { ResponseOf } from '../../../src/protocol/responses.ts';
import { batchOf } from './batch.ts';
import type { AnyTables, Commit, CommitPart } from './commit.ts';
import { ConnectionPool } from './connection-pool.ts';
import { toOptions } from './connection-url.ts';
import { Deadline, earlierOf } from './deadline.ts';
import { type Effects, effectsOfText } from './effects.ts';
import { BusyError, ClientError, SqlError } from './errors.ts';
import { commitsOf, partsOf } from './feed.ts';
import { type FirstRows, type RowBatch, takeBatches, whenEnded } from './first-rows.ts';
import { ServerList } from './leader.ts';
import { liveRows } from './live-results.ts';
import { OneSession } from './one-session.ts';
import { onAnyServer, onLeader } from './open-connection.ts';
import type {
  CallOptions,
  ChangesOptions,
  ConnectOptions,
  DatabaseEvents,
  SubscriptionOptions,
  TransactionOptions,
} from './options.ts';
import { Outcomes, type WriteId } from './outcomes.ts';
import { bound } from './parameters.ts';
import { type Call, Queries } from './queries.ts';
import { Readers } from './readers.ts';
import { isLeaderGone, isRepeatable, notExecuted, pauseAfter } from './repeating.ts';
import { ReservedSession } from './reserved-session.ts';
import type { Row } from './rows.ts';
import { inTransaction, type Outcome, orInDoubt, withoutWrites } from './run-transaction.ts';
import { SeparateCalls } from './separate-calls.ts';
import { SharedReads } from './shared-reads.ts';
import type { Loan, Sharing } from './sharing.ts';
import { SilenceWatch } from './silence-watch.ts';
import { type Dial, dialWithLogin, dialWithNode } from './socket.ts';
import type { Sql } from './sql.ts';
import type { Statement } from './statement.ts';
import { Subscriptions } from './subscriptions.ts';
import { dialWithTls } from './tls.ts';
import type { Transaction } from './transaction.ts';
import type { Parameters } from './values.ts';

const DEFAULT_TIMEOUT_MS = 30_000;
const DEFAULT_CONNECTIONS = 4;
/** SQLite's codes for a full disk, and for a value without a parameter. */
const SQLITE_FULL = 13;
const SQLITE_RANGE = 25;
const OPEN_BY_HAND =
  'a transaction that BEGIN has begun is open: end it with COMMIT or ROLLBACK first';

/**
 * Connects to the leader of a cluster and opens a database.
 * @param where a URL such as `dqlite://10.0.0.1:9001,10.0.0.2:9001/app`, or all options
 * @param options more options, with a URL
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
 * A database of a cluster. Each call goes to the server that leads, on a connection that no other call uses. When the leader
 * changes, a request that was certainly not executed is sent to the next leader, until the deadline. A request that may have been
 * executed is never repeated.
 */
export class Database extends Queries {
  readonly #pool: ConnectionPool;
  readonly #sharing: Sharing;
  readonly #silence: SilenceWatch;
  /** Connections to all servers, for reads. Undefined: the leader answers everything. */
  readonly #readers: Readers | undefined;
  /** Undefined: queries that only read go to all servers. */
  readonly #sharedReads: SharedReads | undefined;
  readonly #subscriptions: Subscriptions;
  readonly #timeoutMs: number;
  readonly #events = new EventEmitter<DatabaseEvents>();
  /** Undefined: the servers do not remember the outcomes of writes. */
  readonly #outcomes: Outcomes | undefined;

  constructor(options: ConnectOptions) {
    super({ integers: options.integers ?? 'mixed', declaredTypes: options.declaredTypes === true });
    const { declaredTypes } = this.reading;
    const { connections = DEFAULT_CONNECTIONS, database, inProcess } = options;
    const { authToken, tls } = options;
    const { password = '', user } =
      authToken === undefined ? options : { user: '', password: authToken };
    const remote = tls === undefined ? dialWithNode : dialWithTls(dialWithNode, tls);
    const any: Dial = (endpoint, how) => inProcess?.(endpoint) ?? remote(endpoint, how);
    const dial = user === undefined ? any : dialWithLogin(any, { user, password });
    const servers = new ServerList(options.servers, dial);
    const newLeader = (address: string) => void this.#events.emit('leader', address);
    const openConnection = onLeader(servers, database, { declaredTypes }, newLeader);
    this.#pool = new ConnectionPool(openConnection, connections);
    this.#sharing = connections === 1 ? new OneSession() : new SeparateCalls();
    this.#silence = SilenceWatch.ofLeader(this.#pool, servers);
    if (options.readFrom !== 'all') this.#sharedReads = new SharedReads(openConnection);
    else {
      const reads = { maxStalenessMs: options.maxStalenessMs ?? 0 };
      const openReader = onAnyServer(servers, database, { declaredTypes, reads });
      this.#readers = new Readers(openReader, connections, servers);
    }
    this.#timeoutMs = options.timeoutMs ?? DEFAULT_TIMEOUT_MS;
    // Clients begin with different servers, which spreads their subscriptions.
    const first = Math.floor(Math.random() * options.servers.length);
    this.#subscriptions = new Subscriptions({
      addresses: () => [...new Set([...options.servers.slice(first), ...servers.addresses])],
      database,
      dial,
      timeoutMs: this.#timeoutMs,
    });
    this.#outcomes = options.exactlyOnce === true ? new Outcomes() : undefined;
  }

  /** Calls `listener` at each event: see `DatabaseEvents`. */
  on<Name extends keyof DatabaseEvents>(
    event: Name,
    listener: (...values: DatabaseEvents[Name]) => void,
  ): this {
    this.#events.on(event, listener as never);
    return this;
  }

  /** Ends what `on` has begun. */
  off<Name extends keyof DatabaseEvents>(
    event: Name,
    listener: (...values: DatabaseEvents[Name]) => void,
  ): this {
    this.#events.off(event, listener as never);
    return this;
  }

  /** Resolves when a leader has opened the database. */
  async check(options: CallOptions = {}): Promise<void> {
    const connection = await this.#pool.acquire(this.#deadline(options));
    this.#pool.release(connection);
  }

  override prepare<T extends object = Row>(sql: string): Statement<T> {
    this.#sharing.accept(effectsOfText(sql), {});
    return super.prepare(sql);
  }

  /**
   * Runs several statements in one transaction and one round trip (C servers: several). All of them take effect, or none. They return nothing: use
   * `transaction` if you need their results.
   */
  async batch(statements: readonly (string | Sql)[], options: CallOptions = {}): Promise<void> {
    try {
      await this.#once(options, (loan, deadline, write) => {
        const { connection } = loan;
        const { effects, sql, values } = batchOf(statements, write);
        const ran = loan.run(effects, deadline, () => connection.exec(sql, values, deadline));
        return orInDoubt(connection, undefined, ran);
      });
    } catch (error) {
      if (!(error instanceof SqlError) || error.wire !== SQLITE_RANGE) throw error;
      // C servers give all values to the first statement, and refuse it. So each statement goes by itself.
      await this.transaction(async (tx) => {
        for (const statement of statements) await tx.exec(statement);
      }, options);
    }
  }

  /**
   * Begins a transaction and calls `run`. Commits when `run` returns, and rolls back when it throws. When the leader is lost
   * before it has got the COMMIT, or the transaction loses against another one, nothing was executed, and `run` is called again. So `run` should do nothing outside of the
   * database that must happen only once.
   */
  async transaction<T>(
    run: (transaction: Transaction) => Promise<T>,
    options: TransactionOptions = {},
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
      (loan, deadline, write) => {
        const settings = { deadline, mode, reading, repeatsAfter, write };
        const all = () => inTransaction(loan, runOnce, settings);
        return options.readOnly === true ? withoutWrites(loan.connection, deadline, all) : all();
      },
      { mayRepeat, writes: mode !== 'deferred' },
    );
  }

  /**
   * Calls `run` with a session, whose statements all use one new connection: for transactions that you begin with BEGIN, for
   * settings and for temporary tables. The connection closes when `run` ends, and an open transaction is rolled back.
   * @param options limits for the whole session. Each call in it has its own deadline in any case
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

  /** A session for as long as you need it, like the one of `session`. Call its `release` at the end. */
  async reserve(options: CallOptions = {}): Promise<ReservedSession> {
    const whole = Deadline.of(options);
    const connection = await this.#pool.acquireNew(
      this.#deadline(options),
      !this.#sharing.areAllAlike,
    );
    return new ReservedSession(connection, {
      reading: this.reading,
      deadlineOf: (call) => earlierOf(whole, this.#deadline(call)),
      released: () => this.#pool.release(connection),
    });
  }

  /**
   * The rows of a query: at once, and again whenever they have changed. A slow loop skips results, but never the last one. When a server is
   * lost, another one goes on, and no result is older than the one before.
   */
  live<T extends object = Row>(
    sql: string | Sql,
    parameters?: Parameters,
    options: SubscriptionOptions = {},
  ): AsyncGenerator<T[], void> {
    const statement = bound(sql, parameters);
    return this.#subscriptions.start(
      options,
      (source) => liveRows(source, statement, this.reading) as AsyncIterable<T[]>,
    );
  }

  /**
   * The commits of the database in their order, each one whole and once, also when servers are lost. Needs
   * `dqlited database set NAME changes on`. A blob comes as a text in Base64, unless `format` is `typed`.
   */
  changes<Tables extends object = AnyTables>(
    options: ChangesOptions = {},
  ): AsyncGenerator<Commit<Tables>, void> {
    return this.#subscriptions.start(
      options,
      (source) => commitsOf(source, options, this.reading) as AsyncIterable<Commit<Tables>>,
    );
  }

  /** Like `changes`, but hands over each commit in parts as they arrive, so that memory stays bounded however large the commit is. */
  changesInParts<Tables extends object = AnyTables>(
    options: ChangesOptions = {},
  ): AsyncGenerator<CommitPart<Tables>, void> {
    return this.#subscriptions.start(
      options,
      (source) => partsOf(source, options, this.reading) as AsyncIterable<CommitPart<Tables>>,
    );
  }

  /** Closes all connections. Calls that still run fail, and loops over `live` and `changes` end. */
  close(): void {
    this.#subscriptions.close();
    this.#pool.close();
    this.#silence.stop();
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
    if (this.#remembersOutcomeOf(call)) return this.transaction((tx) => tx.execute(call), options);
    const deadline = this.#deadline(options);
    return this.#withConnection(deadline, async (loan) =>
      loan.own(
        await loan.run(statements, deadline, () => loan.connection.execCall(call, deadline)),
      ),
    );
  }

  /** Whether the call needs a transaction of the client, in which the servers remember its outcome. */
  #remembersOutcomeOf({ statements }: Call): boolean {
    if (this.#outcomes === undefined || this.#sharing.inTransaction) return false;
    return statements.every(({ writes }) => writes);
  }

  /**
   * Runs a transaction. When it is in doubt whether it was committed, finds out, if the servers remember outcomes: the result is
   * then known, or the transaction runs again.
   */
  async #once<T>(
    options: CallOptions,
    run: (
      loan: Loan,
      deadline: Deadline | undefined,
      write: WriteId | undefined,
    ) => Promise<Outcome<T>>,
    { mayRepeat = (): boolean => true, writes = true } = {},
  ): Promise<T> {
    const outcomes = writes ? this.#outcomes : undefined;
    const deadline = this.#deadline(options);
    const attempt = async (write?: WriteId): Promise<Outcome<T>> =>
      this.#withConnection(
        deadline,
        async (loan) => {
          const { inTransaction: isOpen, isAborted } = this.#sharing;
          if (isOpen && !isAborted) throw new ClientError('misuse', OPEN_BY_HAND);
          if (write !== undefined) await outcomes?.prepare(loan.connection, deadline);
          loan.setInTransaction(true);
          try {
            return await run(loan, deadline, write);
          } finally {
            loan.setInTransaction(false);
          }
        },
        mayRepeat,
      );
    if (outcomes === undefined) return resultOrError(await attempt());
    return outcomes.withWriter(async (next) => {
      for (;;) {
        const write = next();
        const outcome = await attempt(write);
        if (!('inDoubt' in outcome)) return resultOrError(outcome);
        const wasExecuted = await this.#wasExecuted(outcomes, write, deadline).catch(() => {
          throw outcome.inDoubt;
        });
        if (wasExecuted) return outcome.result;
        if (!mayRepeat()) throw notExecuted(outcome.inDoubt);
        this.#events.emit('repeat', outcome.inDoubt as Error);
      }
    });
  }

  /** Asks until the deadline: the database may be locked, or the disks full, and the answer needs a write. */
  async #wasExecuted(
    outcomes: Outcomes,
    write: WriteId,
    deadline: Deadline | undefined,
  ): Promise<boolean> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#withConnection(deadline, ({ connection }) =>
          outcomes.wasExecuted(write, connection, deadline),
        );
      } catch (error) {
        const isFull = error instanceof SqlError && error.wire === SQLITE_FULL;
        if (!isFull && !(error instanceof BusyError)) throw error;
        await pauseAfter(attempt, error, deadline);
      }
    }
  }

  /** Calls `use` with a connection. Calls it again while its error says that nothing was executed, and `mayRepeat` agrees. */
  async #withConnection<T>(
    deadline: Deadline | undefined,
    use: (loan: Loan) => Promise<T>,
    mayRepeat = () => true,
  ): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      const connection = await this.#pool.acquire(deadline);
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
      if (!isRepeatable(failure) || !mayRepeat()) throw failure;
      this.#events.emit('repeat', failure as Error);
      await pauseAfter(attempt, failure, deadline);
    }
  }

  /**
   * Like `#withConnection`, for a query: the connection is free again when the query has ended. The query is not repeated when the caller
   * has already got rows.
   * @internal
   */
  async read(call: Call): Promise<FirstRows> {
    const { options, sql, statements, values } = call;
    this.#sharing.accept(statements, options);
    if (this.#remembersOutcomeOf(call)) {
      return this.transaction(async (tx) => allAtOnce(await tx.read(call)), options);
    }
    const deadline = this.#deadline(options);
    const runsAnywhere = this.#sharing.areAllAlike && runsOnAnyConnection(statements);
    const shared = runsAnywhere ? this.#sharedReads : undefined;
    const isAlone = !this.#pool.isBusy && shared?.isBusy !== true;
    if (!isAlone && shared?.accepts(sql, deadline)) {
      const found = await shared.read(sql, values);
      if (found !== undefined) return found;
    }
    const readers = runsAnywhere ? this.#readers : undefined;
    for (let attempt = 1; ; attempt++) {
      // Without a pause here the next call finds this one busy.
      const reader = readers && (await readers.acquire(deadline));
      const connection = reader ?? (await this.#pool.acquire(deadline));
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
        if (!isRepeatable(failure)) throw failure;
        this.#events.emit('repeat', failure as Error);
        await pauseAfter(attempt, failure, deadline);
      }
    }
  }

  #deadline({ signal, timeoutMs = this.#timeoutMs }: CallOptions): Deadline | undefined {
    return Deadline.of({ signal, timeoutMs });
  }
}

/** Programs without types may give any word as the mode. */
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

/** Reads all rows, so that the transaction can end. */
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
