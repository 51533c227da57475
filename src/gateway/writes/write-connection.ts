import { DqliteError } from '../../base/errors.ts';
import type { Connection, Engine, Statement } from '../../sql/engine.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { cacheKey, StatementCache, type StatementCaches } from '../statements/statement-cache.ts';

/** The session whose statement the write connection runs. */
export interface WriteUser {
  readonly engine: Engine;
  /** The session's own connection. */
  readonly connection: Connection;
  /** SQLite asks this while the statement runs. True interrupts the statement. */
  mustStop(): boolean;
}

/** A statement that the write connection runs for a session. */
export interface LentWrite {
  readonly user: WriteUser;
  readonly connection: Connection;
  readonly statement: Statement;
  readonly text: string;
}

/** The write connection's notes on one statement of a session. */
interface Known {
  /** Undefined: the statement is no plain write. */
  text: string | undefined;
  /** How often in a row the write connection did not have the statement. */
  misses: number;
}

/** Statements that may be plain writes. The compiled statement says whether they are. */
const writeWords = /^\s*(?:insert|update|delete|replace|with)\b/i;

/**
 * An SQL connection for the plain writes of all sessions of a database. After each commit SQLite drops the page caches of all other
 * connections, so sessions that write in turns would read the same pages again and again. See docs/design/execution.md.
 */
export class WriteConnection {
  readonly #database: Database;
  readonly #caches: StatementCaches;
  readonly #mostStatements: number;
  readonly #known = new WeakMap<Statement, Known>();
  #open: { readonly connection: Connection; readonly texts: StatementCache } | undefined;
  #lent: LentWrite | undefined;
  /** The session of the last write that could have run here. */
  #lastUser: WriteUser | undefined;
  /** The last write of `#lastUser` has run on the write connection. */
  #ranLast = false;
  /** The SQL connection has to be replaced before the next write. */
  #isOld = false;

  /** @param mostStatements how many statements stay compiled. 0: each session writes on its own connection */
  constructor(database: Database, caches: StatementCaches, mostStatements: number) {
    this.#database = database;
    this.#caches = caches;
    this.#mostStatements = mostStatements;
  }

  /**
   * Lends the connection to the session that has the write lock, with the same statement as `own` ready to run. Call `giveBack` before
   * the lock is released. Undefined: the statement has to run on the session's own connection.
   */
  lend(user: WriteUser, own: Statement): LentWrite | undefined {
    if (own.readOnly || this.#mostStatements === 0) return undefined;
    if (!user.connection.writesAsNew || !user.connection.autocommit) return undefined;
    if (this.#isOld) this.close();
    // The connection of a session that writes alone has all its pages.
    const isAlone = !this.#ranLast && (this.#lastUser ?? user) === user;
    this.#lastUser = user;
    const lent = isAlone ? undefined : this.#find(user, own);
    this.#ranLast = lent !== undefined;
    if (lent === undefined) return undefined;
    this.#lent = lent;
    const { connection } = lent;
    connection.setCounts(user.connection.counts());
    connection.confined = user.connection.confined;
    connection.leavesForPages = user.connection.leavesForPages;
    return lent;
  }

  /** The statement was reset, and its transaction is proposed. The session's own connection gets its counts. */
  giveBack({ connection, statement, text, user }: LentWrite): void {
    this.#lent = undefined;
    if (user.engine.broken) return;
    user.connection.setCounts(connection.counts());
    this.#open?.texts.giveBack(text, statement);
    if (!connection.idle) this.close();
  }

  /** The next write gets a new SQL connection. */
  renew(): void {
    this.#isOld = true;
  }

  /** Frees the SQL connection. A later write opens another one. */
  close(): void {
    const open = this.#open;
    this.abandon();
    open?.connection.close();
  }

  /** Forgets the SQL connection without a call into the engine, which may have failed. */
  abandon(): void {
    this.#open?.texts.close();
    this.#open = undefined;
    this.#lastUser = undefined;
    this.#ranLast = false;
    this.#isOld = false;
  }

  #find(user: WriteUser, own: Statement): LentWrite | undefined {
    const known = this.#known.get(own) ?? this.#learn(own);
    const { text } = known;
    if (text === undefined) return undefined;
    // The session's own connection would notice a new schema during this write. Its later statements rely on that.
    user.connection.catchUp();
    // SQLite does not look for a newer schema when it cannot compile a trigger. The write would then fail for all sessions.
    this.#open?.connection.catchUp();
    let statement = this.#open?.texts.take(text);
    known.misses = statement === undefined ? known.misses + 1 : 0;
    // Many statements run only once, and others do not stay in the cache. So only the misses 2, 4, 8 and so on compile.
    if (isPowerOfTwo(known.misses)) statement = this.#compile(user.engine, text);
    const connection = this.#open?.connection;
    return statement && connection && { user, connection, statement, text };
  }

  #learn(own: Statement): Known {
    const text = cacheKey(own.sql, this.#caches.limits.maxTextBytes);
    const isPlain = text !== undefined && writeWords.test(text) && isPlainWrite(own);
    const known = { text: isPlain ? text : undefined, misses: 0 };
    this.#known.set(own, known);
    return known;
  }

  /** Undefined: SQLite has refused. Then the session's own connection gives the client the error. */
  #compile(engine: Engine, text: string): Statement | undefined {
    try {
      const { connection } = this.#open ?? this.#connect(engine);
      return connection.prepare(Buffer.from(text, 'latin1')).statement;
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      return undefined;
    } finally {
      // See OpenDatabase.compile.
      this.#open?.connection.takeDependency();
    }
  }

  #connect(engine: Engine): { readonly connection: Connection } {
    const connection = engine.connect(this.#database, 'writer');
    connection.onProgress(() => this.#lent?.user.mustStop() === true);
    this.#open = { connection, texts: new StatementCache(this.#caches, this.#mostStatements) };
    return this.#open;
  }
}

/** The statement writes, returns no rows, and does not depend on its SQL connection. */
function isPlainWrite({ columnCount, connectionBound }: Statement): boolean {
  return columnCount === 0 && !connectionBound;
}

/** True for 2, 4, 8 and so on, but not for 1. */
function isPowerOfTwo(number: number): boolean {
  return number > 1 && (number & (number - 1)) === 0;
}
