import type { ResponseOf } from '../protocol/responses.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Deadline } from '../wire/deadline.ts';
import { BusyTimeout } from './busy-timeout.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Counter, Effects } from './effects.ts';
import { refuseLastingEffects } from './lasting-effects.ts';
import { partlyExecuted } from './retry.ts';
import type { Loan, Sharing } from './sharing.ts';

/**
 * The sharing policy of a pool with several connections. No call sees another call's settings,
 * temporary tables or transaction.
 */
export class SeparateCalls implements Sharing {
  readonly areInterchangeable = true;
  readonly inTransaction = false;
  readonly isAborted = false;
  readonly busyTimeout = new BusyTimeout();
  readonly #lastWrite = new LastWrite();

  accept(statements: readonly Effects[]): void {
    refuseLastingEffects(statements);
  }

  borrow(connection: DatabaseConnection, deadline: Deadline | undefined): Loan | Promise<Loan> {
    const { busyTimeout } = this;
    const loan = new SeparateLoan(connection, this.#lastWrite, busyTimeout);
    if (!busyTimeout.isMissingOn(connection)) return loan;
    return busyTimeout.applyTo(connection, deadline).then(() => loan);
  }
}

/**
 * Tracks which pooled connection performed the last write, because `last_insert_rowid()` is correct
 * only on that connection. Any other would return a stale rowid. A program that awaits each call
 * before making the next is given the same connection again, so it can use the function.
 */
class LastWrite {
  /**
   * The connection that performed the last write. Undefined if nothing has been written, or
   * `unknown` if several calls wrote concurrently.
   */
  #connection: DatabaseConnection | 'unknown' | undefined;
  #inFlight = 0;

  wasOn(connection: DatabaseConnection): boolean {
    return this.#connection === undefined || this.#connection === connection;
  }

  begin(connection: DatabaseConnection): void {
    this.#connection = this.#inFlight++ === 0 ? connection : 'unknown';
  }

  end(): void {
    this.#inFlight--;
  }
}

class SeparateLoan implements Loan {
  readonly connection: DatabaseConnection;
  readonly #lastWrite: LastWrite;
  readonly #busyTimeout: BusyTimeout;
  readonly #followsLastWrite: boolean;
  #inTransaction = false;
  #changes = 0;
  #hasInserted = false;
  #leavesState = false;

  constructor(connection: DatabaseConnection, lastWrite: LastWrite, busyTimeout: BusyTimeout) {
    this.connection = connection;
    this.#lastWrite = lastWrite;
    this.#busyTimeout = busyTimeout;
    this.#followsLastWrite = lastWrite.wasOn(connection);
  }

  async run<T>(
    statements: readonly Effects[],
    _deadline: Deadline | undefined,
    send: () => Promise<T>,
  ): Promise<T> {
    for (const statement of statements) this.#note(statement);
    try {
      const result = await send();
      if (this.#leavesState && !this.#inTransaction) this.#busyTimeout.ran(statements);
      return result;
    } catch (error) {
      if (statements.length <= 1 || this.#inTransaction) throw error;
      // Closing rolls back any transaction that the statements began but did not commit.
      this.connection.close();
      throw partlyExecuted(error, statements);
    }
  }

  setInTransaction(isOpen: boolean): void {
    this.#inTransaction = isOpen;
  }

  own(counts: ResponseOf<'result'>): ResponseOf<'result'> {
    if (this.#changes === 0) return { ...counts, lastInsertId: 0n, rowsAffected: 0n };
    const hasRow = this.#hasInserted && (this.#changes > 1 || counts.rowsAffected > 0n);
    return hasRow ? counts : { ...counts, lastInsertId: 0n };
  }

  end(): void {
    if (this.#changes > 0) this.#lastWrite.end();
    if (this.#leavesState) this.connection.close();
  }

  #note({ changesRows, counters, inserts, setting, temporary }: Effects): void {
    for (const counter of counters) {
      const isOwn = counter === 'LAST_INSERT_ROWID' ? this.#hasInserted : this.#changes > 0;
      if (!isOwn && !this.#followsLastWrite) throw ofAnotherCall(counter);
    }
    if (changesRows && this.#changes++ === 0) this.#lastWrite.begin(this.connection);
    this.#hasInserted ||= inserts;
    // `defer_foreign_keys` does not count as state left on the connection, because SQLite resets it
    // when the transaction ends.
    const isSetting = setting !== undefined && setting.name !== 'defer_foreign_keys';
    this.#leavesState ||= isSetting || temporary !== undefined;
  }
}

function ofAnotherCall(counter: Counter): ClientError {
  const message = `${counter.toLowerCase()}() would not reflect your last write, which used another connection: use the result of exec(), or transaction()`;
  return new ClientError('misuse', message);
}
