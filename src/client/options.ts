import type { Socket } from 'node:net';
import type { Endpoint } from '../base/address.ts';
import type { TlsOptions } from '../wire/tls-options.ts';
import type { Integers } from './values.ts';

/** Options for `connect`. */
export interface ConnectOptions {
  /**
   * The addresses of one or more servers in the cluster: `host:port`, or `@name` for an abstract
   * Unix socket.
   */
  readonly servers: readonly string[];
  /** The name of the database, which is created by the first write. */
  readonly database: string;
  /** How queries return integers. Default: `mixed`. */
  readonly integers?: Integers;
  /**
   * If true, queries return a `Date` for columns declared as DATE, DATETIME or TIMESTAMP, and a
   * boolean for BOOLEAN. Default: false, which returns values as SQLite stores them.
   */
  readonly declaredTypes?: boolean;
  /**
   * The timeout for calls that do not set their own `timeoutMs`, or `Infinity` for none. Default:
   * 30,000.
   */
  readonly timeoutMs?: number;
  /** Enables TLS. Without this option, connections are unencrypted. */
  readonly tls?: TlsOptions;
  /**
   * A user name from the servers' access file, for clients that have no certificate. Use it
   * together with `tls`.
   */
  readonly user?: string;
  readonly password?: string;
  /** A signed token to use instead of `user` and `password`. Calls fail once it expires. */
  readonly authToken?: string;
  /**
   * Which servers handle read-only queries: `leader` (the default) or `all`. With `all`, read
   * capacity scales with the cluster. A query still sees every write that completed before it
   * started, because a follower first checks with the leader.
   */
  readonly readFrom?: 'leader' | 'all';
  /**
   * With `readFrom: 'all'`, allows query results to be stale by up to this many milliseconds, so
   * that followers rarely need to check with the leader. Default: 0.
   */
  readonly maxStalenessMs?: number;
  /**
   * If true and the response to a write is lost, the client determines whether the write was
   * executed, and retries it if not. Each write then takes three round trips instead of one.
   * Default: false.
   */
  readonly exactlyOnce?: boolean;
  /**
   * The size of the connection pool, and thus the number of concurrent calls. Further calls wait.
   * Default: 4. With 1, all calls form one session, so a PRAGMA, a temporary table or a BEGIN
   * carries over to subsequent calls.
   */
  readonly connections?: number;
  /**
   * Connects to an in-process server. Returns undefined if there is none at this endpoint.
   * @internal
   */
  readonly inProcess?: ((endpoint: Endpoint) => Socket | undefined) | undefined;
}

/** Options for `connectCluster`. */
export interface ClusterOptions
  extends Omit<ConnectOptions, 'database' | 'readFrom' | 'maxStalenessMs'> {
  /**
   * The size of the connection pool that all databases share. Each may use a quarter of it, or 4
   * connections if that is more. Default: 32.
   */
  readonly connections?: number;
}

/** The events that a `Database` emits. */
export interface DatabaseEvents {
  /** Emitted when the client connects to a new leader, including the first. */
  leader: [address: string];
  /** Emitted when the client retries a request that was definitely not executed. */
  repeat: [error: Error];
}

/** Options for `Database.transaction`. */
export interface TransactionOptions extends CallOptions {
  /**
   * How the transaction acquires the database's write lock:
   * - `immediate` (the default): takes the lock before reading anything, unless the database has
   *   the setting `transactions concurrent`.
   * - `exclusive`: takes the lock regardless of that setting.
   * - `concurrent`: takes no lock, and is retried if it conflicts with another transaction.
   * - `deferred`: takes the lock at the first write, which conflicts if an earlier read is outdated.
   */
  readonly mode?: 'immediate' | 'deferred' | 'concurrent' | 'exclusive';
  /**
   * If false, the callback is called only once, and the transaction fails on a conflict or when the
   * leader is lost. Default: true.
   */
  readonly repeat?: boolean;
  /** If true, the transaction takes no lock and any write fails. Default: false. */
  readonly readOnly?: boolean;
}

/** Options for `Database.live`. */
export interface SubscriptionOptions {
  /**
   * The loop throws if no server has been available for this long. `Infinity` retries forever.
   * Default: the `timeoutMs` of `connect`.
   */
  readonly timeoutMs?: number | undefined;
  /** Aborting this signal makes the loop throw. */
  readonly signal?: AbortSignal | undefined;
}

/** Options for `Database.changes`. */
export interface ChangesOptions extends SubscriptionOptions {
  /**
   * The cursor of the last commit that you have processed. If omitted, the feed starts at the time
   * the server receives the request.
   */
  readonly after?: string | undefined;
  /**
   * If `after` is omitted, starts the feed with a commit that inserts all rows of a consistent
   * snapshot. With `all`, that commit also creates the schema.
   */
  readonly initial?: 'rows' | 'all' | undefined;
  /** Restricts the feed to these tables. */
  readonly tables?: readonly string[] | undefined;
  /**
   * With `typed`, a blob is a `Uint8Array` instead of a Base64 string, and text that is not valid
   * UTF-8 is a `RawText`.
   */
  readonly format?: 'json' | 'typed' | undefined;
  /**
   * Called once for each distinct server warning, such as a name in `tables` that matches nothing.
   * Default: `process.emitWarning`.
   */
  readonly onWarning?: ((message: string) => void) | undefined;
  /**
   * If true, also yields empty commits: one immediately, and then one every few seconds. Store
   * their cursors to keep your position from expiring.
   */
  readonly heartbeats?: boolean | undefined;
}

/** Options for a single call. */
export interface CallOptions {
  /**
   * The timeout for the whole call, including leader discovery and retries, or `Infinity` for none.
   */
  readonly timeoutMs?: number | undefined;
  /** Aborting this signal cancels the call. */
  readonly signal?: AbortSignal | undefined;
  /**
   * If true, the call rejects statements that would leave session state behind for other calls,
   * such as an open transaction or a temporary table. This applies even with `connections: 1`,
   * which otherwise allows them.
   */
  readonly isolated?: boolean;
}
