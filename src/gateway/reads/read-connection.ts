import { DqliteError } from '../../base/errors.ts';
import { atFirstToken } from '../../base/sql-statements.ts';
import type { Connection, Engine, Statement } from '../../sql/engine.ts';
import type { StatementCache } from '../statements/statement-cache.ts';

/** The session whose statement a read connection runs. */
export interface ReadUser {
  readonly engine: Engine;
  /** SQLite asks this while the statement runs. True interrupts the statement. */
  mustStop(beforeLongStep?: boolean): boolean;
  /** The statement has read this version of the database: the answer must wait until it is committed. */
  dependOn(version: number): void;
}

/** An SQL connection for plain reads that all sessions of a database share. One session at a time uses it. */
export class ReadConnection {
  readonly connection: Connection;
  readonly texts: StatementCache;
  /** See `ReadConnections`: a connection of an older generation is closed when its user gives it back. */
  readonly generation: number;
  /** The engine has failed: nothing of this connection may be called any more. */
  gone = false;
  /** The statement has paused to let other sessions run. */
  paused = false;
  #lent:
    | { readonly user: ReadUser; readonly text: string; readonly statement: Statement }
    | undefined;

  constructor(connection: Connection, texts: StatementCache, generation: number) {
    this.connection = connection;
    this.texts = texts;
    this.generation = generation;
    connection.onProgress((beforeLongStep) => this.#lent?.user.mustStop(beforeLongStep) === true);
  }

  /** Gives the connection to a session, with a statement that is ready to run. */
  lend(user: ReadUser, text: string, statement: Statement): void {
    this.#lent = { user, text, statement };
  }

  /** The statement that the user runs, and its text. Undefined when nobody uses the connection. */
  get lent(): { readonly text: string; readonly statement: Statement } | undefined {
    return this.#lent;
  }

  /** The user has given the connection back. */
  takeBack(): void {
    this.#lent = undefined;
    this.paused = false;
  }

  /**
   * The first step of a statement, as `Statement.step`. Undefined: SQLite has compiled the statement again, and now it must
   * run on the session's own connection. @throws DqliteError SQLite's error
   */
  firstStep(statement: Statement): boolean | undefined {
    let more: boolean;
    try {
      more = statement.step();
    } catch (error) {
      if (statement.connectionBound && error instanceof DqliteError) return undefined;
      throw error;
    } finally {
      this.#lent?.user.dependOn(this.connection.takeDependency());
    }
    return statement.connectionBound ? undefined : more;
  }
}

/** The text begins like a plain read. The compiled statement says whether it is one. */
export function mayBePlainRead(text: string): boolean {
  const first = atFirstToken(text);
  return first.is('SELECT') || first.is('WITH') || first.is('VALUES');
}

/** The statement returns rows of the database, changes nothing, and does not depend on its SQL connection. */
export function isPlainRead(statement: Statement): boolean {
  return statement.readOnly && !statement.connectionBound && statement.columnCount > 0;
}
