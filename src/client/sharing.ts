import type { ResponseOf } from '../protocol/responses.ts';
import type { Deadline } from '../wire/deadline.ts';
import type { BusyTimeout } from './busy-timeout.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Effects } from './effects.ts';
import type { CallOptions } from './options.ts';

/**
 * The policy by which the calls of a `Database` share its connections: `SeparateCalls` or
 * `OneSession`.
 */
export interface Sharing {
  /**
   * Validates a call before it waits for a connection.
   * @throws ClientError `misuse` if the policy does not allow the statements
   */
  accept(statements: readonly Effects[], options: CallOptions): void;
  /**
   * Whether the connections are interchangeable, because none has its own settings, tables or
   * transaction.
   */
  readonly areInterchangeable: boolean;
  /** Whether an earlier call has left a transaction open. */
  readonly inTransaction: boolean;
  /**
   * Whether the transaction that an earlier call left open has since been aborted. If so, calls
   * fail until one of them ends that transaction or begins another.
   */
  readonly isAborted: boolean;
  /** The lock timeout that calls have set, which reserved sessions inherit. */
  readonly busyTimeout: BusyTimeout;
  /** Lends a newly acquired connection to a call. */
  borrow(connection: DatabaseConnection, deadline: Deadline | undefined): Loan | Promise<Loan>;
}

/** A connection on loan to one call or transaction. */
export interface Loan {
  readonly connection: DatabaseConnection;
  /**
   * Calls `send` to send the statements, and tracks their effects.
   * @throws ClientError if they fail, or would not behave as the caller expects
   */
  run<T>(
    statements: readonly Effects[],
    deadline: Deadline | undefined,
    send: () => Promise<T>,
  ): Promise<T>;
  /** Reports the start or end of a transaction that the client manages. */
  setInTransaction(isOpen: boolean): void;
  /**
   * Returns this call's `rowsAffected` and `lastInsertId`, given those that the server reported.
   * The server reports them per connection, so any value left over from another call is replaced
   * with zero.
   */
  own(counts: ResponseOf<'result'>): ResponseOf<'result'>;
  /** Call this before returning the connection to the pool. */
  end(): void;
}
