import { ClientError } from '../wire/client-error.ts';
import type { Deadline } from '../wire/deadline.ts';
import type { ServerList } from '../wire/leader.ts';
import { ConnectionPool, type OpenConnection } from './connection-pool.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { SilenceMonitor } from './silence-monitor.ts';

/** After a read-only connection fails, all reads go to the leader for this long. */
const pauseMs = 1000;

/**
 * A pool of read connections to any server. If one of them fails, reads fall back to the leader.
 */
export class Readers {
  readonly #pool: ConnectionPool;
  readonly #silence: SilenceMonitor;
  #pausedUntil = 0;

  constructor(openConnection: OpenConnection, limit: number, servers: ServerList) {
    this.#pool = new ConnectionPool(openConnection, limit);
    this.#silence = SilenceMonitor.ofReaders(this.#pool, servers);
  }

  /**
   * Returns a read connection, or undefined if the read must go to the leader.
   * @throws ClientError if the call has timed out or been aborted, or the client is closed
   */
  async acquire(
    deadline: Deadline | undefined,
    database: string,
  ): Promise<DatabaseConnection | undefined> {
    if (performance.now() < this.#pausedUntil) return undefined;
    try {
      return await this.#pool.acquire(deadline, database);
    } catch (error) {
      const isOver = error instanceof ClientError && error.code === 'misuse';
      if (isOver || deadline?.hasPassed === true) throw error;
      this.#pause();
      return undefined;
    }
  }

  /**
   * @param failed whether the server was unable to serve the read (see `ConnectionPool.release`)
   */
  release(connection: DatabaseConnection, failed: boolean): void {
    if (failed) this.#pause();
    this.#pool.release(connection, failed);
  }

  /** See `ConnectionPool.makeRoom`. Some of the connections may lead to the leader. */
  makeRoom(): boolean {
    this.#pause();
    return this.#pool.closeIdle() || this.#pool.isBusy;
  }

  close(): void {
    this.#silence.stop();
    this.#pool.close();
  }

  #pause(): void {
    this.#pausedUntil = performance.now() + pauseMs;
  }
}
