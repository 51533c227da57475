import { setTimeout as pause } from 'node:timers/promises';
import { connect, type Database } from '../../src/client/database.ts';
import type { TlsOptions } from '../../src/wire/tls-options.ts';
import { Acknowledgements } from './acknowledgements.ts';
import { isNightly } from './settings.ts';
import type { Owner } from './test-cluster.ts';

/** How long the clients stay at full speed after `more`, so that the next fault interrupts writes. */
const burstMs = 300;
/** Each client's pause between writes while the test waits for something else, such as a restart. */
const pauseMs = isNightly ? 25 : 100;

/**
 * Clients that insert numbered rows and record the outcomes. The table has no unique index, so a
 * write that is executed twice leaves a duplicate.
 */
export class Load extends Acknowledgements {
  /**
   * The wall-clock time at which each value was acknowledged. It is read directly, because a
   * conversion from the monotonic clock is skewed by any preemption between the two readings.
   */
  readonly acknowledgedAtMs = new Map<number, number>();
  /** Whether the clients slow down outside of `more`. Benchmarks turn this off. */
  isPaced = true;
  readonly #databases: Database[];
  readonly #table: string;
  readonly #workers: Promise<void>[];
  #next = 0;
  #stopped = false;
  #fullSpeedUntilMs = performance.now() + burstMs;

  /** Creates the table and starts the clients. */
  static async start(
    servers: readonly string[],
    clients = 4,
    table = 'load',
    tls?: TlsOptions,
  ): Promise<Load> {
    const options = { servers, database: 'app', connections: 1, timeoutMs: 60_000 };
    const databases = await Promise.all(
      Array.from({ length: clients }, () =>
        connect(tls === undefined ? options : { ...options, tls }),
      ),
    );
    await databases[0]?.exec(`CREATE TABLE IF NOT EXISTS ${table} (value)`);
    return new Load(databases, table);
  }

  private constructor(databases: Database[], table: string) {
    super();
    this.#databases = databases;
    this.#table = table;
    this.#workers = databases.map((database) => this.#work(database));
  }

  /** Writes at full speed until `count` more writes are acknowledged, and for a moment longer. */
  override async more(count: number): Promise<void> {
    this.#fullSpeedUntilMs = Number.POSITIVE_INFINITY;
    await super.more(count);
    this.#fullSpeedUntilMs = performance.now() + burstMs;
  }

  /** Stops the clients after their current writes. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#workers);
  }

  /** Reads the table, and compares it with the writes. */
  async check(): Promise<ReturnType<Acknowledgements['compare']>> {
    const rows = await this.#databases[0]?.query(`SELECT value FROM ${this.#table}`).all();
    return this.compare((rows ?? []).map(({ value }) => Number(value)));
  }

  close(): void {
    // Stop the clients here too, because a failed test does not call `stop`.
    this.#stopped = true;
    for (const database of this.#databases) database.close();
  }

  async #work(database: Database): Promise<void> {
    while (!this.#stopped) {
      const value = this.#next++;
      const begunAt = performance.now();
      try {
        await database.exec(`INSERT INTO ${this.#table} VALUES (?)`, [value]);
        this.acknowledged.push({ value, begunAt, endedAt: performance.now() });
        this.acknowledgedAtMs.set(value, Date.now());
      } catch (error) {
        this.failed.push({ value, error: error as Error });
      }
      if (this.isPaced && performance.now() > this.#fullSpeedUntilMs) await pause(pauseMs);
    }
  }
}

/** Starts a load that is closed when the test ends. */
export async function loadFor(t: Owner, ...args: Parameters<typeof Load.start>): Promise<Load> {
  const load = await Load.start(...args);
  t.teardown(() => load.close());
  return load;
}
