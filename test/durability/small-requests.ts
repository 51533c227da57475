import { setTimeout as pause } from 'node:timers/promises';
import { connect, type Database } from '../../packages/client/src/index.ts';
import { Acknowledgements } from '../multi-server/acknowledgements.ts';

const readEveryMs = 10;
const insertEveryMs = 50;
/** Small requests wait for a server that was killed, but not forever. */
const timeoutMs = 300_000;

/** Clients that read and insert single rows beside long statements. They remember each inserted row, and how long the requests took. */
export class SmallRequests extends Acknowledgements {
  /** Milliseconds of each read since the last call of `longest`. */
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

  /** Reads `hotRows` of the table `t` in the database `large`, and inserts into another database. */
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

  /** The longest read and the longest insert since the last call, in milliseconds. */
  longest(): { readonly readMs: number; readonly insertMs: number } {
    const inserts = this.acknowledged.filter(({ begunAt }) => begunAt >= this.#from);
    const insertMs = Math.max(0, ...inserts.map(({ begunAt, endedAt }) => endedAt - begunAt));
    const readMs = Math.max(0, ...this.#readMs);
    this.#readMs = [];
    this.#from = performance.now();
    return { readMs, insertMs };
  }

  /** Ends the clients. @returns what is wrong with the inserted rows, as `compare` does */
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
