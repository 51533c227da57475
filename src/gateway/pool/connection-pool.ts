import { LRUCache } from 'lru-cache';
import type { Lifetime } from '../../base/lifetime.ts';
import { Fork } from '../../replica/fork.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Connection, ConnectionUse, Engine } from '../../sql/engine.ts';
import { RepeatedStatements } from '../../sql/repeated-statements.ts';
import { StatementCache, type StatementCaches } from '../../sql/statement-cache.ts';
import { SchemaPages } from '../../vfs/versions/schema-pages.ts';

/** An SQL connection with its compiled statements. Both can outlast the session that opened them. */
export class PooledConnection {
  readonly connection: Connection;
  readonly use: ConnectionUse;
  /** The database for which the connection was opened. A later one of the same name cannot use it. */
  readonly lifetime: Lifetime;
  /** The statements that clients sent as SQL text. */
  readonly texts: StatementCache;
  readonly repeated: RepeatedStatements;
  readonly #database: Replica['database'];
  #schemaPages: SchemaPages;

  constructor(
    engine: Engine,
    { database, lifetime }: Replica,
    use: ConnectionUse,
    { caches }: PoolDependencies,
  ) {
    this.connection = engine.connect(database, use);
    this.use = use;
    this.lifetime = lifetime;
    this.texts = new StatementCache(caches);
    this.repeated = new RepeatedStatements(caches);
    this.connection.caches = [this.texts, this.repeated];
    this.#database = database;
    this.#schemaPages = new SchemaPages(database);
  }

  /** Makes the connection reload its schema if a new connection might load a different one. */
  expireOldSchema(): void {
    if (!this.#schemaPages.haveChanged) return;
    this.#schemaPages = new SchemaPages(this.#database);
    this.connection.expireStatistics();
  }

  /** Never throws. */
  close(): void {
    this.abandon();
    this.connection.close();
  }

  /** Forgets the compiled statements without calling into the engine, which may have failed. */
  abandon(): void {
    this.texts.close();
    this.repeated.close();
  }
}

export interface PoolDependencies {
  readonly caches: StatementCaches;
  /** See `SessionLimits.connectionCacheBytes`. */
  readonly maxBytes: number;
}

/**
 * Keeps the SQL connections of all databases warm between sessions, because opening one and parsing
 * its schema costs ten times as much as a read by key. The least recently used connection is closed
 * when the pool is full.
 */
export class ConnectionPool {
  readonly #deps: PoolDependencies;
  /** The idle connections of each database, with the most recently used one last. */
  readonly #idle = new WeakMap<Replica, PooledConnection[]>();
  /** Maps each idle connection to the list in `#idle` that holds it. */
  readonly #byAge: LRUCache<PooledConnection, PooledConnection[]>;

  constructor(deps: PoolDependencies) {
    this.#deps = deps;
    this.#byAge = new LRUCache({
      maxSize: Math.max(1, deps.maxBytes),
      dispose: (idle, pooled, reason) => {
        idle.splice(idle.lastIndexOf(pooled), 1);
        if (reason === 'evict') pooled.close();
      },
    });
  }

  /** The number of idle connections. */
  get size(): number {
    return this.#byAge.size;
  }

  /** Removes an idle connection to a database from the pool, if there is one. */
  take(replica: Replica, use: ConnectionUse): PooledConnection | undefined {
    const pooled = this.#idle.get(replica)?.findLast((one) => one.use === use);
    if (pooled === undefined) return undefined;
    this.#byAge.delete(pooled);
    if (pooled.lifetime !== replica.lifetime) {
      pooled.close();
      return this.take(replica, use);
    }
    pooled.expireOldSchema();
    return pooled;
  }

  /** @throws DqliteError if the engine has no memory for a connection */
  open(engine: Engine, replica: Replica, use: ConnectionUse): PooledConnection {
    return new PooledConnection(engine, replica, use, this.#deps);
  }

  /** Keeps a connection for the next session, or closes it if that session could tell it was used. */
  giveBack(replica: Replica, pooled: PooledConnection): void {
    const exists = replica.replicated && pooled.lifetime === replica.lifetime;
    const isReusable = exists && !(replica instanceof Fork) && pooled.connection.isReusable();
    if (isReusable) pooled.connection.recycle();
    const size = isReusable ? pooled.connection.memoryBytes() : undefined;
    if (size === undefined || size > this.#deps.maxBytes) {
      pooled.close();
      return;
    }
    const idle = this.#idle.get(replica) ?? [];
    this.#idle.set(replica, idle);
    idle.push(pooled);
    this.#byAge.set(pooled, idle, { size });
  }

  /** Closes the connections whose database has been dropped or replaced. */
  closeOutdated(): void {
    for (const pooled of [...this.#byAge.keys()])
      if (pooled.lifetime.endedBy !== undefined && this.#byAge.delete(pooled)) pooled.close();
  }

  /** Forgets all connections without closing them, after the engine has failed. */
  abandon(): void {
    for (const pooled of this.#byAge.keys()) pooled.abandon();
    this.#byAge.clear();
  }
}
