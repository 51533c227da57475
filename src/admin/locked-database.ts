import { DatabaseConnection } from '../../packages/client/src/database-connection.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type { LeaderAccess } from './leader-access.ts';

/** A server rolls back a transaction without requests: see --idle-transaction-timeout. */
const KEEP_ALIVE_MS = 200;

/** A database whose write lock this command holds. All earlier writes to it are committed, so a dump has them. */
export class LockedDatabase {
  readonly #leader: LeaderAccess;
  readonly #name: string;
  readonly #database: DatabaseConnection;
  #timer: NodeJS.Timeout | undefined;
  /** The last request. The connection runs one at a time. */
  #previous: Promise<unknown> = Promise.resolve();

  /** Calls `work` with the lock. The database need not exist. */
  static with<T>(
    leader: LeaderAccess,
    name: string,
    work: (locked: LockedDatabase) => Promise<T>,
  ): Promise<T> {
    return leader.withConnection(async (connection) => {
      const database = await DatabaseConnection.open(connection, name, leader.signal);
      const locked = new LockedDatabase(leader, name, database);
      await database.exec('BEGIN EXCLUSIVE', [], leader.signal);
      // The server answers BEGIN before the writes ahead of it are committed, and a row only afterwards.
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
    return this.#inTurn(() => schemaCookieOf(this.#database, this.#leader.signal));
  }

  /** Reads the whole database. Returns `PagesDigest.content`. */
  async content(): Promise<bigint> {
    const dumps = await this.#leader.openDumps();
    try {
      const { chunks, digest } = await dumps.image(nameOfText(this.#name));
      for await (const _chunk of chunks);
      return digest.content;
    } finally {
      dumps.close();
    }
  }

  /** Makes the next `commit` create a database that does not exist: that takes a write. */
  async markCreated(): Promise<void> {
    this.#stopKeepingAlive();
    await this.#exec('PRAGMA user_version = 0');
  }

  /** Makes the next `commit` delete the database. Fails when the lock was lost meanwhile. */
  async markDeleted(): Promise<void> {
    this.#stopKeepingAlive();
    await this.#exec('PRAGMA delete_database');
  }

  async commit(): Promise<void> {
    await this.#exec('COMMIT');
  }

  #exec(sql: string): Promise<unknown> {
    return this.#inTurn(() => this.#database.exec(sql, [], this.#leader.signal));
  }

  /** After one request has failed, all later ones fail with its error: the transaction is over. */
  #inTurn<T>(request: () => Promise<T>): Promise<T> {
    const answer = this.#previous.then(request);
    this.#previous = answer;
    return answer;
  }

  #keepAlive(): void {
    this.#timer = setInterval(() => this.schemaCookie().catch(() => {}), KEEP_ALIVE_MS);
  }

  #stopKeepingAlive(): void {
    clearInterval(this.#timer);
  }
}

/** SQLite's schema cookie. Every load makes it larger. */
export async function schemaCookieOf(
  database: DatabaseConnection,
  signal: AbortSignal | undefined,
): Promise<bigint | undefined> {
  return integerOf(database, 'PRAGMA schema_version', signal);
}

/** The result of a query that returns one integer. */
export async function integerOf(
  database: DatabaseConnection,
  sql: string,
  signal: AbortSignal | undefined,
): Promise<bigint | undefined> {
  let value: bigint | undefined;
  for await (const { rows } of database.query(sql, [], signal)) {
    for (const [cell] of rows) if (cell?.type === 'integer') value = cell.value;
  }
  return value;
}
