import { onlyReads } from '../base/sql-kinds.ts';
import type { SqlText } from '../base/sql-lexer.ts';
import type { Batch } from '../protocol/batch.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { openFlag, supportedFlag } from '../protocol/open-flags.ts';
import {
  encodeParameters,
  maxParametersOfSchema0,
  type Parameters,
} from '../protocol/parameters.ts';
import type { Request } from '../protocol/requests.ts';
import type { Response, ResponseOf } from '../protocol/responses.ts';
import type { Value } from '../protocol/values.ts';
import { Writer } from '../protocol/words.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import { checkLimit, Deadline, type Limit, timeoutError } from '../wire/deadline.ts';
import { withDeclaredTypes } from './declared-types.ts';
import { observe } from './diagnostics.ts';
import { effectsOfText } from './effects.ts';
import { batchesOf, type FirstRows, type RowBatch, whenEnded } from './first-rows.ts';
import type { BoundSql } from './parameters.ts';
import { neverStarted, notExecuted } from './retry.ts';

/** The connection is closed if the server does not acknowledge an interrupt within this time. */
const interruptGraceMs = 5000;
/** The server's memory that the prepared statements of each connection may take. */
const preparedBytes = 1024 * 1024;

/** Estimates the server's memory for a prepared statement. */
function bytesWhenPrepared(sql: string): number {
  return 3000 + 4 * sql.length;
}

interface SentSql extends BoundSql {
  readonly isPrepared: boolean;
}

export interface OpenOptions {
  /**
   * If set, the connection is read-only, and may therefore be to a follower. A query on it may miss
   * writes made in the last `maxStalenessMs` milliseconds.
   */
  readonly reads?: { readonly maxStalenessMs: number };
  /**
   * If true, values in columns declared as dates or booleans are returned with the protocol's date
   * and boolean types, rather than as the integers or text that SQLite stores.
   */
  readonly declaredTypes?: boolean;
  /** Returns strings that contain NUL as strings rather than blobs, if the server supports it. */
  readonly textsWithNul?: boolean;
}

/**
 * A connection with one open database. It runs one request at a time and works with wire values.
 * When a request is aborted, it asks the server to interrupt the statement, and remains usable if
 * the server does so in time.
 */
export class DatabaseConnection {
  /** False for C dqlite, and for releases before 0.8.0. */
  readonly supportsBatches: boolean;
  /** Whether the server is known to accept `largeMessageBytes`. */
  readonly takesLargeMessages: boolean;
  /** Undefined for a connection that only manages databases. */
  readonly database: string | undefined;
  readonly #connection: Connection;
  readonly #options: OpenOptions;
  /** See `supportedFlag`. */
  readonly #supported: number;
  /** The OPEN that `reopen` has deferred until the first request. */
  #unsentOpen: Request | undefined;
  /** Whether the next response is the one to that OPEN. */
  #awaitsOpen = false;
  #onRefusal: ((error: unknown) => unknown) | undefined;
  /** An LRU cache of prepared statement ids, keyed by SQL text. The most recently used is last. */
  readonly #statements = new Map<string, number>();
  #statementBytes = 0;
  #busy = false;
  #isShared = false;
  #isParked = false;
  /** Whether `reopen` has passed the connection on to another session. */
  #isReplaced = false;
  #usedAt = performance.now();

