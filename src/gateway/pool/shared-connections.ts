import { DqliteError } from '../../base/errors.ts';
import { type TextCache, textCache } from '../../base/text-cache.ts';
import type { Replica } from '../../replica/replica.ts';
import type { ConnectionUse, Engine, Statement } from '../../sql/engine.ts';
import { cacheKey } from '../../sql/statement-cache.ts';
import { isBlankFrom } from '../../sql/statement-text.ts';
import { SchemaPages } from '../../vfs/versions/schema-pages.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { RequestTimes } from '../ports/request-times.ts';
import type { ConnectionPool, PooledConnection } from './connection-pool.ts';
import {
  type Borrower,
  isPlainRead,
  mayBePlainRead,
  SharedConnection,
} from './shared-connection.ts';

/** The number of reads, on all databases, over which the share of one database is measured. */
const readsPerPeriod = 1024;

/** Counts the reads and the shared connections of all databases. */
export class SharedConnectionBudget {
  readonly limits: SessionLimits;
  readonly pool: ConnectionPool;
  readonly times: RequestTimes;
  /** The number of shared connections, apart from those in `pool`. */
  open = 0;
  reads = 0;

  constructor(limits: SessionLimits, pool: ConnectionPool, times: RequestTimes) {
    this.times = times;
    this.limits = limits;
    this.pool = pool;
  }

  get hasCapacity(): boolean {
    return this.open < this.limits.maxReadConnections;
  }
}

/**
 * Once a query has turned out to be slow, this many of its subsequent runs bypass the pool and use
 * the session's own connection.
 */
const readsAfterLongRead = 100;

/** The memory in which a pool remembers the queries that have to run on a session's own connection. */
const ownTextsBytes = 256 * 1024;

/**
 * The pool of shared connections for one database. Sharing them gives every session a warm page cache
 * and statement cache, both of which would be cold on a per-session connection. Nearly all reads
 * finish before the next one starts, so a single connection does most of the work. A long read
 * holds on to its connection, and the next read gets a different one. Once the limit is reached,
 * reads fall back to the sessions' own connections.
 *
 * While writes overlap, one more connection serves those outside transactions. Its cache survives
 * their commits, each of which empties that of every other connection.
 */
export class SharedConnections {
  readonly #replica: Replica;
  readonly #budget: SharedConnectionBudget;
  /** The idle connections, as a stack, so that the one with the warmest cache is reused first. */
  #idle: SharedConnection[] = [];
  readonly #open = new Set<SharedConnection>();
  /** Incremented whenever all read connections have to be replaced. */
  #generation = 0;
  /**
   * Maps each query that must bypass the pool to the number of runs for which it still has to do
   * so. Most databases have none.
   */
  #ownTexts: TextCache<number> | undefined;
  /**
   * The database version in which the query planner's statistics change, or infinity if no change
   * is pending. Open connections would not pick up the new statistics, so they are replaced once
   * this version is committed.
   */
  #renewAt = Number.POSITIVE_INFINITY;
  #schemaPages: SchemaPages;
  /** The latest period in which reads found no connection, and how many did. */
  #period = 0;
  #misses = 0;
  #writer: SharedConnection | undefined;
  /** The schema for which the writer's statements were compiled. */
  #writerSchema = { epoch: 0, cookie: 0 };
  /** See `SessionLimits.writesBeforeSharedConnection`. */
  #overlapLead = 0;

  constructor(replica: Replica, budget: SharedConnectionBudget) {
    this.#replica = replica;
    this.#budget = budget;
    this.#schemaPages = new SchemaPages(replica.database);
  }

  /** Drops all connections without closing them, after the engine has failed. */
  abandon(): void {
    for (const shared of this.#open) {
      shared.gone = true;
      shared.pooled.abandon();
    }
    this.#budget.open -= this.#open.size;
    this.#open.clear();
    this.#writer = undefined;
    this.#idle = [];
  }

  /** Returns the idle connections to the server's pool, when the last session has left. */
  release(): void {
    this.#closeWriter();
    this.#ownTexts = undefined;
    for (const shared of this.#idle.splice(0)) {
      this.#forget(shared);
      this.#budget.pool.giveBack(this.#replica, shared.pooled);
    }
  }

