import { abortCode, conflictCode, errorTable } from '../base/error-table.ts';
import { type FailedTransaction, transitionAfterFailure } from '../base/failed-transaction.ts';
import { commits, type Savepoints, savepointsAfter } from '../base/savepoints.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Limit } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Counter, Effects } from './effects.ts';
import { isLeaderGone, notExecuted, partlyExecuted } from './retry.ts';
import { fateOf, isAbort, rollBack } from './transaction-probe.ts';

/**
 * Tracks the state of a session that outlives its connections, as in `dqlited sql` or a client with
 * one connection. Settings are replayed on each new connection. A statement fails if it depends on
 * state that cannot be restored: the open transaction, temporary tables, or the values of
 * `last_insert_rowid()` and `changes()`.
 */
export class SessionState {
  #connection: DatabaseConnection | undefined;
  #savepoints: Savepoints = [];
  #hasWritten = false;
  #failed: FailedTransaction<unknown> | undefined;
  /** The PRAGMA statements to replay, keyed by database and name, in execution order. */
  readonly #settings = new Map<string, string>();
  /** Whether the connection has state that cannot be recreated on another one. */
  #isIrreplaceable = false;
  readonly #setCounters = new Set<Counter>();
  /**
   * The counter functions, such as `changes()`, whose values were lost with an earlier connection.
   * A counter stays in this set until a statement on the current connection sets it again.
   */
  readonly #lostCounters = new Set<Counter>();

  get inTransaction(): boolean {
    return this.#savepoints.length > 0;
  }

  /** Whether the transaction was rolled back although the caller has not ended it. */
  get isAborted(): boolean {
    return this.#failed?.kind === 'aborted';
  }

  /** Whether the open transaction, if any, may have written. */
  get hasUncommittedWrites(): boolean {
    return this.inTransaction && this.#hasWritten;
  }

