import { DqliteError } from '../../base/errors.ts';
import type { Connection, Engine, Statement } from '../../sql/engine.ts';
import { isBlankFrom } from '../../sql/statement-text.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { StatementCache, type StatementCaches } from '../statements/statement-cache.ts';
import { isPlainRead, mayBePlainRead, ReadConnection, type ReadUser } from './read-connection.ts';

/** How many read connections there may be, and what they keep. */
export interface ReadConnectionLimits {
  /** Of one database. 0: none. */
  readonly perDatabase: number;
  /** Of all databases together. */
  readonly total: number;
  /** Statements that each read connection keeps compiled. */
  readonly statements: number;
}

/** Counts the read connections of all databases. */
export class ReadConnectionBudget {
  readonly limits: ReadConnectionLimits;
  readonly caches: StatementCaches;
  /** Read connections that are open. */
  open = 0;

  constructor(limits: ReadConnectionLimits, caches: StatementCaches) {
    this.limits = limits;
    this.caches = caches;
  }

  get hasCapacity(): boolean {
    return this.open < this.limits.total;
  }
}

/** After a long read, the next reads with the same text run on their sessions' own connections: so many of them. */
const readsAfterLongRead = 100;

/** Texts that are known to need the session's own connection. When there are more, all are forgotten. */
const maxOwnTexts = 256;

/**
 * The read connections of one database. All sessions use the same page cache and the same compiled statements, which
 * would be cold on a connection of their own. Nearly all reads end before another begins, so one read connection does
 * the work. A long read keeps its connection, and the next read gets another one. When the limit is reached, reads run on
 * the sessions' own connections.
 */
export class ReadConnections {
  readonly #database: Database;
  readonly #budget: ReadConnectionBudget;
  /** Connections without a user. The last one was used last, and is used next: its cache is warm. */
  #idle: ReadConnection[] = [];
  readonly #open = new Set<ReadConnection>();
  /** Grows when all read connections have to be replaced. */
  #generation = 0;
  /** Texts that run on the session's own connection, with how many more times they do. */
  readonly #ownTexts = new Map<string, number>();
  /** When this version is committed, queries are planned with new statistics, which open connections do not notice. */
  #renewAt = Number.POSITIVE_INFINITY;

  constructor(database: Database, budget: ReadConnectionBudget) {
    this.#database = database;
    this.#budget = budget;
  }

  /** Read connections that are open. */
  get size(): number {
    return this.#open.size;
  }

  /** The engine has failed, and all its connections are gone. */
  abandon(): void {
    for (const reader of this.#open) {
      reader.gone = true;
      reader.texts.close();
    }
    this.#budget.open -= this.#open.size;
    this.#open.clear();
    this.#idle = [];
  }

  /** Closes the idle connections. Connections in use are closed when they are given back. */
  renew(): void {
    this.#renewAt = Number.POSITIVE_INFINITY;
    this.#generation++;
    this.#ownTexts.clear();
    const idle = this.#idle;
    this.#idle = [];
    for (const reader of idle) this.#close(reader);
  }

  /** Replaces all read connections as soon as this version is committed. */
  renewAt(version: number): void {
    this.#renewAt = version;
  }

  /**
   * Lends a connection to `user`, with the statement of exactly this text ready to run. Return it with `giveBack`.
   * Undefined: the statement is no plain read, or no connection is free. @throws DqliteError when the text cannot be
   * compiled
   */
  take(user: ReadUser, text: string): ReadConnection | undefined {
    if (this.#database.committedVersion >= this.#renewAt) this.renew();
    if (this.#ownTexts.size > 0 && this.#needsOwnConnection(text)) return undefined;
    const idle = this.#idle.pop();
    const cached = idle?.texts.take(text);
    if (idle !== undefined && cached !== undefined) {
      idle.lend(user, text, cached);
      return idle;
    }
    if (!mayBePlainRead(text)) {
      if (idle !== undefined) this.#idle.push(idle);
      return undefined;
    }
    const reader = idle ?? this.#openConnection(user.engine);
    return reader && this.#compiled(reader, user, text);
  }

  /** The statement has ended, with or without success. */
  giveBack(reader: ReadConnection): void {
    const { lent, paused } = reader;
    reader.takeBack();
    if (reader.gone) return;
    // When the engine is broken, `reset` throws. Then `abandon` follows.
    if (lent !== undefined) this.#putBack(reader, lent.text, lent.statement, paused);
    // The next user must not see the version that an unfinished statement still pins.
    const usable = reader.connection.idle && reader.generation === this.#generation;
    if (usable) this.#idle.push(reader);
    else this.#close(reader);
  }

  #putBack({ texts }: ReadConnection, text: string, statement: Statement, paused: boolean): void {
    statement.reset();
    if (statement.parameterCount > 0) statement.clearBindings();
    if (statement.connectionBound) this.#useOwnConnection(text, Number.POSITIVE_INFINITY);
    else if (paused) this.#useOwnConnection(text, readsAfterLongRead);
    texts.giveBack(text, statement);
  }

  /** Compiles the text. Undefined when it is no plain read; the connection is free again then. */
  #compiled(reader: ReadConnection, user: ReadUser, text: string): ReadConnection | undefined {
    const { connection } = reader;
    const sql = Buffer.from(text, 'latin1');
    let statement: Statement | undefined;
    try {
      const prepared = connection.prepareBriefly(sql);
      // See Executor.compile.
      connection.takeDependency();
      if (prepared !== undefined && isBlankFrom(sql, prepared.tail)) statement = prepared.statement;
      else prepared?.statement?.finalize();
    } catch (error) {
      user.dependOn(connection.takeDependency());
      this.giveBack(reader);
      throw error;
    }
    if (statement !== undefined && isPlainRead(statement)) {
      reader.lend(user, text, statement);
      return reader;
    }
    statement?.finalize();
    this.giveBack(reader);
    this.#useOwnConnection(text, Number.POSITIVE_INFINITY);
    return undefined;
  }

  #needsOwnConnection(text: string): boolean {
    const times = this.#ownTexts.get(text);
    if (times === undefined) return false;
    if (times === 1) this.#ownTexts.delete(text);
    else this.#ownTexts.set(text, times - 1);
    return true;
  }

  #useOwnConnection(text: string, times: number): void {
    if (this.#ownTexts.size >= maxOwnTexts) this.#ownTexts.clear();
    this.#ownTexts.set(text, times);
  }

  /** Undefined: the limit is reached, or the engine has no memory for another connection. */
  #openConnection(engine: Engine): ReadConnection | undefined {
    const { limits, caches, hasCapacity } = this.#budget;
    if (!hasCapacity || this.#open.size >= limits.perDatabase) return undefined;
    let connection: Connection;
    try {
      connection = engine.connect(this.#database, 'reader');
    } catch (error) {
      if (error instanceof DqliteError) return undefined;
      throw error;
    }
    const texts = new StatementCache(caches, limits.statements);
    const reader = new ReadConnection(connection, texts, this.#generation);
    this.#open.add(reader);
    this.#budget.open++;
    return reader;
  }

  #close(reader: ReadConnection): void {
    this.#open.delete(reader);
    this.#budget.open--;
    reader.texts.close();
    reader.connection.close();
  }
}
