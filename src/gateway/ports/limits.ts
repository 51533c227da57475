/** What a session allows its client. Times are in milliseconds, sizes in bytes. */
export interface SessionLimits {
  /** The longest message. The server refuses a longer one and closes the connection. */
  readonly maxMessageBytes: number;
  /** The longest message of a client that has no database open yet. Such a client only needs short requests. */
  readonly maxMessageBytesBeforeOpen: number;
  /** Memory for the messages, prepared statements and answers of all clients together. See ClientMemory. */
  readonly maxClientMemoryBytes: number;
  /** Clients that have opened a database. */
  readonly maxSessions: number;
  /** How long a writer waits for the write lock before it gets "database is locked". 0: it does not wait. */
  readonly busyTimeoutMs: number;
  /** An open transaction without requests is rolled back after this time. 0: never. */
  readonly idleTransactionTimeoutMs: number;
  /** How long clients wait for a new leader after the old one was lost. 0: they do not wait. */
  readonly leaderWaitMs: number;
  /** How long a read on a server that follows waits for the newest data. Then the client has to ask the leader. */
  readonly followerWaitMs: number;
  /** A statement that runs longer without a pause is interrupted. 0: never. */
  readonly statementTimeoutMs: number;
  /**
   * A statement that can run on an SQL thread may use the main thread for this time. It must also have made some progress
   * (`minBudgetChecks`), unless it has taken much longer. Time in which the thread waited for a processor hardly counts.
   */
  readonly budgetMs: number;
  /** How often SQLite must have asked whether the statement has to stop. It asks every thousand steps. */
  readonly minBudgetChecks: number;
  /** A longer statement is compiled on an SQL thread: compiling takes about a millisecond for each 10 KiB. */
  readonly maxTextBytesHere: number;
  /** A concurrent transaction that has written more pages takes the write lock: only one transaction of a database may be large. */
  readonly maxConcurrentPages: number;
  /** A statement that takes longer is reported. 0: none is. */
  readonly slowStatementMs: number;
  /** How much of a statement's text is shown in logs and in the trace. */
  readonly maxLoggedSqlBytes: number;
  /** A query ends when the client has not read its rows for this time, because it keeps old pages in memory. 0: never. */
  readonly maxStalledQueryMs: number;
  /** Prepared statements of one session. */
  readonly maxStatementsPerSession: number;
  /** Statements without PREPARE that a session keeps compiled for the next request. 0: none. */
  readonly maxCachedStatementsPerSession: number;
  /** The same for all sessions together. */
  readonly maxCachedStatements: number;
  /** Read connections of one database. 0: each session reads on its own SQL connection. */
  readonly maxReadConnectionsPerDatabase: number;
  /** Read connections of all databases together. */
  readonly maxReadConnections: number;
  /** Statements that a read connection keeps compiled. */
  readonly maxCachedStatementsPerReadConnection: number;
  /** A longer text is not kept compiled, and runs on the session's own connection. */
  readonly maxCachedTextBytes: number;
  /** A compiled statement that takes more memory is not kept. A short text can need much, because of views. */
  readonly maxCachedStatementBytes: number;
  /** Rows of a writing statement (RETURNING) wait in memory until the write is committed: at most this much. */
  readonly maxReturningBytes: number;
  /** The server reads no more from a client while this much of its requests waits. */
  readonly maxQueuedRequestBytes: number;
  /** The server produces no more answers for a client while this much waits to be read. */
  readonly outputHighWaterBytes: number;
}

/** Good values for most uses. The server replaces those that an operator can set. */
export const defaultSessionLimits: SessionLimits = {
  maxMessageBytes: 64 * 1024 * 1024,
  maxMessageBytesBeforeOpen: 4096,
  maxClientMemoryBytes: 512 * 1024 * 1024,
  maxSessions: 20_000,
  busyTimeoutMs: 5000,
  idleTransactionTimeoutMs: 30_000,
  leaderWaitMs: 5000,
  followerWaitMs: 1000,
  statementTimeoutMs: 60_000,
  budgetMs: 3,
  minBudgetChecks: 3,
  maxTextBytesHere: 32 * 1024,
  maxConcurrentPages: 1024,
  slowStatementMs: 0,
  maxLoggedSqlBytes: 1000,
  maxStalledQueryMs: 60_000,
  maxStatementsPerSession: 10_000,
  maxCachedStatementsPerSession: 16,
  maxCachedStatements: 4096,
  maxReadConnectionsPerDatabase: 4,
  maxReadConnections: 64,
  maxCachedStatementsPerReadConnection: 256,
  maxCachedTextBytes: 1000,
  maxCachedStatementBytes: 128 * 1024,
  maxReturningBytes: 16 * 1024 * 1024,
  maxQueuedRequestBytes: 64 * 1024,
  outputHighWaterBytes: 256 * 1024,
};
