import type { Socket } from 'node:net';
import type { Endpoint } from '../../../src/base/address.ts';
import type { Integers } from './values.ts';

/** The options of `connect`. */
export interface ConnectOptions {
  /** The addresses of some servers of the cluster: `host:port`, or `@name` for an abstract unix socket. */
  readonly servers: readonly string[];
  /** The name of the database. The first write creates it. */
  readonly database: string;
  /** How queries return integers. Default: `mixed`. */
  readonly integers?: Integers;
  /**
   * Queries return a `Date` for columns that are declared DATE, DATETIME or TIMESTAMP, and a boolean for BOOLEAN. Default: false,
   * values are returned as SQLite has stored them.
   */
  readonly declaredTypes?: boolean;
  /** The deadline of every call that has no `timeoutMs` of its own. Default: 30 000. `Infinity`: no deadline. */
  readonly timeoutMs?: number;
  /** Connect with TLS. Without this option connections are in plain text. */
  readonly tls?: TlsOptions;
  /** The name of a user in the access file of the servers, for clients without a certificate. Use it together with `tls`. */
  readonly user?: string;
  readonly password?: string;
  /** A signed token, in place of `user` and `password`. Calls fail when it has expired. */
  readonly authToken?: string;
  /**
   * Which servers answer queries that only read: `leader`, the default, or `all`. With `all` the reads grow with the cluster. A query
   * still sees everything that was written before it began, because a server asks the leader what the newest data is.
   */
  readonly readFrom?: 'leader' | 'all';
  /** With `readFrom: 'all'`: queries may miss what was written in this time before them. Then servers seldom ask. Default: 0. */
  readonly maxStalenessMs?: number;
  /**
   * The client finds out by itself whether a write was executed whose answer was lost, and repeats it if not. Each write then takes
   * three round trips instead of one. Default: false.
   */
  readonly exactlyOnce?: boolean;
  /**
   * How many calls can run at the same time, each on its own connection. More calls wait. Default: 4. With 1 all calls are one
   * session: a PRAGMA, a temporary table or a BEGIN holds for the calls behind it.
   */
  readonly connections?: number;
  /**
   * Connects to a server that runs in this process. Undefined: there is none at this endpoint.
   * @internal
   */
  readonly inProcess?: ((endpoint: Endpoint) => Socket | undefined) | undefined;
}

/** The certificates for TLS, as texts in PEM form. */
export interface TlsOptions {
  /** The certificates of the CAs that sign the certificates of the servers. */
  readonly ca: string | readonly string[];
  /** The certificate of this client, and its key. `dqlited` needs them, unless its users have passwords. */
  readonly cert?: string;
  readonly key?: string;
  /**
   * The files from which the texts were read. Each new connection reads them again.
   * @internal
   */
  readonly files?: TlsPaths;
}

/** The paths of the files with the texts of `TlsOptions`. */
export interface TlsPaths {
  readonly ca: readonly string[];
  readonly cert?: string;
  readonly key?: string;
}

/** The events of a `Database`. */
export interface DatabaseEvents {
  /** The client has connected to another leader, or to the first. */
  leader: [address: string];
  /** A request was certainly not executed, and the client sends it again. */
  repeat: [error: Error];
}

/** The options of `Database.transaction`. */
export interface TransactionOptions extends CallOptions {
  /**
   * `immediate`, the default: the transaction gets the write lock of the database before it reads anything, unless the
   * database has the setting `transactions concurrent`. `exclusive`: even then. `concurrent`: the transaction takes no lock, and runs
   * again if it loses against another one. `deferred`: for transactions that only read.
   */
  readonly mode?: 'immediate' | 'deferred' | 'concurrent' | 'exclusive';
  /** `false`: the function of the transaction is called only once. When the leader is lost, or after a conflict, the transaction fails. Default: true. */
  readonly repeat?: boolean;
  /** The transaction takes no lock, and a statement that writes fails. Default: false. */
  readonly readOnly?: boolean;
}

/** The options of `Database.live`. */
export interface SubscriptionOptions {
  /** The loop fails when no server has served it for this time. Default: the `timeoutMs` of `connect`. `Infinity`: it never gives up. */
  readonly timeoutMs?: number | undefined;
  /** The loop fails when it is aborted. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of `Database.changes`. */
export interface ChangesOptions extends SubscriptionOptions {
  /** The cursor of the last commit that you have. Without it the feed begins when a server has got the request. */
  readonly after?: string | undefined;
  /** Without `after`: the first commit inserts all rows of one version. With `all` it also creates the schema. */
  readonly initial?: 'rows' | 'all' | undefined;
  /** Only the changes of these tables. */
  readonly tables?: readonly string[] | undefined;
  /** With `typed`, a blob is a `Uint8Array` instead of a text in Base64, and a text that is not UTF-8 is a `RawText`. Needs servers of 0.3.0. */
  readonly format?: 'json' | 'typed' | undefined;
  /** Called once for each warning of the servers, such as a name in `tables` that matches nothing. The default is `process.emitWarning`. */
  readonly onWarning?: ((message: string) => void) | undefined;
  /** Also commits without changes: one at once, and then one every few seconds. Their cursors keep a stored one from growing too old. */
  readonly heartbeats?: boolean | undefined;
}

/** Limits of one call. */
export interface CallOptions {
  /** The longest time for the whole call, with the search for the leader and repeated attempts. `Infinity`: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Ends the call when it is aborted. */
  readonly signal?: AbortSignal | undefined;
  /** Also with `connections: 1`, refuses a statement that would change the session for other calls. */
  readonly isolated?: boolean;
}
