import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect } from '../../src/client/database.ts';
import { goProgram } from '../suites/interop/tools.ts';
import { Acknowledgements } from './acknowledgements.ts';
import { outside } from './outside.ts';

const writers = {
  1: goProgram(join(import.meta.dirname, '../suites/interop/go/v1')),
  3: goProgram(join(import.meta.dirname, '../suites/interop/go/v3')),
};

/** The reason why `GoLoad` is unavailable, or undefined if it is available. */
export const goLoadMissing = writers[1].missing ?? writers[3].missing;

/**
 * Clients that insert rows with go-dqlite, as an application would. The driver retries writes that
 * a server rejected or whose connection broke.
 */
export class GoLoad extends Acknowledgements {
  readonly #servers: readonly string[];
  readonly #database: string;
  readonly #table: string;
  readonly #child: ChildProcess;
  readonly #ready: Promise<void>;
  readonly #ended: Promise<unknown>;
  #onDone = (): void => {};

  /**
   * Creates the table and starts the clients.
   * @param pauseMs how long each client pauses between rows
   * @param style `idempotent` gives each row a unique key, so that a retry inserts no duplicate.
   * `mixed` does not, and writes in every way that `database/sql` offers
   * @param version the major version of go-dqlite
   */
  static async start(
    servers: readonly string[],
    {
      clients = 4,
      table = 'load',
      pauseMs = 0,
      database = 'app',
      style = 'idempotent',
      version = 3,
    } = {},
  ): Promise<GoLoad> {
    const writer = writers[version];
    if (writer.missing !== undefined) throw new Error(writer.missing);
    const args = ['write', database, table, clients, pauseMs, style, servers].map(String);
    const child = spawn(...outside(writer.command, args), { stdio: ['pipe', 'pipe', 'inherit'] });
    const load = new GoLoad(servers, database, table, child);
    await load.#ready;
    return load;
  }

  private constructor(
    servers: readonly string[],
    database: string,
    table: string,
    child: ChildProcess,
  ) {
    super();
    this.#servers = servers;
    this.#database = database;
    this.#table = table;
    this.#child = child;
    const kill = (): void => void child.kill('SIGKILL');
    process.once('exit', kill);
    child.once('exit', () => process.off('exit', kill));
    let ready = (): void => {};
    this.#ready = new Promise((resolve) => {
      ready = resolve;
    });
    if (child.stdout === null) throw new Error('stdout is a pipe');
    const lines = createInterface({ input: child.stdout }).on('line', (line) => {
      if (line === 'ready') ready();
      else if (line === 'done') this.#onDone();
      else this.#note(line);
    });
    this.#ended = Promise.all([once(child, 'exit'), once(lines, 'close')]);
  }

  /** Makes one more write on the clients' pool. See `obey` in writers.go for the commands. */
  write(command: string): Promise<void> {
    return new Promise((resolve) => {
      this.#onDone = resolve;
      this.#child.stdin?.write(`${command}\n`);
    });
  }

  /** Stops the clients after their current writes. */
  async stop(): Promise<void> {
    this.#child.stdin?.end();
    await this.#ended;
  }

  /** Reads the table, and compares it with the writes. */
  async check(): Promise<ReturnType<Acknowledgements['compare']>> {
    const database = await connect({ servers: this.#servers, database: this.#database });
    const rows = await database.query(`SELECT value FROM ${this.#table}`).all();
    database.close();
    return this.compare(rows.map(({ value }) => Number(value)));
  }

  close(): void {
    this.#child.kill('SIGKILL');
  }

  #note(line: string): void {
    const [what, value, ...rest] = line.split(' ');
    if (what !== 'ok') {
      this.failed.push({ value: Number(value), error: new Error(rest.join(' ')) });
      return;
    }
    // The writer's clock is not comparable with `performance.now()`, so use only its duration.
    const [begunMs = 0, endedMs = 0] = rest.map(Number);
    const endedAt = performance.now();
    const begunAt = endedAt - (endedMs - begunMs);
    this.acknowledged.push({ value: Number(value), begunAt, endedAt });
  }
}
