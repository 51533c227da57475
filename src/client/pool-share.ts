import { FairLimit } from '../base/fair-limit.ts';
import { type Deadline, untilAborted } from '../wire/deadline.ts';
import type { ConnectionPool } from './connection-pool.ts';
import type { DatabaseConnection } from './database-connection.ts';

/** The part of a pool that a `Database` uses. */
export type Pool = Pick<
  ConnectionPool,
  'isBusy' | 'acquire' | 'acquireNew' | 'isAlive' | 'release'
>;

/** One database may use this share of the connections, or the minimum if that is more. */
const perDatabase = { share: 1 / 4, min: 4 } as const;
const reservedShare = 1 / 10;

/** Stands for the calls that manage databases. No database has this name. */
export const noDatabase = '\0';

/**
 * Divides a pool among databases. Each may use only a part of it, and the last connections are kept
 * for those that use none. Otherwise a few tenants whose calls wait for their write locks would take
 * them all, and stall every other tenant.
 */
export class PoolShares {
  readonly pool: Pool;
  readonly #taken: FairLimit;
  readonly #limitEach: number;
  /** The waiting calls of each database, oldest first. The databases take turns in this order. */
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(pool: Pool, connections: number) {
    this.pool = pool;
    this.#limitEach = Math.max(perDatabase.min, Math.floor(connections * perDatabase.share));
    // A database that is alone always gets its whole part.
    const reserved = Math.min(
      Math.ceil(connections * reservedShare),
      connections - this.#limitEach,
    );
    this.#taken = new FairLimit(() => connections, reserved);
  }

  takenBy(database: string): number {
    return this.#taken.heldBy(database);
  }

  /** Takes a place, and returns a promise only if the caller has to wait for it. */
  take(database: string, deadline: Deadline | undefined): Promise<void> | undefined {
    if (!this.#mayTake(database)) return this.#wait(database, deadline);
    this.#taken.add(database);
    return undefined;
  }

  giveBack(database: string): void {
    this.#taken.remove(database);
    for (const [name, calls] of this.#waiting) {
      if (this.#taken.isFull) return;
      const [first] = calls;
      if (first === undefined || !this.#mayTake(name)) continue;
      this.#taken.add(name);
      calls.delete(first);
      this.#waiting.delete(name);
      if (calls.size > 0) this.#waiting.set(name, calls);
      first();
    }
  }

  #mayTake(database: string): boolean {
    const taken = this.#taken;
    if (taken.isFull || taken.isReservedFrom(database)) return false;
    return database === noDatabase || taken.heldBy(database) < this.#limitEach;
  }

  async #wait(database: string, deadline: Deadline | undefined): Promise<void> {
    const calls = this.#waiting.get(database) ?? new Set();
    let grant = (): void => {};
    const granted = new Promise<void>((resolve) => {
      grant = resolve;
    });
    this.#waiting.set(database, calls.add(grant));
    try {
      await untilAborted(granted, deadline);
    } catch (error) {
      // The call may have been given its place just as it was aborted.
      if (!calls.delete(grant)) this.giveBack(database);
      else if (calls.size === 0) this.#waiting.delete(database);
      throw error;
    }
  }
}

/** One database's view of a shared pool. */
export class PoolShare implements Pool {
  readonly #shares: PoolShares;
  readonly #database: string;

  constructor(shares: PoolShares, database: string) {
    this.#shares = shares;
    this.#database = database;
  }

  get isBusy(): boolean {
    return this.#shares.takenBy(this.#database) > 0;
  }

  acquire(...call: Parameters<Pool['acquire']>): Promise<DatabaseConnection> {
    return this.#take(call[0], () => this.#shares.pool.acquire(...call));
  }

  acquireNew(...call: Parameters<Pool['acquireNew']>): Promise<DatabaseConnection> {
    return this.#take(call[0], () => this.#shares.pool.acquireNew(...call));
  }

  isAlive(connection: DatabaseConnection): Promise<boolean> {
    return this.#shares.pool.isAlive(connection);
  }

  release(connection: DatabaseConnection, leaderGone?: boolean): void {
    this.#shares.pool.release(connection, leaderGone);
    this.#shares.giveBack(this.#database);
  }

  async #take(
    deadline: Deadline | undefined,
    acquire: () => Promise<DatabaseConnection>,
  ): Promise<DatabaseConnection> {
    const turn = this.#shares.take(this.#database, deadline);
    if (turn !== undefined) await turn;
    try {
      return await acquire();
    } catch (error) {
      this.#shares.giveBack(this.#database);
      throw error;
    }
  }
}
