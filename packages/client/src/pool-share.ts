import type { Deadline } from '../../../src/wire/deadline.ts';
import type { ConnectionPool } from './connection-pool.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { Waiters } from './waiters.ts';

/** The part of a pool that a `Database` uses. */
export type Pool = Pick<
  ConnectionPool,
  'isBusy' | 'acquire' | 'acquireNew' | 'isAlive' | 'release'
>;

/**
 * Limits how many of a pool's connections one database may use. Otherwise a tenant whose calls wait
 * for its write lock would take them all, and stall every other tenant.
 */
export class PoolShare implements Pool {
  readonly #pool: Pool;
  readonly #limit: number;
  readonly #waiters = new Waiters();
  #taken = 0;

  constructor(pool: Pool, limit: number) {
    this.#pool = pool;
    this.#limit = limit;
  }

  get isBusy(): boolean {
    return this.#taken > 0;
  }

  acquire(...call: Parameters<Pool['acquire']>): Promise<DatabaseConnection> {
    return this.#take(call[0], () => this.#pool.acquire(...call));
  }

  acquireNew(...call: Parameters<Pool['acquireNew']>): Promise<DatabaseConnection> {
    return this.#take(call[0], () => this.#pool.acquireNew(...call));
  }

  isAlive(connection: DatabaseConnection): Promise<boolean> {
    return this.#pool.isAlive(connection);
  }

  release(connection: DatabaseConnection, leaderGone?: boolean): void {
    this.#pool.release(connection, leaderGone);
    this.#giveBack();
  }

  async #take(
    deadline: Deadline | undefined,
    acquire: () => Promise<DatabaseConnection>,
  ): Promise<DatabaseConnection> {
    while (this.#taken >= this.#limit) await this.#waiters.wait(deadline);
    this.#taken++;
    return acquire().catch((error: unknown) => {
      this.#giveBack();
      throw error;
    });
  }

  #giveBack(): void {
    this.#taken--;
    this.#waiters.wakeOne();
  }
}
