import { abortCode, conflictCode, errorTable } from '../../../src/base/error-table.ts';
import {
  commits,
  repeatsFailedCommit,
  type Savepoints,
  savepointsAfter,
} from '../../../src/base/savepoints.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Limit } from './deadline.ts';
import type { Counter, Effects } from './effects.ts';
import { ClientError } from './errors.ts';
import { isLeaderGone, notExecuted, partlyExecuted } from './repeating.ts';
import { fateOf, isAbort, rollBack } from './transaction-probe.ts';

/**
 * Follows a session that outlives its connections: that of `dqlited sql`, or of a client with one connection. A new connection
 * gets the settings of the old one. A statement that would miss anything else fails: the open transaction, temporary tables, or the
 * values of `last_insert_rowid()` and `changes()`.
 */
export class SessionState {
  #connection: DatabaseConnection | undefined;
  #savepoints: Savepoints = [];
  #hasWritten = false;
  /**
   * Why the transaction is gone although the caller has not ended it. Its later statements get this
   * error, so that they are not committed one by one.
   */
  #aborted: unknown;
  /** The error of the last statement, if that was a COMMIT which ended the transaction. A retry gets it again. */
  #failedCommit: unknown;
  /** The statements that set the settings, by name, in the order in which they ran. */
  readonly #settings = new Map<string, string>();
  /** The connection has something that no other can get. */
  #isIrreplaceable = false;
  readonly #setCounters = new Set<Counter>();
  /** Counters that a lost connection had set, and the present one has not. */
  readonly #lostCounters = new Set<Counter>();

  get inTransaction(): boolean {
    return this.#savepoints.length > 0;
  }

  /** The caller has not ended its transaction, but nothing is left of it. */
  get isAborted(): boolean {
    return this.#aborted !== undefined;
  }

  /** A transaction is open, and has a statement that may have written. */
  get hasUncommittedWrites(): boolean {
    return this.inTransaction && this.#hasWritten;
  }