  /**
   * Returns true if the statement calls a function, such as `last_insert_rowid()`, whose value was
   * lost with the previous connection. In that case, `admit` may have to query the server just
   * before the statement runs.
   */
  missesCounters({ counters }: Effects): boolean {
    return counters.some((counter) => this.#lostCounters.has(counter));
  }

  /**
   * Call this before each use of a connection. If the connection is new, replays the session's
   * PRAGMA settings on it.
   * @throws ClientError if the previous connection had temporary tables, which are now lost. The
   * error is thrown only once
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
    if (this.inTransaction && !this.isAborted) this.#abort(lostTransaction());
    for (const counter of this.#setCounters) this.#lostCounters.add(counter);
    if (!this.#isIrreplaceable) return;
    this.#isIrreplaceable = false;
    if (!this.inTransaction) throw lost('its temporary tables or attached databases');
  }

  /**
   * Checks that statements can run in the session's current state. Call this before sending them.
   * @throws ClientError if they would behave differently than they would have on the session's
   * previous connection, which was lost
   */
  async admit(statements: readonly Effects[], limit: Limit): Promise<void> {
    if (this.#failed !== undefined) {
      await this.#admitAfterFailure(this.#failed, statements[0], limit);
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

  /** Records the effects of statements that succeeded. */
  ran(statements: readonly Effects[]): void {
    if (!this.isAborted) this.#failed = undefined;
    for (const statement of statements) {
      const { changesRows, control, inserts, setting, temporary } = statement;
      if (this.isAborted && control?.action === 'begin') this.#transactionEnded();
      // SQLite ignores `PRAGMA foreign_keys` inside a transaction.
      if (setting !== undefined && !(this.inTransaction && setting.name === 'foreign_keys')) {
        const { name, schema, sql } = setting;
        const key = `${schema}.${name}`;
        this.#settings.delete(key);
        // The settings of an attached database end with it.
        if (schema === 'MAIN' || schema === 'TEMP') this.#settings.set(key, sql);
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

  /**
   * Records the effects of a failed request conservatively, by assuming that every statement before
   * the last may have run.
   */
  mayHaveRun(statements: readonly Effects[]): void {
    if (statements.length <= 1) return;
    this.#isIrreplaceable ||= statements.some((one) => one.setting ?? one.temporary);
    this.#hasWritten = true;
  }

  /**
   * Handles a failed request, and rolls back any transaction that it began.
   * @returns the error to report, which is `retryable` only if the request can safely be resent on
   * a new connection
   */
  async failed(statements: readonly Effects[], error: unknown): Promise<unknown> {
    const connection = this.#connection;
    if (connection === undefined) return error;
    this.mayHaveRun(statements);
    const reported = statements.length > 1 ? partlyExecuted(error, statements) : error;
    if (isLeaderGone(error) || !connection.usable) {
      connection.close();
      if (this.inTransaction && !this.isAborted) return this.#lostIn(statements, reported);
      return statements.every(endsWithConnection) ? notExecuted(reported) : reported;
    }
    if (this.#failed !== undefined) {
      // The request was meant to end the failed transaction or begin a new one, but it failed too.
      // Roll back, so that the session is in the same state however far the request got.
      await rollBack(connection);
      return reported;
    }
    if (!this.inTransaction) {
      if (statements.length > 1 && statements.some((one) => one.control))
        await rollBack(connection);
      return reported;
    }
    const fate = await fateOf(connection).catch(() => 'open');
    if (fate === 'open') return reported;
    const hasCommit = statements.some(({ control }) => commits(this.#savepoints, control));
    // Decide whether the server aborted the transaction from the original error as well as from
    // `fate`, the result of probing the connection. C servers report an aborted
    // transaction only once, in the original error, so the probe alone would miss it.
    if (fate === 'aborted' || (isAbort(error) && !hasCommit)) this.#abort(abortedBy(error));
    else {
      this.#transactionEnded();
      if (hasCommit && (statements.length === 1 || isAbort(error)))
        this.#failed = { kind: 'commitFailed', error: reported };
    }
    return reported;
  }

  /** Returns the error to report when the connection is lost inside a transaction. */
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
    const reported = mayBeCommitted ? error : lostTransaction(error);
    if (ends && !isRollback) this.#failed = { kind: 'commitFailed', error: reported };
    return reported;
  }

  /**
   * Enforces the server's rules for statements that follow an aborted transaction or a failed
   * COMMIT. The server cannot do so itself, because the connection may have been replaced, or
   * `fateOf` may already have ended the transaction while probing its state.
   */
  async #admitAfterFailure(
    failed: FailedTransaction<unknown>,
    first: Effects | undefined,
    limit: Limit,
  ): Promise<void> {
    const { next, verdict } = transitionAfterFailure(failed, first?.control);
    if (verdict === 'run') {
      this.#failed = next;
      return;
    }
    // Nothing is sent while the failure lasts, because the rest of the SQL string would run too.
    if (next !== undefined) {
      if (next.kind === 'commitFailed') this.#transactionEnded();
      this.#failed = next;
      throw failed.error;
    }
    // The caller is about to roll back a transaction that no longer exists on the server. Open an
    // empty one, since the ROLLBACK would otherwise fail.
    await this.#connection?.exec('BEGIN', [], limit).catch((error: unknown) => {
      this.#connection?.close();
      throw notExecuted(error);
    });
  }

  #abort(error: unknown): void {
    this.#failed = { kind: 'aborted', savepoints: this.#savepoints, error };
  }

  #transactionEnded(): void {
    this.#savepoints = [];
    this.#hasWritten = false;
    this.#failed = undefined;
    this.#settings.delete('defer_foreign_keys');
  }

  /**
   * Checks whether a statement on the session's new connection has set `last_insert_rowid()`. The
   * server must be asked, because an INSERT that succeeded may still have inserted no rows.
   */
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

/**
 * Returns true if the statement, run outside a transaction, has no effect that outlives its
 * connection.
 */
function endsWithConnection({ control, setting }: Effects): boolean {
  const action = control?.action;
  return (
    setting !== undefined || action === 'begin' || action === 'savepoint' || action === 'rollback'
  );
}

/** Returns the error for subsequent statements in a transaction that `cause` aborted. */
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
