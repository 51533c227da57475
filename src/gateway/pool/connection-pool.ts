import { LRUCache } from 'lru-cache';
import { AttachedMap } from '../../base/attached-map.ts';
import type { Lifetime } from '../../base/lifetime.ts';
import { Fork } from '../../replica/fork.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Connection, ConnectionUse, Engine } from '../../sql/engine.ts';
import { RepeatedStatements } from '../../sql/repeated-statements.ts';
import { StatementCache, type StatementCaches } from '../../sql/statement-cache.ts';

/** An SQL connection with its compiled statements. Both can outlast the session that opened them. */
export class PooledConnection {
  readonly connection: Connection;
  readonly use: ConnectionUse;
  /** The database for which the connection was opened. A later one of the same name cannot use it. */
  readonly lifetime: Lifetime;
  /** The statements that clients sent as SQL text. */
  readonly texts: StatementCache;
  readonly repeated: RepeatedStatements;
  /** Whether the pool has kept this connection before. */
  wasKept = false;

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

type Holder = PooledConnection[] | (() => void);

export interface PoolDependencies {
  readonly caches: StatementCaches;
  /** See `SessionLimits.connectionCacheBytes`. */
  readonly maxBytes: number;
  /** See `SessionLimits.baseConnectionCacheBytes`. */
  readonly baseBytes: number;
}

/**
 * Keeps the SQL connections of all databases warm between sessions, because opening one and parsing
 * its schema costs ten times as much as a read by key. The least recently used connection is closed
 * when the pool is full. The connections of parked sessions share that bound.
 *
 * Beyond its base size, the pool grows only for a database that returns after it was displaced. A
 * pass over many databases therefore leaves it small, and a large working set still fits.
 */
export class ConnectionPool {
  readonly #deps: PoolDependencies;
  /** The idle connections of each database, with the most recently used one last. */
  readonly #idle = new WeakMap<Replica, PooledConnection[]>();
  /** Maps each connection to its list in `#idle`, or to the function that ends its parked session. */
  readonly #byAge: LRUCache<PooledConnection, Holder>;
  /** The total size of the connections that were displaced below the pool's limit. */
  #displacedBytes = 0;
  /** That total at the time when a database's connection was displaced. */
  readonly #displacedAt = new AttachedMap<Lifetime, number>();

  constructor(deps: PoolDependencies) {
    this.#deps = deps;
    this.#byAge = new LRUCache({
      maxSize: Math.max(1, deps.maxBytes),
      dispose: (holder, pooled) => {
        if (Array.isArray(holder)) holder.splice(holder.lastIndexOf(pooled), 1);
      },
      disposeAfter: (holder, pooled, reason) => {
        if (reason === 'evict') close(pooled, holder);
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
    return pooled;
  }

  /** @throws DqliteError if the engine has no memory for a connection */
  open(engine: Engine, replica: Replica, use: ConnectionUse): PooledConnection {
    return new PooledConnection(engine, replica, use, this.#deps);
  }

  /** Keeps a connection for the next session, or closes it if that session could tell it was used. */
  giveBack(replica: Replica, pooled: PooledConnection): void {
    if (!isCurrent(replica, pooled) || !pooled.connection.isReusable()) {
      pooled.close();
      return;
    }
    pooled.connection.recycle();
    const idle = this.#idle.get(replica) ?? [];
    this.#idle.set(replica, idle);
    if (this.#keep(pooled, idle)) idle.push(pooled);
  }

  /**
   * Like `giveBack`, for a session that stays open, because reopening would add a fifth to a read's time.
   * @param continues true if the session keeps its client, who may tell that it was used
   * @param end closes the session and its connection, now or before `unpark`
   */
  park(replica: Replica, pooled: PooledConnection, continues: boolean, end: () => void): void {
    if (isCurrent(replica, pooled) && (continues || pooled.connection.isReusable()))
      this.#keep(pooled, end);
    else end();
  }

  unpark(pooled: PooledConnection): void {
    this.#byAge.delete(pooled);
  }

  #keep(pooled: PooledConnection, holder: Holder): boolean {
    const size = pooled.connection.memoryBytes();
    const fits = size <= this.#deps.maxBytes;
    if (fits && !pooled.wasKept) this.#makeRoom(pooled, size);
    if (fits) this.#byAge.set(pooled, holder, { size });
    else close(pooled, holder);
    return fits;
  }

  /** Closes the idle connections to one database. */
  closeIdle(replica: Replica): void {
    for (const pooled of [...(this.#idle.get(replica) ?? [])])
      if (this.#byAge.delete(pooled)) pooled.close();
    this.#idle.delete(replica);
  }

  /** Displaces old connections for a new one, unless a larger pool would have saved opening it. */
  #makeRoom(pooled: PooledConnection, sizeBytes: number): void {
    pooled.wasKept = true;
    const { baseBytes, maxBytes } = this.#deps;
    const byAge = this.#byAge;
    const sinceBytes = this.#displacedBytes - (this.#displacedAt.get(pooled.lifetime) ?? -maxBytes);
    if (sinceBytes < maxBytes) return;
    const keptBytes = Math.max(baseBytes, byAge.calculatedSize) - sizeBytes;
    while (byAge.size > 0 && byAge.calculatedSize > keptBytes) {
      const { lifetime } = byAge.rkeys().next().value as PooledConnection;
      const bytes = byAge.calculatedSize;
      byAge.pop();
      this.#displacedBytes += bytes - byAge.calculatedSize;
      this.#displacedAt.set(lifetime, this.#displacedBytes);
    }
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

function isCurrent(replica: Replica, { lifetime }: PooledConnection): boolean {
  return replica.replicated && lifetime === replica.lifetime && !(replica instanceof Fork);
}

function close(pooled: PooledConnection, holder: Holder): void {
  if (Array.isArray(holder)) pooled.close();
  else holder();
}
