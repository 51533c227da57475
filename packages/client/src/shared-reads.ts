import type { Value } from '../../../src/protocol/values.ts';
import type { OpenConnection } from './connection-pool.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { Alarm, type Deadline } from './deadline.ts';
import { SqlError } from './errors.ts';
import type { FirstRows } from './first-rows.ts';

/** A query is quick when it takes less than this. */
const QUICK_MS = 10;
/** When no answer comes for so long, the queries do not wait behind each other any more. */
const SLOW_MS = 100;
/** Queries go the usual way until the connection is open. After this time another attempt begins. */
const OPEN_MS = 5000;
/** How many texts of quick queries are remembered. */
const KEPT_TEXTS = 64;

/**
 * Sends queries of many calls on one connection, without waiting for the answers in between. One packet then has many of them, which takes
 * much less time than a packet for each. The server answers one after the other, so only queries that were quick before may go this way. When
 * one is slow nevertheless, all of them are sent again in the usual way: they only read.
 */
export class SharedReads {
  readonly #openConnection: OpenConnection;
  /** The texts of queries that were quick, the oldest first. */
  readonly #quick = new Set<string>();
  readonly #alarm = new Alarm(() => this.#connection?.close());
  #connection: DatabaseConnection | undefined;
  #isOpening = false;
  #isClosed = false;
  #underWay = 0;

  constructor(openConnection: OpenConnection) {
    this.#openConnection = openConnection;
  }

  /** Queries wait for their answers. */
  get isBusy(): boolean {
    return this.#underWay > 0;
  }

  /** A query that only reads has taken so long in the usual way, and had one batch of rows. */
  learn(sql: string, tookMs: number): void {
    if (tookMs >= QUICK_MS || this.#quick.has(sql)) return;
    const [oldest = ''] = this.#quick;
    if (this.#quick.size >= KEPT_TEXTS) this.#quick.delete(oldest);
    this.#quick.add(sql);
  }

  /** Whether a query may go this way. */
  accepts(sql: string, deadline: Deadline | undefined): boolean {
    if (!this.#quick.has(sql)) return false;
    return deadline === undefined || (!deadline.caller && deadline.restMs > 2 * SLOW_MS);
  }

  /** Runs a query. Undefined: it has to go the usual way. */
  async read(sql: string, values: readonly Value[]): Promise<FirstRows | undefined> {
    const connection = this.#connection;
    if (connection?.usable !== true) {
      void this.#open();
      return undefined;
    }
    if (this.#underWay++ === 0) this.#alarm.set(performance.now() + SLOW_MS);
    try {
      const found = await connection.readPrepared(sql, values);
      if (found.others === undefined) return found;
    } catch (error) {
      if (!(error instanceof SqlError)) connection.close();
    } finally {
      this.#underWay--;
      this.#alarm.set(this.isBusy ? performance.now() + SLOW_MS : Number.POSITIVE_INFINITY);
    }
    this.#quick.delete(sql);
    return undefined;
  }

  close(): void {
    this.#isClosed = true;
    this.#alarm.stop();
    this.#connection?.close();
  }

  async #open(): Promise<void> {
    if (this.#isOpening || this.#isClosed) return;
    this.#isOpening = true;
    try {
      this.#connection = (await this.#openConnection(AbortSignal.timeout(OPEN_MS))).share();
      if (this.#isClosed) this.#connection.close();
    } catch {
      // The usual way tells what is wrong.
    } finally {
      this.#isOpening = false;
    }
  }
}
