import { DqliteError } from '../../base/errors.ts';
import { atFirstToken } from '../../base/sql-statements.ts';
import type { Connection, Engine, Statement } from '../../sql/engine.ts';
import type { Run } from '../../sql/run.ts';
import type { StatementCache } from '../../sql/statement-cache.ts';
import type { PooledConnection } from './connection-pool.ts';

/** The session that has borrowed a shared connection. */
export interface Borrower {
  readonly engine: Engine;
  /** The session's own connection, whose rules the statement must follow. */
  readonly connection: Connection;
  /** Called by SQLite's progress handler. Returning true interrupts the statement. */
  mustStop(beforeLongStep?: boolean): boolean;
  /**
   * Records that the statement read `version`, so the response must wait until that version is
   * committed.
   */
  dependOn(version: number): void;
}

/**
 * An SQL connection either for plain reads or for writes outside transactions. It is shared by all
 * sessions of a database, but used by only one at a time.
 */
export class SharedConnection {
  readonly pooled: PooledConnection;
  readonly connection: Connection;
  readonly texts: StatementCache;
  readonly isWriter: boolean;
  /**
   * The value of the pool's generation counter when this connection was opened. The pool increments
   * the counter to replace all its connections, and closes a connection from an older generation
   * when it is returned. See `SharedConnections`.
   */
  readonly generation: number;
  /** True once the connection is closed or the engine has failed. It must not be used then. */
  gone = false;
  /** True if the borrower's statement has run long enough to yield to other sessions. */
  paused = false;
  readonly #idleSession: Connection['session'];
  #lent:
    | { readonly user: Borrower; readonly text: string; readonly statement: Statement }
    | undefined;

  constructor(pooled: PooledConnection, generation: number) {
    const { connection, texts } = pooled;
    this.pooled = pooled;
    this.connection = connection;
    this.texts = texts;
    this.isWriter = pooled.use === 'writer';
    this.#idleSession = connection.session;
    this.generation = generation;
    connection.session.statisticsEpoch = generation;
    connection.onProgress((beforeLongStep) => this.#lent?.user.mustStop(beforeLongStep) === true);
  }

  /** Lends the connection to a session, with a statement that is ready to run. */
  lend(user: Borrower, text: string, statement: Statement): void {
    this.#lent = { user, text, statement };
    if (!this.isWriter) return;
    this.connection.session = user.connection.session;
    this.connection.setCounts(user.connection.counts());
  }

  /** The borrower's statement and its SQL, or undefined if the connection is not in use. */
  get lent(): { readonly text: string; readonly statement: Statement } | undefined {
    return this.#lent;
  }

  /** Marks the connection as returned. */
  takeBack(): void {
    this.#lent = undefined;
    this.paused = false;
    this.connection.session = this.#idleSession;
  }

  /**
   * Takes a run's first step. Returns false if SQLite recompiled the statement, and it can now run
   * only on the session's own connection.
   * @throws DqliteError SQLite's error
   */
  start(run: Run): boolean {
    const { statement } = run;
    try {
      run.start();
    } catch (error) {
      if (statement.connectionBound && error instanceof DqliteError) return false;
      throw error;
    } finally {
      this.#lent?.user.dependOn(this.connection.takeDependency());
    }
    return !statement.connectionBound;
  }
}

/**
 * Returns true if the first keyword suggests a plain read (see `isPlainRead`). The statement has to
 * be compiled to be sure.
 */
export function mayBePlainRead(text: string): boolean {
  const first = atFirstToken(text);
  return first.is('SELECT') || first.is('WITH') || first.is('VALUES');
}

/**
 * Returns true if the statement returns rows, changes nothing, and does not depend on the state of
 * its SQL connection.
 */
export function isPlainRead(statement: Statement): boolean {
  return statement.readOnly && !statement.connectionBound && statement.columnCount > 0;
}
