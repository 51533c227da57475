import type { ResponseOf } from '../../../src/protocol/responses.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Deadline } from './deadline.ts';
import type { Effects } from './effects.ts';
import type { CallOptions } from './options.ts';

/** How the calls of a `Database` share its connections: `SeparateCalls` or `OneSession`. */
export interface Sharing {
  /** Call this before a call waits for its connection. @throws ClientError `misuse` for statements that it cannot have */
  accept(statements: readonly Effects[], options: CallOptions): void;
  /** No connection has a setting, a table or a transaction of its own, so a query may run on any. */
  readonly areAllAlike: boolean;
  /** A call has begun a transaction for the calls behind it. */
  readonly inTransaction: boolean;
  /** That transaction is gone. Calls fail until one ends it or begins another. */
  readonly isAborted: boolean;
  /** A call has got a connection. */
  borrow(connection: DatabaseConnection, deadline: Deadline | undefined): Loan | Promise<Loan>;
}

/** A connection while one call or one transaction has it. */
export interface Loan {
  readonly connection: DatabaseConnection;
  /** Calls `send`, which sends the statements. @throws ClientError also when they would not mean what their caller expects */
  run<T>(
    statements: readonly Effects[],
    deadline: Deadline | undefined,
    send: () => Promise<T>,
  ): Promise<T>;
  /** Tells of a transaction that the client itself begins and ends. */
  setInTransaction(isOpen: boolean): void;
  /** The counts of the last statement, without what other calls have left in them. */
  own(counts: ResponseOf<'result'>): ResponseOf<'result'>;
  /** Call this before the connection goes back to the pool. */
  end(): void;
}
