import { internalHint } from '../base/sql-hints.ts';
import { DatabaseConnection, fetchFinalTotals } from '../client/internal.ts';
import type { UsageTotals } from '../protocol/database-usage.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type { LeaderAccess } from './leader-access.ts';

/**
 * The interval between the keep-alive requests that are sent while the write lock is held. Without
 * them, the server would roll back the transaction as idle (see --idle-transaction-timeout), which
 * would release the lock.
 */
const keepAliveMs = 200;

/**
 * A database whose write lock this command holds. All earlier writes are committed, so a dump
 * includes them.
 */
export class LockedDatabase {
  readonly #leader: LeaderAccess;
  readonly #name: string;
  readonly #database: DatabaseConnection;
  #timer: NodeJS.Timeout | undefined;
  /**
   * The most recent request. Requests are chained because the connection runs only one at a time.
   */
  #previous: Promise<unknown> = Promise.resolve();

  /** Calls `work` while holding the write lock. The database need not exist. */
  static with<T>(
    leader: LeaderAccess,
    name: string,
    work: (locked: LockedDatabase) => Promise<T>,
  ): Promise<T> {
    return leader.withConnection(async (connection) => {
      const database = await DatabaseConnection.open(connection, name, leader.signal);
      const locked = new LockedDatabase(leader, name, database);
      await database.exec(`${internalHint}BEGIN EXCLUSIVE`, [], leader.signal);
      // Read a row to wait until earlier writes have committed. BEGIN is not enough, because the
      // server acknowledges it without waiting for them.
      await locked.schemaCookie();
      locked.#keepAlive();
      try {
        return await work(locked);
      } finally {
        locked.#stopKeepingAlive();
      }
    });
  }

  private constructor(leader: LeaderAccess, name: string, database: DatabaseConnection) {
    this.#leader = leader;
    this.#name = name;
    this.#database = database;
  }

  schemaCookie(): Promise<bigint | undefined> {
    return this.#enqueue(() => schemaCookieOf(this.#database, this.#leader.signal));
  }

  content(): Promise<bigint> {
    return contentOf(this.#leader, this.#name);
  }

  /** Marks the database for deletion by the next `commit`. Fails if the lock has been lost. */
  async markDeleted(): Promise<void> {
    this.#stopKeepingAlive();
    await this.#exec('PRAGMA delete_database');
  }

  async commit(): Promise<void> {
    await this.#exec('COMMIT');
  }

  /** Returns the usage totals of the database, once its deletion has been committed. */
  finalTotals(): Promise<UsageTotals | null> {
    return fetchFinalTotals(this.#database, this.#leader.signal);
  }

  #exec(sql: string): Promise<unknown> {
    return this.#enqueue(() => this.#database.exec(internalHint + sql, [], this.#leader.signal));
  }

  /**
   * Runs requests sequentially. A failure ends the transaction, so all later requests fail with the
   * same error.
   */
  #enqueue<T>(request: () => Promise<T>): Promise<T> {
    const response = this.#previous.then(request);
    this.#previous = response;
    return response;
  }

  #keepAlive(): void {
    this.#timer = setInterval(() => this.schemaCookie().catch(() => {}), keepAliveMs);
  }

  #stopKeepingAlive(): void {
    clearInterval(this.#timer);
  }
}

/** Reads a whole database and returns its `PagesDigest.content`. */
export function contentOf(leader: LeaderAccess, name: string): Promise<bigint> {
  return leader.withDumps(async (dumps) => {
    const { chunks, digest } = await dumps.image(nameOfText(name));
    for await (const _chunk of chunks);
    return digest.content;
  });
}

/** Returns SQLite's schema cookie, which increases whenever a file is loaded into the database. */
export async function schemaCookieOf(
  database: DatabaseConnection,
  signal: AbortSignal | undefined,
): Promise<bigint | undefined> {
  return integerOf(database, 'PRAGMA schema_version', signal);
}

/** Runs a query that returns a single integer. */
export async function integerOf(
  database: DatabaseConnection,
  sql: string,
  signal: AbortSignal | undefined,
): Promise<bigint | undefined> {
  let value: bigint | undefined;
  for await (const { rows } of database.query(internalHint + sql, [], signal)) {
    for (const [cell] of rows) if (cell?.type === 'integer') value = cell.value;
  }
  return value;
}
