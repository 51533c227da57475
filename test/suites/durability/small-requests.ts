import { setTimeout as pause } from 'node:timers/promises';
import { connect, type Database } from '../../../src/client/index.ts';
import { Acknowledgements } from '../../support/acknowledgements.ts';

const readEveryMs = 10;
const insertEveryMs = 50;
/** Long enough for a killed server to restart. */
const timeoutMs = 300_000;

/**
 * Clients that read and insert single rows alongside long statements. They record each inserted row
 * and the latency of each request.
 */
export class SmallRequests extends Acknowledgements {
  /** The latency of each read since the last call to `longest`. */
  #readMs: number[] = [];
  #from = performance.now();
  #next = 0;
  #hasEnded = false;
  readonly #small: Database;
  readonly #work: Promise<unknown>;

  private constructor(small: Database, large: Database, hotRows: readonly number[]) {
    super();
    this.#small = small;
    this.#work = Promise.all([this.#insert(), this.#read(large, hotRows)]);
  }

  /**
   * Starts clients that read `hotRows` from table `t` in the database `large`, and insert into
   * another database.
   */
  static async start(
    servers: readonly string[],
    large: string,
    hotRows: readonly number[],
  ): Promise<SmallRequests> {
    const options = { servers, connections: 1, timeoutMs };
    const small = await connect({ ...options, database: 'small' });
    await small.exec('CREATE TABLE t(value INTEGER)');
    return new SmallRequests(small, await connect({ ...options, database: large }), hotRows);
  }

  /** Returns the maximum read and insert latencies since the last call, in milliseconds. */
  longest(): { readonly readMs: number; readonly insertMs: number } {
    const inserts = this.acknowledged.filter(({ begunAt }) => begunAt >= this.#from);
    const insertMs = Math.max(0, ...inserts.map(({ begunAt, endedAt }) => endedAt - begunAt));
    const readMs = Math.max(0, ...this.#readMs);
    this.#readMs = [];
    this.#from = performance.now();
    return { readMs, insertMs };
  }

  /**
   * Stops the clients, compares the stored rows with the inserts that were acknowledged, and
   * returns any discrepancies.
   */
  async end(): Promise<ReturnType<Acknowledgements['compare']>> {
    this.#hasEnded = true;
    await this.#work;
    const rows = await this.#small.query('SELECT value FROM t').all();
    this.#small.close();
    return this.compare(rows.map(({ value }) => Number(value)));
  }

  async #insert(): Promise<void> {
    while (!this.#hasEnded) {
      const value = this.#next++;
      const begunAt = performance.now();
      try {
        await this.#small.exec('INSERT INTO t VALUES (?)', [value]);
        this.acknowledged.push({ value, begunAt, endedAt: performance.now() });
      } catch (error) {
        this.failed.push({ value, error: error as Error });
      }
      await pause(insertEveryMs);
    }
  }

  async #read(large: Database, hotRows: readonly number[]): Promise<void> {
    for (let i = 0; !this.#hasEnded; i++) {
      const begunAt = performance.now();
      const id = hotRows[i % hotRows.length] ?? 0;
      await large.query('SELECT round FROM t WHERE id = ?', [id]).all();
      this.#readMs.push(performance.now() - begunAt);
      await pause(readEveryMs);
    }
    large.close();
  }
}
