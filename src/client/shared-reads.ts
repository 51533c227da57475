import { textCache } from '../base/text-cache.ts';
import type { Value } from '../protocol/values.ts';
import { SqlError } from '../wire/client-error.ts';
import { Alarm, type Deadline } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { FirstRows } from './first-rows.ts';

/**
 * A query becomes eligible for pipelining once an earlier run of the same SQL has completed in less
 * than this time.
 */
const quickMs = 10;
/**
 * If no response arrives for this long, the pipelined connection is closed, so that one slow query
 * does not hold up those behind it.
 */
const slowMs = 100;
/** The timeout for one attempt to open the connection. Queries use the pool until it is open. */
const openMs = 5000;
/** After a failure to open the connection, or a refusal of the pool, queries use the pool for this long. */
const pauseMs = 1000;
/** The memory for the SQL that is known to be fast enough for pipelining. */
const quickTextsBytes = 256 * 1024;

/**
 * Pipelines the queries of concurrent calls on one connection. Many queries then share a packet,
 * which is much cheaper than sending one packet per query. The server responds in order, so only
 * queries that have been fast before are eligible. If one turns out to be slow, all pending queries
 * are retried through the pool, which is safe because they are read-only.
 */
export class SharedReads {
  readonly #openConnection: (signal: AbortSignal) => Promise<DatabaseConnection>;
  /** The SQL of the queries that were quick. */
  readonly #quick = textCache<true>(quickTextsBytes);
  readonly #alarm = new Alarm(() => this.#connection?.close());
  #connection: DatabaseConnection | undefined;
  #isOpening = false;
  #isClosed = false;
  #inFlight = 0;
  #pausedUntil = 0;

  constructor(openConnection: (signal: AbortSignal) => Promise<DatabaseConnection>) {
    this.#openConnection = openConnection;
  }

  /** Whether any queries are in flight. */
  get isBusy(): boolean {
    return this.#inFlight > 0;
  }

  /**
   * Records the latency of a read-only query that ran through the pool and returned a single batch.
   */
  learn(sql: string, tookMs: number): void {
    if (tookMs < quickMs) this.#quick.set(sql, true);
  }

  /** Returns true if the query is eligible for pipelining. */
  accepts(sql: string, deadline: Deadline | undefined): boolean {
    if (!this.#quick.has(sql)) return false;
    return deadline === undefined || (!deadline.caller && deadline.remainingMs > 2 * slowMs);
  }

  /** Runs a query. Returns undefined if the caller must fall back to the pool. */
  async read(sql: string, values: readonly Value[]): Promise<FirstRows | undefined> {
    const connection = this.#connection;
    if (connection?.usable !== true) {
      void this.#open();
      return undefined;
    }
    if (this.#inFlight++ === 0) this.#alarm.set(performance.now() + slowMs);
    try {
      const found = await connection.readPrepared(sql, values);
      if (found.others === undefined) return found;
    } catch (error) {
      if (!(error instanceof SqlError)) connection.close();
    } finally {
      this.#inFlight--;
      this.#alarm.set(this.isBusy ? performance.now() + slowMs : Number.POSITIVE_INFINITY);
    }
    this.#quick.delete(sql);
    return undefined;
  }

  /** See `ConnectionPool.makeRoom`. */
  makeRoom(): boolean {
    const mayHavePlace = this.#isOpening || this.#connection?.usable === true;
    this.#pausedUntil = performance.now() + pauseMs;
    this.#connection?.close();
    return mayHavePlace;
  }

  close(): void {
    this.#isClosed = true;
    this.#alarm.stop();
    this.#connection?.close();
  }

  async #open(): Promise<void> {
    if (this.#isOpening || this.#isClosed || performance.now() < this.#pausedUntil) return;
    this.#isOpening = true;
    try {
      this.#connection = (await this.#openConnection(AbortSignal.timeout(openMs))).share();
      if (this.#isClosed) this.#connection.close();
    } catch {
      // Ignore the failure to open the pipelined connection. Queries fall back to the pool, which
      // reports the error if it persists.
      this.#pausedUntil = performance.now() + pauseMs;
    } finally {
      this.#isOpening = false;
    }
  }
}