  /**
   * Opens a database on the connection. If the database doesn't exist, the first write creates it.
   * Closes the connection on failure.
   */
  static async open(
    connection: Connection,
    database: string | undefined,
    signal?: Limit,
    options: OpenOptions = {},
    moreFlags = 0n,
  ): Promise<DatabaseConnection> {
    if (database === undefined) return new DatabaseConnection(connection, database, options, 0);
    try {
      const request = openRequest(connection, database, options, moreFlags);
      const { described } = await connection.ask(request, 'database', signal);
      const { maxStalenessMs = 0 } = options.reads ?? {};
      if (maxStalenessMs > 0) {
        await connection.ask({ kind: 'accept', maxStalenessMs, atLeast: 0 }, 'empty', signal);
      }
      return new DatabaseConnection(connection, database, options, described);
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  private constructor(
    connection: Connection,
    database: string | undefined,
    options: OpenOptions,
    supported: number,
  ) {
    this.supportsBatches = (supported & supportedFlag.batches) !== 0;
    this.takesLargeMessages = (supported & supportedFlag.largeMessages) !== 0;
    this.#connection = connection;
    this.database = database;
    this.#options = options;
    this.#supported = supported;
  }

  /**
   * Ends this session and starts a new one on the same connection, which saves leader discovery, the
   * TLS handshake and the login. If that is impossible, as with a server older than 0.8.0, this closes
   * the connection and returns undefined.
   * @param onRefusal lets the OPEN travel with the next request, and returns that request's error if
   * the OPEN fails
   */
  reopen(
    database: string | undefined,
    limit: Limit,
    onRefusal: ((error: unknown) => unknown) | undefined,
  ): DatabaseConnection | undefined | Promise<DatabaseConnection | undefined> {
    this.#isReplaced = true;
    if (database === undefined) return void this.close();
    const connection = this.#connection;
    const options = this.#options;
    // Any other server might refuse the OPEN, and then run the request on the previous database.
    const isSafe = (this.#supported & supportedFlag.pooling) !== 0;
    if (onRefusal !== undefined && isSafe && options.reads === undefined) {
      const next = new DatabaseConnection(connection, database, options, this.#supported);
      next.#unsentOpen = openRequest(connection, database, options, openFlag.replaces);
      next.#onRefusal = onRefusal;
      return next;
    }
    return DatabaseConnection.open(connection, database, limit, options, openFlag.replaces).catch(
      () => undefined,
    );
  }

  /** Resolves once the server has opened the database, even if `reopen` has deferred that. */
  async untilOpen(limit: Limit): Promise<void> {
    if (this.#unsentOpen !== undefined)
      await this.#single({ kind: 'cluster', format: 1n }, 'servers', limit);
  }

  /** Sends a request that is not SQL, and returns its single response. */
  ask<K extends Response['kind']>(
    request: Request,
    kind: K,
    limit?: Limit,
  ): Promise<ResponseOf<K>> {
    return this.#single(request, kind, limit);
  }

  /**
   * Allows concurrent, pipelined queries on this connection. They must have no deadline or abort
   * signal. Each query's result must also fit in a single batch of rows: a longer result closes the
   * connection.
   */
  share(): this {
    this.#isShared = true;
    this.#connection.share();
    return this;
  }

  /** The address of the server. */
  get address(): string {
    return this.#connection.address;
  }

  get dialed(): string {
    return this.#connection.dialed;
  }

  /** The id of the leader to which the connection was opened. */
  get leaderId(): bigint | undefined {
    return this.#connection.route?.id;
  }

  /** How long the connection has been waiting for a response, or 0 if no call is waiting. */
  get silentMs(): number {
    return this.#connection.silentMs;
  }

  /** When the last request was sent, in `performance.now()` time. */
  get usedAt(): number {
    return this.#usedAt;
  }

  /** Resolves once the server has responded to a request without effects, or the connection closes. */
  async ping(): Promise<void> {
    await this.#connection.ask({ kind: 'cluster', format: 1n }, 'servers').catch(() => {
      if (this.#isParked) this.close();
    });
    this.#isParked = false;
    this.#usedAt = performance.now();
  }

  /** Lets the server close the connection if a client needs its place. Call `ping` before using it. */
  park(): void {
    if (this.#isParked || !this.usable || (this.#supported & supportedFlag.pooling) === 0) return;
    // A relay that is shutting down would wait for a response.
    if (this.#connection.isRelayed) return;
    this.#isParked = true;
    this.#connection.send({ kind: 'park', continues: 1n });
  }

  /** Closes the connection, failing its calls as a network error would. */
  giveUp(reason: string): void {
    this.#connection.giveUp(reason);
  }

  /** Whether a statement is running, or a query has rows that have not been read. */
  get isBusy(): boolean {
    return this.#busy;
  }

  /** False once the connection is closed. */
  get usable(): boolean {
    return !this.#connection.closed && !this.#isReplaced;
  }

  /** Runs all statements in `sql`, none of which may return rows. */
  exec(sql: SqlText, values: readonly Value[], limit?: Limit): Promise<ResponseOf<'result'>> {
    return this.#single(sqlRequest('execSql', sql, values), 'result', limit);
  }

  /**
   * Runs the statements in `sql`. The response reports how many were executed, since an error or the
   * server's time limit may stop them early. The server must support BATCH.
   */
  script(sql: Uint8Array, signal?: AbortSignal): Promise<ResponseOf<'scriptRan'>> {
    return this.#single({ kind: 'script', database: 0n, sql }, 'scriptRan', signal);
  }

  /**
   * Runs the steps of a batch until one fails. The server must support BATCH.
   * @param queryCount the number of steps that are not silent
   * @param take receives their rows, with the position of the step among them
   * @param following the number of steps that are expected later in the same transaction
   * @returns the number of rows that the steps changed, not counting silent ones
   */
  async batch(
    batch: Batch,
    queryCount: number,
    limit: Limit,
    take: (query: number, rows: RowBatch) => void,
    following = 0,
  ): Promise<bigint> {
    let query = 0;
    let rowsAffected = 0n;
    const consumes = (response: Response): boolean => {
      if (response.kind === 'stepRan') rowsAffected += response.rowsAffected;
      if (!('batch' in response)) return response.kind === 'stepRan';
      const rows = this.#rowsOf(response);
      take(query, rows);
      if (rows.done) query++;
      return true;
    };
    const maxBytes = Number.MAX_SAFE_INTEGER;
    const request = { kind: 'batch', database: 0n, maxBytes, following, ...batch } as const;
    const last = await this.#single(request, 'ran', limit, undefined, consumes);
    // A last step that is interrupted ends without an error.
    if (query < queryCount) throw timeoutError();
    return rowsAffected + last.rowsAffected;
  }

  /**
   * Runs the single statement in `sql` and yields its rows in batches. Leaving the loop early
   * interrupts the statement.
   */
  query(sql: SqlText, values: readonly Value[], limit?: Limit): AsyncGenerator<RowBatch> {
    return batchesOf(() => this.read(sql, values, limit));
  }

  /** Like `query`, but resolves as soon as the first batch arrives. */
  read(sql: SqlText, values: readonly Value[], limit?: Limit): Promise<FirstRows> {
    return this.#firstRows(sqlRequest('querySql', sql, values), sql, limit);
  }

  /** Like `exec` for a single statement, which stays prepared on the server for later calls. */
  async execPrepared(
    sql: string,
    values: readonly Value[] | Parameters,
    limit?: Limit,
  ): Promise<ResponseOf<'result'>> {
    const statement = this.#kept(sql) ?? (await this.#compile(sql, limit));
    return this.#single(preparedRequest('exec', statement, values), 'result', limit, sql);
  }

  /** Like `read`, but the statement stays prepared on the server for later calls. */
  async readPrepared(sql: string, values: readonly Value[], limit?: Limit): Promise<FirstRows> {
    const statement = this.#kept(sql) ?? (await this.#compile(sql, limit));
    return this.#firstRows(preparedRequest('query', statement, values), sql, limit);
  }

  /** Dispatches to `exec` or `execPrepared`. */
  execCall(call: SentSql, limit: Limit): Promise<ResponseOf<'result'>> {
    const { sql, values } = call;
    return this.#prepares(call)
      ? this.execPrepared(sql, values, limit)
      : this.exec(sql, values, limit);
  }

  /** Dispatches to `read` or `readPrepared`. */
  readCall(call: SentSql, limit: Limit): Promise<FirstRows> {
    const { sql, values } = call;
    return this.#prepares(call)
      ? this.readPrepared(sql, values, limit)
      : this.read(sql, values, limit);
  }

  /**
   * A connection that has just moved to a database will probably move on, so preparing its first
   * statement would cost a round trip for nothing. Only PREPARE ignores further statements.
   */
  #prepares({ isPrepared, sql }: SentSql): boolean {
    return isPrepared && (this.#unsentOpen === undefined || effectsOfText(sql).length !== 1);
  }

  /**
   * Returns the id of a cached statement and marks it as recently used. Returns undefined on a
   * cache miss.
   */
  #kept(sql: string): number | undefined {
    const statement = this.#statements.get(sql);
    if (statement === undefined) return undefined;
    this.#statements.delete(sql);
    this.#statements.set(sql, statement);
    return statement;
  }

  /**
   * Prepares and caches a statement, and returns its id. Evicts the least recently used statements
   * if the cache is full. An error here means that the statement was not executed.
   */
  async #compile(sql: string, limit: Limit): Promise<number> {
    try {
      for (const [oldest, statement] of this.#statements) {
        if (this.#statementBytes + bytesWhenPrepared(sql) <= preparedBytes) break;
        this.#statements.delete(oldest);
        this.#statementBytes -= bytesWhenPrepared(oldest);
        await this.#single({ kind: 'finalize', database: 0, statement }, 'empty');
      }
      const text = Buffer.from(sql);
      const request = { kind: 'prepare', schema: 0, database: 0n, sql: text } as const;
      const { statement } = await this.#single(request, 'statement', limit);
      // Pipelined calls may have prepared the same SQL.
      if (!this.#statements.has(sql)) this.#statementBytes += bytesWhenPrepared(sql);
      this.#statements.set(sql, statement);
      return statement;
    } catch (error) {
      throw notExecuted(error);
    }
  }

  /** See `Connection.close`. */
  close(error?: ClientError): void {
    this.#connection.close(error);
  }

  /**
   * Sends a request and returns its single response.
   * @param consumes returns true for a message that precedes that response
   */
  async #single<K extends Response['kind']>(
    request: Request,
    kind: K,
    limit?: Limit,
    sql?: string,
    consumes?: (response: Response) => boolean,
  ): Promise<ResponseOf<K>> {
    checkLimit(limit);
    const observed = observe(this.address, request, sql);
    this.#send(request);
    try {
      let response = await this.#receive(limit, consumes);
      while (consumes?.(response) === true) response = await this.#receive(limit, consumes);
      return this.#connection.expect(response, kind);
    } catch (error) {
      observed?.failed(error);
      throw error;
    } finally {
      this.#busy = false;
      observed?.ended();
    }
  }

  /** Sends a query and waits for its first batch of rows. */
  async #firstRows(request: Request, sql: SqlText, limit: Limit): Promise<FirstRows> {
    checkLimit(limit);
    const observed = observe(this.address, request, typeof sql === 'string' ? sql : undefined);
    const ended = (error?: unknown): void => {
      this.#busy = false;
      if (error !== undefined) observed?.failed(error);
      observed?.ended();
    };
    const next = async (): Promise<RowBatch> => this.#rowsOf(await this.#receive(limit));
    this.#send(request);
    let batch: RowBatch;
    try {
      batch = await next();
    } catch (error) {
      ended(error);
      throw onlyReads(sql) ? notExecuted(error) : error;
    }
    const end = async (): Promise<void> => {
      if (this.usable) await this.#interrupt();
    };
    return whenEnded({ batch, others: batch.done ? undefined : { next, end } }, ended);
  }

  #rowsOf(response: Response): RowBatch {
    if (response.kind !== 'describedRows') return this.#connection.expect(response, 'rows').batch;
    const { batch: described } = response;
    if (this.#options.declaredTypes === true) return withDeclaredTypes(described);
    return { ...described, columns: described.columns.map(({ name }) => name) };
  }

  #send(request: Request): void {
    // The request would reach another database.
    if (this.#isReplaced) throw new ClientError('misuse', 'the connection was closed');
    if (this.#busy && !this.#isShared) {
      const advice = 'await it, or read all of its rows';
      throw new ClientError('misuse', `the previous statement is still running: ${advice}`);
    }
    try {
      this.#connection.send(request, this.#unsentOpen);
    } catch (error) {
      // The connection was already closed, so the request was not sent.
      throw notExecuted(error);
    }
    this.#awaitsOpen ||= this.#unsentOpen !== undefined;
    this.#unsentOpen = undefined;
    this.#busy = true;
    this.#usedAt = performance.now();
  }

  /**
   * Waits for the next response, and interrupts the statement on timeout or abort. If the statement
   * completes before the interrupt takes effect, its result is returned, so the caller knows that
   * the write was executed.
   */
  async #receive(limit: Limit, each?: (response: Response) => unknown): Promise<Response> {
    try {
      if (this.#awaitsOpen) this.#opened(await this.#connection.receive(limit));
      return await this.#connection.receive(limit);
    } catch (error) {
      if (!hasReachedLimit(error) || !this.usable) throw error;
      const last = await this.#interrupt(each);
      if (last?.kind === 'result' || last?.kind === 'ran' || last?.kind === 'scriptRan')
        return last;
      throw error;
    }
  }

  /** Takes the response to a deferred OPEN. Closes the connection and throws if that has failed. */
  #opened(response: Response): void {
    this.#awaitsOpen = false;
    try {
      this.#connection.expect(response, 'database');
    } catch (error) {
      this.close();
      throw neverStarted(this.#onRefusal?.(error) ?? error);
    }
  }

  /**
   * Interrupts the running statement. Returns the last response, if any, that preceded the
   * acknowledgement.
   */
  async #interrupt(each?: (response: Response) => unknown): Promise<Response | undefined> {
    const grace = Deadline.of({ timeoutMs: interruptGraceMs });
    let last: Response | undefined;
    try {
      this.#connection.send({ kind: 'interrupt', database: 0n });
      if (this.#awaitsOpen) this.#opened(await this.#connection.receive(grace));
      for (;;) {
        const response = await this.#connection.receive(grace);
        if (response.kind === 'empty') return last;
        each?.(response);
        last = response;
      }
    } catch {
      this.#connection.close();
      return last;
    }
  }
}

function hasReachedLimit(error: unknown): boolean {
  return error instanceof ClientError && (error.code === 'timeout' || error.code === 'aborted');
}

function openRequest(
  { administers }: Connection,
  database: string,
  { declaredTypes, reads, textsWithNul }: OpenOptions,
  moreFlags: bigint,
): Request {
  const plain = openFlag.plainValues | (textsWithNul === true ? openFlag.describedRows : 0n);
  const values = declaredTypes === true ? openFlag.describedRows : plain;
  const adHoc = administers === 'adHoc' ? openFlag.adHoc : 0n;
  const role = administers ? openFlag.administers | adHoc : 0n;
  const flags =
    values | role | openFlag.batches | (reads === undefined ? 0n : openFlag.readsAnywhere);
  return { kind: 'open', filename: nameOfText(database), flags: flags | moreFlags, vfs: '' };
}

function sqlRequest(kind: 'execSql' | 'querySql', sql: SqlText, values: readonly Value[]): Request {
  const schema = values.length > maxParametersOfSchema0 ? 1 : 0;
  const parameters = encodeParameters(values, new Writer());
  return { kind, schema, database: 0n, sql: Buffer.from(sql), parameters };
}

function preparedRequest(
  kind: 'exec' | 'query',
  statement: number,
  values: readonly Value[] | Parameters,
): Request {
  const parameters = 'types' in values ? values : encodeParameters(values, new Writer());
  const schema = parameters.types.length > maxParametersOfSchema0 ? 1 : 0;
  return { kind, schema, database: 0, statement, parameters };
}
