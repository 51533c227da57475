import { errorTable } from '../base/error-table.ts';
import { textCache } from '../base/text-cache.ts';
import type { DatabaseUsage, UsageQuery, UsageTotals } from '../protocol/database-usage.ts';
import { ClientError } from '../wire/client-error.ts';
import { Deadline } from '../wire/deadline.ts';
import { clusterOptionsOf } from './connection-url.ts';
import { Database } from './database.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { Links } from './links.ts';
import { fetchFinalTotals, fetchSettings, fetchUsage, manage, revokeTokens } from './management.ts';
import type { CallOptions, ClusterOptions } from './options.ts';
import { noDatabase, PoolShare, PoolShares } from './pool-share.ts';
import { isLeaderGone, notExecuted, pauseAfter, shouldRetry } from './retry.ts';

const defaultConnections = 32;
/** The memory for the `Database` objects that are kept for reuse. An evicted one keeps working. */
const keptDatabases = { totalBytes: 16 * 1024 ** 2, bytesEach: 1500 } as const;
const databasesPerPage = 1000;

/**
 * Connects to the leader of a cluster, for an application that uses many databases.
 * @param where a URL such as `dqlite://10.0.0.1:9001,10.0.0.2:9001`, or an options object
 * @param options additional options, if `where` is a URL
 */
export async function connectCluster(
  where: string | ClusterOptions,
  options: Partial<ClusterOptions> = {},
): Promise<Cluster> {
  const cluster = new Cluster(typeof where === 'string' ? clusterOptionsOf(where, options) : where);
  try {
    await cluster.check();
    return cluster;
  } catch (error) {
    cluster.close();
    throw error;
  }
}

/** A client for any number of a cluster's databases, which share one pool of connections. */
export class Cluster {
  readonly #options: ClusterOptions;
  readonly #links: Links;
  readonly #shares: PoolShares;
  readonly #databases = textCache<Database>(
    keptDatabases.totalBytes,
    () => keptDatabases.bytesEach,
  );

  constructor(options: ClusterOptions) {
    const { connections = defaultConnections } = options;
    this.#options = options;
    this.#links = new Links(options, connections);
    // Otherwise the pool's idle connections could use up a database's `max-connections`.
    this.#links.pool.parksIdle = true;
    this.#shares = new PoolShares(this.#links.pool, connections);
  }

  /**
   * Returns a database, without any request. It holds no connection of its own, so closing it does
   * nothing.
   */
  database(name: string): Database {
    let database = this.#databases.get(name);
    if (database === undefined) {
      const pool = new PoolShare(this.#shares, name);
      database = new Database({ ...this.#options, database: name }, { links: this.#links, pool });
      this.#databases.set(name, database);
    }
    return database;
  }

  /** Creates an empty database, and fails if it exists. */
  create(name: string, options: CallOptions = {}): Promise<void> {
    return this.#onLeader(options, 'once', (leader, deadline) =>
      manage(leader, { action: 'create', name }, deadline),
    );
  }

  /** Copies a database with its settings, except `access`, and fails if `name` exists. */
  copy(source: string, name: string, options: CallOptions = {}): Promise<void> {
    return this.#onLeader(options, 'once', (leader, deadline) =>
      manage(leader, { action: 'copy', name, source }, deadline),
    );
  }

  /** Deletes a database, revokes its tokens, and returns its final usage totals if it has any. */
  drop(name: string, options: CallOptions = {}): Promise<UsageTotals | null> {
    return this.#onLeader(options, 'once', async (leader, deadline) => {
      await manage(leader, { action: 'drop', name }, deadline);
      return fetchFinalTotals(leader, deadline);
    });
  }

  /** Revokes all tokens that have been issued so far for a database, or to a holder. */
  revoke(what: string | { readonly holder: string }, options: CallOptions = {}): Promise<void> {
    return this.#onLeader(options, 'repeatable', (leader, deadline) =>
      typeof what === 'string'
        ? revokeTokens(leader, 'database', what, deadline)
        : revokeTokens(leader, 'holder', what.holder, deadline),
    );
  }

  /**
   * Changes a database's settings one after the other, and returns all of its settings. The value
   * `default` removes the database's own value.
   */
  configure(
    name: string,
    settings: Readonly<Record<string, string | number>> = {},
    options: CallOptions = {},
  ): Promise<Record<string, string>> {
    return this.#onLeader(options, 'repeatable', async (leader, deadline) => {
      for (const [setting, value] of Object.entries(settings))
        await fetchSettings(leader, name, deadline, { name: setting, value: String(value) });
      const all = await fetchSettings(leader, name, deadline);
      if (all !== undefined) return all;
      throw noSuchDatabase(name);
    });
  }

  /** Yields the databases that this client may see, with their size and usage. */
  async *list(
    filter: Omit<UsageQuery, 'cursor' | 'limit' | 'skipsTotal'> = {},
    options: CallOptions = {},
  ): AsyncGenerator<DatabaseUsage, void> {
    let cursor: string | undefined;
    do {
      const query = { ...filter, cursor, limit: databasesPerPage, skipsTotal: true };
      const page = await this.#onLeader(options, 'repeatable', (leader, deadline) =>
        fetchUsage(leader, query, deadline),
      );
      yield* page.databases;
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);
  }

  /** Returns what a database has used since its creation, up to about a minute ago. */
  async usage(name: string, options: CallOptions = {}): Promise<UsageTotals> {
    const { databases } = await this.#onLeader(options, 'repeatable', (leader, deadline) =>
      fetchUsage(leader, { name }, deadline),
    );
    const [found] = databases;
    if (found === undefined) throw noSuchDatabase(name);
    if (found.totals) return found.totals;
    throw ClientError.ofFailure(errorTable.noUsageMeter.wire, errorTable.noUsageMeter.message);
  }

  /** Resolves once the leader has accepted a connection. */
  check(options: CallOptions = {}): Promise<void> {
    return this.#onLeader(options, 'repeatable', async () => {});
  }

  /** Closes all connections. Calls in flight fail, and loops over `live` and `changes` end. */
  close(): void {
    this.#links.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** Calls `send` on the leader, and again on the next one if that is safe. */
  async #onLeader<T>(
    { signal, timeoutMs = this.#links.timeoutMs }: CallOptions,
    safety: 'repeatable' | 'once',
    send: (connection: DatabaseConnection, deadline: Deadline | undefined) => Promise<T>,
  ): Promise<T> {
    const deadline = Deadline.of({ signal, timeoutMs });
    const pool = new PoolShare(this.#shares, noDatabase);
    for (let attempt = 1; ; attempt++) {
      const connection = await pool.acquire(deadline, undefined);
      let failure: unknown;
      try {
        return await send(connection, deadline);
      } catch (error) {
        failure = safety === 'repeatable' ? notExecuted(error) : error;
      } finally {
        pool.release(connection, isLeaderGone(failure));
      }
      if (!shouldRetry(failure)) throw failure;
      await pauseAfter(attempt, failure, deadline);
    }
  }
}

function noSuchDatabase(name: string): ClientError {
  return ClientError.ofFailure(errorTable.databaseNotFound.wire, `there is no database "${name}"`);
}
