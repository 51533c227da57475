import { ConnectionPool, type OpenConnection } from './connection-pool.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Deadline } from './deadline.ts';
import { ClientError } from './errors.ts';
import type { ServerList } from './leader.ts';
import { SilenceWatch } from './silence-watch.ts';

/** After a failure the leader answers all queries for this time. */
const PAUSE_MS = 1000;

/** Connections for reads on all servers. When one of them cannot answer, the leader does. */
export class Readers {
  readonly #pool: ConnectionPool;
  readonly #silence: SilenceWatch;
  #pausedUntil = 0;

  constructor(openConnection: OpenConnection, limit: number, servers: ServerList) {
    this.#pool = new ConnectionPool(openConnection, limit);
    this.#silence = SilenceWatch.ofReaders(this.#pool, servers);
  }

  /** Undefined: the leader has to answer. @throws ClientError when the call is over */
  async acquire(deadline: Deadline | undefined): Promise<DatabaseConnection | undefined> {
    if (performance.now() < this.#pausedUntil) return undefined;
    try {
      return await this.#pool.acquire(deadline);
    } catch (error) {
      const isOver = error instanceof ClientError && error.code === 'misuse';
      if (isOver || deadline?.hasPassed === true) throw error;
      this.#pause();
      return undefined;
    }
  }

  /** @param failed the server could not answer: see `ConnectionPool.release` */
  release(connection: DatabaseConnection, failed: boolean): void {
    if (failed) this.#pause();
    this.#pool.release(connection, failed);
  }

  close(): void {
    this.#silence.stop();
    this.#pool.close();
  }

  #pause(): void {
    this.#pausedUntil = performance.now() + PAUSE_MS;
  }
}