  /** Closes the idle connections. Those in use are closed when they are returned. */
  #renew(): void {
    this.#renewAt = Number.POSITIVE_INFINITY;
    this.#generation++;
    this.#closeWriter();
    this.#ownTexts = undefined;
    const idle = this.#idle;
    this.#idle = [];
    for (const shared of idle) this.#close(shared);
  }

  /** Changes when all connections to the database must reload its schema and its statistics. */
  get statisticsEpoch(): number {
    this.#renewIfDue();
    return this.#generation;
  }

  #renewIfDue(): void {
    if (this.#replica.database.committedVersion >= this.#renewAt) this.#renew();
  }

  /** Notices the changes to the schema and the statistics that keep the schema cookie. */
  renewIfSchemaEdited(): void {
    if (!this.#schemaPages.haveChanged) return;
    this.#schemaPages = new SchemaPages(this.#replica.database);
    this.#renew();
  }

  /** Replaces all read connections as soon as `version` is committed. */
  renewAt(version: number): void {
    this.#renewAt = version;
  }

  /**
   * Lends a connection to `user`, with a statement for exactly this SQL ready to run. The caller
   * must return it with `giveBack`. Returns undefined if the statement is not a plain read or no
   * connection is available.
   * @throws DqliteError if the SQL fails to compile
   */
  take(user: Borrower, text: string): SharedConnection | undefined {
    this.#renewIfDue();
    this.#budget.reads++;
    if (this.#needsOwnConnection(text)) return undefined;
    const idle = this.#takeIdle(user);
    const cached = idle?.texts.take(text);
    if (idle !== undefined && cached !== undefined) {
      idle.lend(user, text, cached);
      return idle;
    }
    if (!mayBePlainRead(text)) {
      if (idle !== undefined) this.#idle.push(idle);
      return undefined;
    }
    const shared = idle ?? this.#openConnection(user);
    if (shared === undefined) return undefined;
    const inherited = shared.texts.take(text);
    if (inherited === undefined) return this.#compiled(shared, user, text);
    shared.lend(user, text, inherited);
    return shared;
  }

  /**
   * Like `take`, for an INSERT, UPDATE or DELETE that `user` has compiled, and is about to run with
   * the write lock outside a transaction. Returns undefined if it must run on the user's connection.
   */
  takeForWrite(user: Borrower, own: Statement): SharedConnection | undefined {
    // Compiling SQL that is used only once a second time would cost more than a warm cache saves.
    const { hasRun } = own;
    own.hasRun = true;
    const writer = hasRun ? this.#writerFor(user) : undefined;
    if (writer === undefined) return undefined;
    own.sharedText ??= cacheKey(own.sql, this.#budget.limits.maxTextBytesHere);
    const text = own.sharedText;
    if (text === undefined) return undefined;
    const statement = writer.texts.take(text) ?? compiledWrite(writer, own.sql);
    if (statement === undefined) return undefined;
    if (statement.introspects === true) {
      writer.texts.giveBack(text, statement);
      return undefined;
    }
    writer.lend(user, text, statement);
    this.#budget.times.sharedWrites++;
    return writer;
  }

  /**
   * Opens or closes the writer as the load demands, and returns it if it follows the user's rules.
   * A write cannot be taken back, so SQLite must never recompile it into one that may not be shared.
   * The writer therefore keeps its rules, and does not outlive its schema.
   */
  #writerFor({ connection, engine }: Borrower): SharedConnection | undefined {
    const { database } = this.#replica;
    const { allowsQuotedStrings, keysForSharedWrites: keys } = connection;
    this.#renewIfDue();
    // Only the connection that has collected new statistics plans with them before their commit.
    if (keys === undefined || this.#renewAt !== Number.POSITIVE_INFINITY) return undefined;
    const { epoch, cookie } = this.#writerSchema;
    if (this.#writer && (epoch !== database.head.schemaEpoch || cookie !== database.schemaCookie))
      this.#closeWriter();
    const shared = this.#writer?.connection;
    const fits =
      shared === undefined ||
      (shared.foreignKeyMode === keys && shared.allowsQuotedStrings === allowsQuotedStrings);
    const needed = this.#budget.limits.writesBeforeSharedConnection;
    const step = fits && database.speculativeCount > 0 ? 1 : -1;
    this.#overlapLead = Math.max(0, Math.min(needed, this.#overlapLead + step));
    if (this.#overlapLead < needed) {
      if (this.#overlapLead === 0) this.#closeWriter();
    } else if (shared === undefined && this.#budget.hasCapacity) {
      const pooled = this.#tryOpen(engine, 'writer');
      if (pooled === undefined) return undefined;
      pooled.connection.foreignKeyMode = keys;
      this.#writer = this.#add(pooled, allowsQuotedStrings);
      this.#writerSchema = { epoch: database.head.schemaEpoch, cookie: database.schemaCookie };
    }
    return fits ? this.#writer : undefined;
  }

  #closeWriter(): void {
    this.#overlapLead = 0;
    if (this.#writer !== undefined) this.#close(this.#writer);
  }

  /**
   * Prefers a connection with the user's rule for double-quoted strings, because changing the rule
   * recompiles every cached statement.
   */
  #takeIdle({ connection: { allowsQuotedStrings } }: Borrower): SharedConnection | undefined {
    const idle = this.#idle;
    if (idle.at(-1)?.connection.allowsQuotedStrings === allowsQuotedStrings) return idle.pop();
    const at = idle.findLastIndex(
      (one) => one.connection.allowsQuotedStrings === allowsQuotedStrings,
    );
    if (at >= 0) return idle.splice(at, 1)[0];
    const other = this.#mayOpen() ? undefined : idle.pop();
    if (other !== undefined) other.connection.allowsQuotedStrings = allowsQuotedStrings;
    return other;
  }

  #mayOpen(): boolean {
    const { hasCapacity, limits } = this.#budget;
    const readers = this.#open.size - (this.#writer === undefined ? 0 : 1);
    return hasCapacity && readers < limits.maxReadConnectionsPerDatabase;
  }

  /** Returns a connection to the pool after its statement has finished or failed. */
  giveBack(shared: SharedConnection): void {
    const { lent, paused } = shared;
    shared.takeBack();
    if (shared.gone) return;
    // There is no need to check here whether the engine has failed. If it has, `#putBack` throws
    // when it resets the statement, and `abandon` cleans up the connection afterwards.
    if (lent !== undefined) this.#putBack(shared, lent.text, lent.statement, paused);
    // Reuse the connection only if it is idle. Otherwise the next borrower would see the snapshot
    // that an unfinished statement still holds.
    const usable = shared.connection.idle && shared.generation === this.#generation;
    if (!usable) this.#close(shared);
    else if (!shared.isWriter) this.#idle.push(shared);
  }

  #putBack({ texts }: SharedConnection, text: string, statement: Statement, paused: boolean): void {
    statement.reset();
    if (statement.parameterCount > 0) statement.clearBindings();
    if (statement.connectionBound) this.#useOwnConnection(text, Number.POSITIVE_INFINITY);
    else if (paused) this.#useOwnConnection(text, readsAfterLongRead);
    texts.giveBack(text, statement);
  }

  /**
   * Compiles `text` and lends the connection to `user`. If the statement is not a plain read,
   * releases the connection and returns undefined.
   */
  #compiled(shared: SharedConnection, user: Borrower, text: string): SharedConnection | undefined {
    const { connection } = shared;
    const sql = Buffer.from(text, 'latin1');
    let statement: Statement | undefined;
    try {
      const prepared = connection.prepareBriefly(sql);
      // Compiling recorded that the connection read the schema at some database version. Discard
      // that dependency: SQLite rechecks the schema when the statement starts, so the response does
      // not depend on the version seen at compile time.
      connection.takeDependency();
      if (prepared !== undefined && isBlankFrom(sql, prepared.tail)) statement = prepared.statement;
      else prepared?.statement?.finalize();
    } catch (error) {
      user.dependOn(connection.takeDependency());
      this.giveBack(shared);
      throw error;
    }
    if (statement !== undefined && isPlainRead(statement)) {
      shared.lend(user, text, statement);
      return shared;
    }
    statement?.finalize();
    this.giveBack(shared);
    this.#useOwnConnection(text, Number.POSITIVE_INFINITY);
    return undefined;
  }

  #needsOwnConnection(text: string): boolean {
    const times = this.#ownTexts?.get(text);
    if (times === undefined) return false;
    if (times === 1) this.#ownTexts?.delete(text);
    else this.#ownTexts?.set(text, times - 1);
    return true;
  }

  #useOwnConnection(text: string, times: number): void {
    this.#ownTexts ??= textCache(ownTextsBytes);
    this.#ownTexts.set(text, times);
  }

  /**
   * Adds a read connection. Returns undefined if the limit has been reached, if the database has too
   * few reads to need one, or if the engine has no memory for another connection.
   */
  #openConnection(user: Borrower): SharedConnection | undefined {
    if (!this.#mayOpen()) return undefined;
    const pooled = this.#budget.pool.take(this.#replica, 'reader') ?? this.#connect(user);
    return pooled && this.#add(pooled, user.connection.allowsQuotedStrings);
  }

  #add(pooled: PooledConnection, allowsQuotedStrings: boolean): SharedConnection {
    pooled.connection.allowsQuotedStrings = allowsQuotedStrings;
    const shared = new SharedConnection(pooled, this.#generation);
    this.#open.add(shared);
    this.#budget.open++;
    return shared;
  }

  #connect({ engine }: Borrower): PooledConnection | undefined {
    const { limits, reads } = this.#budget;
    const period = Math.floor(reads / readsPerPeriod);
    this.#misses = period === this.#period ? this.#misses + 1 : 1;
    this.#period = period;
    if (this.#misses <= limits.readsBeforeReadConnection) return undefined;
    return this.#tryOpen(engine, 'reader');
  }

  #tryOpen(engine: Engine, use: ConnectionUse): PooledConnection | undefined {
    try {
      return this.#budget.pool.open(engine, this.#replica, use);
    } catch (error) {
      if (error instanceof DqliteError) return undefined;
      throw error;
    }
  }

  #close(shared: SharedConnection): void {
    if (shared === this.#writer) this.#writer = undefined;
    this.#forget(shared);
    shared.gone = true;
    shared.pooled.close();
  }

  #forget(shared: SharedConnection): void {
    this.#open.delete(shared);
    this.#budget.open--;
  }
}

/** Returns undefined if the SQL does not compile. The session's own connection then reports why. */
function compiledWrite({ connection }: SharedConnection, sql: Uint8Array): Statement | undefined {
  try {
    return connection.prepareBriefly(sql)?.statement;
  } catch (error) {
    if (error instanceof DqliteError) return undefined;
    throw error;
  }
}