  /** Whether `admit` has to ask the server about this statement when its turn has come. */
  missesCounters({ counters }: Effects): boolean {
    return counters.some((counter) => this.#lostCounters.has(counter));
  }

  /**
   * Call this before the session uses a connection. A new one gets the settings.
   * @throws ClientError once, when the old connection had temporary tables
   */
  async moveTo(connection: DatabaseConnection, limit: Limit): Promise<void> {
    if (connection === this.#connection) return;
    try {
      for (const sql of this.#settings.values()) {
        for await (const _rows of connection.query(sql, [], limit));
      }
    } catch (error) {
      connection.close();
      throw notExecuted(error);
    }
    this.#connection = connection;
    if (this.inTransaction) this.#aborted ??= lostTransaction();
    for (const counter of this.#setCounters) this.#lostCounters.add(counter);
    if (!this.#isIrreplaceable) return;
    this.#isIrreplaceable = false;
    if (!this.inTransaction) throw lost('its temporary tables or attached databases');
  }

  /** Call this before statements are sent. @throws ClientError when they would not do what they would have done on the old connection */
  async admit(statements: readonly Effects[], limit: Limit): Promise<void> {
    if (this.isAborted || this.#failedCommit !== undefined) {
      await this.#admitAfterFailure(statements[0], limit);
    }
    if (this.#lostCounters.size === 0) return;
    let hasChanged = false;
    let hasInserted = false;
    for (const { changesRows, counters, inserts } of statements) {
      for (const counter of counters.filter((one) => this.#lostCounters.has(one))) {
        if (counter === 'CHANGES' && hasChanged) continue;
        if (counter === 'LAST_INSERT_ROWID' && (hasInserted || (await this.#hasRowid(limit))))
          continue;
        throw lost(`its ${counter.toLowerCase()}()`);
      }
      hasChanged ||= changesRows;
      hasInserted ||= inserts;
    }
  }

  /** Call this with the statements that have succeeded. */
  ran(statements: readonly Effects[]): void {
    this.#failedCommit = undefined;
    for (const statement of statements) {
      const { changesRows, control, inserts, setting, temporary } = statement;
      if (this.isAborted && control?.action === 'begin') this.#transactionEnded();
      // SQLite ignores foreign_keys in a transaction.
      if (setting !== undefined && !(this.inTransaction && setting.name === 'foreign_keys')) {
        this.#settings.delete(setting.name);
        this.#settings.set(setting.name, setting.sql);
      }
      if (temporary !== undefined) this.#isIrreplaceable = true;
      if (inserts) this.#setCounters.add('LAST_INSERT_ROWID');
      if (changesRows) {
        this.#setCounters.add('CHANGES').add('TOTAL_CHANGES');
        this.#lostCounters.delete('CHANGES');
      }
      this.#hasWritten ||= !statement.onlyReads && control === undefined && setting === undefined;
      this.#savepoints = savepointsAfter(this.#savepoints, control);
      if (!this.inTransaction && setting === undefined) this.#transactionEnded();
    }
  }

  /** Of a request that has failed, the statements before the last may have run. Nobody knows which. */
  mayHaveRun(statements: readonly Effects[]): void {
    if (statements.length <= 1) return;
    this.#isIrreplaceable ||= statements.some((one) => one.setting ?? one.temporary);
    this.#hasWritten = true;
  }

  /**
   * Call this with the statements of a request that has failed. A transaction that the request has begun is rolled back.
   * @returns the error for the caller. It is `retryable` only if the request may be sent on a new connection
   */
  async failed(statements: readonly Effects[], error: unknown): Promise<unknown> {
    const connection = this.#connection;
    if (connection === undefined) return error;
    this.mayHaveRun(statements);
    const told = statements.length > 1 ? partlyExecuted(error, statements) : error;
    if (isLeaderGone(error) || !connection.usable) {
      connection.close();
      if (this.inTransaction && !this.isAborted) return this.#lostIn(statements, told);
      return statements.every(endsWithConnection) ? notExecuted(told) : told;
    }
    if (this.isAborted || this.#failedCommit !== undefined) {
      // The BEGIN or ROLLBACK may not have run, so the failed transaction has not been replaced.
      await rollBack(connection);
      return told;
    }
    if (!this.inTransaction) {
      if (statements.length > 1 && statements.some((one) => one.control))
        await rollBack(connection);
      return told;
    }
    const fate = await fateOf(connection).catch(() => 'open');
    if (fate === 'open') return told;
    const hasCommit = statements.some(({ control }) => commits(this.#savepoints, control));
    // Servers before 0.3.0 report an abort only once, so their probe finds nothing.
    if (fate === 'aborted' || (isAbort(error) && !hasCommit)) this.#aborted = abortedBy(error);
    else {
      this.#transactionEnded();
      if (hasCommit && (statements.length === 1 || isAbort(error))) this.#failedCommit = told;
    }
    return told;
  }

  /** The error for statements of a transaction that have lost their connection. */
  #lostIn(statements: readonly Effects[], error: unknown): unknown {
    let savepoints = this.#savepoints;
    const ends = statements.some(({ control }) => {
      savepoints = savepointsAfter(savepoints, control);
      return savepoints.length === 0;
    });
    if (ends) this.#transactionEnded();
    const isRollback = statements.length === 1 && statements[0]?.control?.action === 'rollback';
    const mayBeCommitted =
      ends && !isRollback && !(error instanceof ClientError && error.code === 'notLeader');
    const told = mayBeCommitted ? error : lostTransaction(error);
    if (ends && !isRollback) this.#failedCommit = told;
    return told;
  }

  /**
   * Applies the server's rules for an aborted transaction and a failed COMMIT. The server cannot,
   * because the connection may be another one, and the probe has ended the transaction there.
   */
  async #admitAfterFailure(first: Effects | undefined, limit: Limit): Promise<void> {
    const control = first?.control;
    const aborted = this.#aborted;
    if (aborted === undefined) {
      if (repeatsFailedCommit(control)) throw this.#failedCommit;
    } else if (control?.action !== 'begin' && control?.action !== 'rollback') {
      if (commits(this.#savepoints, control)) {
        this.#transactionEnded();
        this.#failedCommit = aborted;
      }
      throw aborted;
    }
    if (control?.action !== 'rollback') {
      this.#failedCommit = undefined;
      return;
    }
    // The ROLLBACK succeeds only if there is a transaction.
    await this.#connection?.exec('BEGIN', [], limit).catch((error: unknown) => {
      this.#connection?.close();
      throw notExecuted(error);
    });
  }

  #transactionEnded(): void {
    this.#savepoints = [];
    this.#hasWritten = false;
    this.#aborted = undefined;
    this.#settings.delete('defer_foreign_keys');
  }

  /** An INSERT may have inserted nothing, so only SQLite knows whether the new connection has a rowid of its own. */
  async #hasRowid(limit: Limit): Promise<boolean> {
    const query = this.#connection?.query('SELECT last_insert_rowid()', [], limit) ?? [];
    for await (const { rows } of query) {
      const value = rows[0]?.[0];
      if (value?.type === 'integer' && value.value !== 0n) {
        this.#lostCounters.delete('LAST_INSERT_ROWID');
      }
    }
    return !this.#lostCounters.has('LAST_INSERT_ROWID');
  }
}

/** Whether the statement, outside of a transaction, leaves nothing behind when its connection is lost. */
function endsWithConnection({ control, setting }: Effects): boolean {
  const action = control?.action;
  return (
    setting !== undefined || action === 'begin' || action === 'savepoint' || action === 'rollback'
  );
}

/** The error for the later statements of a transaction that has failed with `cause`. */
function abortedBy(cause: unknown): unknown {
  const aborted = errorTable.transactionAborted;
  const wire = cause instanceof ClientError ? cause.wire : undefined;
  if (wire === conflictCode || wire === abortCode) return cause;
  const message = `${aborted.message}: ${(cause as Error).message}`;
  return new ClientError('refused', message, { wire: aborted.wire, cause });
}

function lostTransaction(cause?: unknown): ClientError {
  const message = 'the connection was lost, and the open transaction was rolled back: run it again';
  return new ClientError('notLeader', message, { retryable: false, cause });
}

function lost(what: string): ClientError {
  const message = `the connection was lost with ${what}, and the statement was not executed: run it again with the statements that it depends on`;
  return new ClientError('notLeader', message, { retryable: false });
}
