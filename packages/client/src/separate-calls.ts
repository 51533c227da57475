import type { ResponseOf } from '../../../src/protocol/responses.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Deadline } from './deadline.ts';
import type { Counter, Effects } from './effects.ts';
import { ClientError } from './errors.ts';
import { refuseLastingEffects } from './lasting-effects.ts';
import { partlyExecuted } from './repeating.ts';
import type { Loan, Sharing } from './sharing.ts';

/** The calls of a pool with several connections. No call finds a setting, a temporary table or a transaction of another one. */
export class SeparateCalls implements Sharing {
  readonly areAllAlike = true;
  readonly inTransaction = false;
  readonly isAborted = false;
  readonly #lastWrite = new LastWrite();

  accept(statements: readonly Effects[]): void {
    refuseLastingEffects(statements);
  }

  borrow(connection: DatabaseConnection): Loan {
    return new SeparateLoan(connection, this.#lastWrite);
  }
}

/**
 * Knows the connection of the last write. A program that waits for each call gets this connection again, and may ask it for
 * `last_insert_rowid()`. Any other connection would answer with the row of an older call.
 */
class LastWrite {
  /** Undefined: nothing was written. `unknown`: several calls have written at the same time. */
  #connection: DatabaseConnection | 'unknown' | undefined;
  #underWay = 0;

  wasOn(connection: DatabaseConnection): boolean {
    return this.#connection === undefined || this.#connection === connection;
  }

  begin(connection: DatabaseConnection): void {
    this.#connection = this.#underWay++ === 0 ? connection : 'unknown';
  }

  end(): void {
    this.#underWay--;
  }
}

class SeparateLoan implements Loan {
  readonly connection: DatabaseConnection;
  readonly #lastWrite: LastWrite;
  readonly #followsLastWrite: boolean;
  #inTransaction = false;
  #changes = 0;
  #hasInserted = false;
  #leavesState = false;

  constructor(connection: DatabaseConnection, lastWrite: LastWrite) {
    this.connection = connection;
    this.#lastWrite = lastWrite;
    this.#followsLastWrite = lastWrite.wasOn(connection);
  }

  async run<T>(
    statements: readonly Effects[],
    _deadline: Deadline | undefined,
    send: () => Promise<T>,
  ): Promise<T> {
    for (const statement of statements) this.#note(statement);
    try {
      return await send();
    } catch (error) {
      if (statements.length <= 1 || this.#inTransaction) throw error;
      // If the text has begun a transaction and did not reach its COMMIT, this rolls it back.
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
    // The end of the transaction resets defer_foreign_keys.
    const isSetting = setting !== undefined && setting.name !== 'defer_foreign_keys';
    this.#leavesState ||= isSetting || temporary !== undefined;
  }
}

function ofAnotherCall(counter: Counter): ClientError {
  const message = `${counter.toLowerCase()}() would not tell of your last write, which had another connection: use the result of exec(), or transaction()`;
  return new ClientError('misuse', message);
}
