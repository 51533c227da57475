/** Information about the database of some name. */
export type Dated = {
  /** Set if it may concern an earlier database of that name. Only administrators see it then. */
  readonly isOutdated?: boolean;
};

/** An SQL request that is still in flight. */
export type RunningStatement = Dated & {
  /** The connection id, as accepted by `dqlited kill`. */
  readonly id: number;
  /** The client's address. */
  readonly client: string;
  readonly database: string;
  /** The request type. */
  readonly request: string;
  /** The time since the request arrived, in whole milliseconds. */
  readonly forMs: number;
  /**
   * What the request is waiting for, such as "the write lock". A request that is running on an SQL
   * thread reports "an SQL thread". Undefined if the request has merely yielded to other sessions.
   */
  readonly waitsFor: string | undefined;
  /**
   * The beginning of the SQL text, without parameter values. Undefined if the request refers to a
   * prepared statement that no longer exists.
   */
  readonly sql: string | undefined;
};

/** The status of a connected client. */
export type SessionStatus = Dated & {
  /** The connection id. */
  readonly id: number;
  /** The client's address. */
  readonly client: string;
  /** The client's name, or `nobody` if it has not authenticated. */
  readonly user: string;
  /** Undefined if the client has not opened a database. */
  readonly database: string | undefined;
  /**
   * `statement` means that an SQL request is in flight, and `transaction` that the client is idle
   * in a transaction or with the write lock. `import` means that it is replacing the database with
   * a file, and `relay` that this server relays the session to the leader.
   */
  readonly doing: 'statement' | 'transaction' | 'import' | 'relay' | 'nothing';
  /** Identifies that statement or transaction among all that the connection ever has. */
  readonly work?: string;
  /**
   * How long the statement or import has been running, or how long the client has been idle in its
   * transaction, in whole milliseconds.
   */
  readonly forMs: number | undefined;
  /** What the request in flight is waiting for. See `RunningStatement`. */
  readonly waitsFor: string | undefined;
  /** The id of the connection whose write lock or earlier commit this one is waiting for. */
  readonly blockedBy?: number | undefined;
  /** True if a statement is executing, on any thread, as opposed to waiting. */
  readonly isRunning: boolean;
  /** True if this client is blocking other writers to the database. */
  readonly holdsWriteLock: boolean;
  /** The beginning of the SQL text of the request in flight. See `RunningStatement`. */
  readonly sql: string | undefined;
};

/**
 * The effect of an operator's request to interrupt a client.
 * - `statement`: the running statement fails with "interrupted".
 * - `transaction`: the transaction is rolled back, and the client finds out on its next request.
 * - `relay`: the relayed connection is closed, which ends its session on the leader.
 * - `commit`: no effect, because the statement has finished and is being replicated.
 * - `nothing`: there was nothing to interrupt.
 * - `gone`: there is no such connection.
 */
export type Interruption = 'statement' | 'transaction' | 'relay' | 'commit' | 'nothing' | 'gone';
