/**
 * The limits that a session enforces on its client. Times are in milliseconds and sizes in bytes.
 */
export interface SessionLimits {
  /** The maximum message size. The server rejects a larger message and closes the connection. */
  readonly maxMessageBytes: number;
  /**
   * The maximum message size for a client that has not opened a database yet, and therefore only
   * needs to send short requests.
   */
  readonly maxMessageBytesBeforeOpen: number;
  /**
   * The limit on the total memory used by the messages, prepared statements and responses of all
   * clients. See `ClientMemory`.
   */
  readonly maxClientMemoryBytes: number;
  /** The maximum number of clients with an open database. */
  readonly maxSessions: number;
  /**
   * How long a writer waits for the write lock before failing with "database is locked". With 0, it
   * fails immediately.
   */
  readonly busyTimeoutMs: number;
  /** An open transaction is rolled back after being idle for this long. 0 disables the timeout. */
  readonly idleTransactionTimeoutMs: number;
  /** Whether an operator chose that timeout. If not, HTTP uses a shorter one. */
  readonly isIdleTimeoutExplicit: boolean;
  /** How long clients wait for a new leader after the old one is lost. With 0, they do not wait. */
  readonly leaderWaitMs: number;
  /**
   * How long a read on a follower waits for that server's data to be fresh enough. After that, the
   * client has to retry on the leader.
   */
  readonly followerWaitMs: number;
  /**
   * A statement that runs longer than this without pausing is interrupted. 0 disables the timeout.
   */
  readonly statementTimeoutMs: number;
  /**
   * How long a statement may run on the main thread before it moves to an SQL thread. Two rules
   * keep CPU contention from making a short statement look long. First, most of the time spent
   * waiting for a CPU is not counted. Second, a statement moves only after it has done a minimum
   * amount of work (`minBudgetChecks`), unless it is far over budget.
   */
  readonly budgetMs: number;
  /**
   * The minimum number of progress handler calls before a statement is moved to an SQL thread.
   * The handler runs at least every thousand virtual machine steps.
   */
  readonly minBudgetChecks: number;
  /**
   * A statement whose SQL text has more bytes than this is compiled on an SQL thread rather than on
   * the main thread, because compiling takes about a millisecond per 10 KiB.
   */
  readonly maxTextBytesHere: number;
  /**
   * A concurrent transaction, which normally runs without the write lock, takes the lock once it
   * has written more pages than this. The reason is that a database allows only one large
   * transaction at a time.
   */
  readonly maxConcurrentPages: number;
  /**
   * A long read takes a copy of its transaction's changed pages to an SQL thread. With more than this
   * many, copying would stall the main thread, so the whole transaction moves instead.
   */
  readonly maxCopiedPages: number;
  /** Statements that take longer than this are reported as slow. 0 disables the reports. */
  readonly slowStatementMs: number;
  /** SQL is truncated to this length in logs and in the trace. */
  readonly maxLoggedSqlBytes: number;
  /**
   * A query is aborted if the client reads no rows for this long, because a stalled query keeps old
   * page versions in memory. 0 disables the timeout.
   */
  readonly maxStalledQueryMs: number;
  /** The maximum number of prepared statements per session. */
  readonly maxStatementsPerSession: number;
  /**
   * The memory for caching ad hoc statements (sent without PREPARE), across all sessions and read
   * connections. 0 disables the caches.
   */
  readonly statementCacheBytes: number;
  /** The memory for SQL connections that no session is using. 0 disables their reuse. */
  readonly connectionCacheBytes: number;
  /** The part of it that databases may fill before they have shown that they are used repeatedly. */
  readonly baseConnectionCacheBytes: number;
  /** The memory in which all open transactions record their statements for a replay. */
  readonly maxReplayBytes: number;
  /**
   * The maximum number of shared read connections per database. With 0, each session reads on its
   * own SQL connection.
   */
  readonly maxReadConnectionsPerDatabase: number;
  /** The maximum number of shared connections across all databases, including those for writes. */
  readonly maxReadConnections: number;
  /**
   * A read connection needs a second copy of the schema, so a database gets one only once it has had
   * more than this many of the server's last thousand or so reads.
   */
  readonly readsBeforeReadConnection: number;
  /**
   * Likewise, a database gets a shared connection for writes once this many more of its writes have
   * overlapped with an earlier one than have not. It loses the connection when that lead is gone.
   */
  readonly writesBeforeSharedConnection: number;
  /**
   * The maximum size of the RETURNING rows of a write, which are buffered in memory until it
   * commits.
   */
  readonly maxReturningBytes: number;
  /** The server stops reading from a client while this many bytes of its requests are queued. */
  readonly maxQueuedRequestBytes: number;
  /**
   * The server stops producing responses for a client while this many bytes of earlier responses
   * are waiting for the client to read them.
   */
  readonly outputHighWaterBytes: number;
}

/**
 * Defaults that suit most workloads. The server overrides the ones that an operator can configure.
 */
export const defaultSessionLimits: SessionLimits = {
  maxMessageBytes: 64 * 1024 * 1024,
  maxMessageBytesBeforeOpen: 4096,
  maxClientMemoryBytes: 512 * 1024 * 1024,
  maxSessions: 20_000,
  busyTimeoutMs: 5000,
  idleTransactionTimeoutMs: 30_000,
  isIdleTimeoutExplicit: false,
  leaderWaitMs: 5000,
  followerWaitMs: 1000,
  statementTimeoutMs: 60_000,
  budgetMs: 3,
  minBudgetChecks: 3,
  maxTextBytesHere: 32 * 1024,
  maxConcurrentPages: 1024,
  maxCopiedPages: 512,
  slowStatementMs: 0,
  maxLoggedSqlBytes: 1000,
  maxStalledQueryMs: 60_000,
  maxStatementsPerSession: 10_000,
  statementCacheBytes: 32 * 1024 * 1024,
  connectionCacheBytes: 256 * 1024 * 1024,
  baseConnectionCacheBytes: 256 * 1024 * 1024,
  maxReplayBytes: 1024 ** 3,
  maxReadConnectionsPerDatabase: 4,
  maxReadConnections: 64,
  readsBeforeReadConnection: 16,
  writesBeforeSharedConnection: 256,
  maxReturningBytes: 16 * 1024 * 1024,
  maxQueuedRequestBytes: 64 * 1024,
  outputHighWaterBytes: 256 * 1024,
};
