import { setTimeout as pause } from 'node:timers/promises';
import { Failure } from '../../base/errors.ts';
import { anySignal } from '../../base/signals.ts';
import { Database } from '../../client/index.ts';
import { ClientError, type ClientErrorCode } from '../../wire/client-error.ts';

/** The database that the demo's workload writes to. */
export const demoDatabase = 'demo';

const writerCount = 4;
/**
 * Each client pauses between requests, which keeps the load light and leaves the CPU mostly idle.
 */
const pauseMs = 5;
/**
 * The timeout for creating the table and counting the rows. An election can take a long time on a
 * busy machine.
 */
const timeoutMs = 60_000;

const createSql =
  "CREATE TABLE IF NOT EXISTS writes (id INTEGER PRIMARY KEY, at TEXT DEFAULT (datetime('now', 'subsec')))";
/** Idempotent, so that a client can safely retry a write whose outcome is unknown. */
const writeSql = 'INSERT OR IGNORE INTO writes (id) VALUES (?)';
const newestIdSql = 'SELECT max(id) AS id FROM writes';
const countSql = 'SELECT count(*) AS count FROM writes WHERE id <= ? AND id NOT IN';

/** The errors that stop the workload. Any other error is retried. */
const final: ReadonlySet<ClientErrorCode> = new Set(['refused', 'misuse', 'protocol', 'aborted']);

/** The result of the final check. */
export interface Outcome {
  readonly acknowledged: number;
  /** The number of acknowledged writes that are missing from the database. */
  readonly lost: number;
  /** The number of reads that missed a write acknowledged before they started. */
  readonly staleReads: number;
}

/**
 * The demo's workload: several clients that insert numbered rows, and one that reads the newest
 * row.
 */
export class DemoLoad {
  /** Resolves when the workload has been stopped, and rejects if a request fails permanently. */
  readonly running: Promise<unknown>;
  readonly #database: Database;
  readonly #ending = new AbortController();
  /** The ids of rows that were sent but not acknowledged. */
  readonly #unacknowledged = new Set<number>();
  #lastId = 0;
  #newestAcknowledged = 0;
  #acknowledged = 0;
  #staleReads = 0;
  #acknowledgedAt = performance.now();
  #longestPauseMs = 0;

  private constructor(database: Database) {
    this.#database = database;
    const writers = Array.from({ length: writerCount }, () => this.#repeat(() => this.#write()));
    this.running = Promise.all([...writers, this.#repeat(() => this.#read())]);
    // Avoid an unhandled rejection. The demo awaits the promise later, while it displays the
    // cluster.
    this.running.catch(() => {});
  }

  /** Creates the table and starts the clients. */
  static async start(servers: readonly string[], signal: AbortSignal): Promise<DemoLoad> {
    const database = new Database({
      servers,
      database: demoDatabase,
      connections: writerCount + 1,
    });
    try {
      const limit = anySignal([signal, AbortSignal.timeout(timeoutMs)]);
      await untilResponded(() => database.exec(createSql, [], { signal: limit }), limit);
      return new DemoLoad(database);
    } catch (error) {
      database.close();
      throw error;
    }
  }

  /** The number of writes acknowledged so far. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** The longest gap between acknowledged writes, including the current one. */
  get longestPauseMs(): number {
    return Math.max(this.#longestPauseMs, performance.now() - this.#acknowledgedAt);
  }

  /** Stops the workload, and resolves when no request is in flight. */
  async end(): Promise<void> {
    this.#ending.abort();
    await this.running;
  }

  /**
   * Counts the rows after the workload has stopped.
   * @throws Failure if the rows cannot be counted
   */
  async check(): Promise<Outcome> {
    const unacknowledged = [...this.#unacknowledged];
    const placeholders = unacknowledged.map(() => '?').join(', ');
    try {
      const row = await this.#database
        .query(`${countSql} (${placeholders})`, [this.#lastId, ...unacknowledged], {
          timeoutMs,
        })
        .first();
      const lost = this.#acknowledged - Number(row?.count);
      return { acknowledged: this.#acknowledged, lost, staleReads: this.#staleReads };
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      throw new Failure(`the writes could not be counted: ${error.message}`);
    }
  }

  close(): void {
    this.#ending.abort();
    this.#database.close();
  }

  async #repeat(work: () => Promise<void>): Promise<void> {
    const { signal } = this.#ending;
    while (!signal.aborted) {
      await work();
      await pause(pauseMs);
    }
  }

  async #write(): Promise<void> {
    const id = ++this.#lastId;
    this.#unacknowledged.add(id);
    if (!(await this.#untilResponded(() => this.#exec(id)))) return;
    this.#unacknowledged.delete(id);
    const now = performance.now();
    this.#acknowledged += 1;
    this.#newestAcknowledged = Math.max(this.#newestAcknowledged, id);
    this.#longestPauseMs = Math.max(this.#longestPauseMs, now - this.#acknowledgedAt);
    this.#acknowledgedAt = now;
  }

  async #exec(id: number): Promise<void> {
    await this.#database.exec(writeSql, [id], { signal: this.#ending.signal });
  }

  async #read(): Promise<void> {
    const newest = this.#newestAcknowledged;
    await this.#untilResponded(async () => {
      const row = await this.#database
        .query(newestIdSql, [], { signal: this.#ending.signal })
        .first();
      if (Number(row?.id) < newest) this.#staleReads += 1;
    });
  }

  /** Retries a request until it succeeds. Returns false if the workload is stopped first. */
  async #untilResponded(request: () => Promise<void>): Promise<boolean> {
    const { signal } = this.#ending;
    try {
      await untilResponded(request, signal);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      throw error;
    }
  }
}

/** Retries an idempotent request until it succeeds. After an abort, it throws the last error. */
async function untilResponded(request: () => Promise<unknown>, signal: AbortSignal): Promise<void> {
  for (;;) {
    try {
      await request();
      return;
    } catch (error) {
      if (signal.aborted || !(error instanceof ClientError)) throw error;
      if (final.has(error.code)) throw new Failure(`the load of the demo ended: ${error.message}`);
      await pause(pauseMs);
    }
  }
}
