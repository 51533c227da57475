import { type ClientError, InterruptedError, SqlError } from '../../../src/wire/client-error.ts';
import type { Deadline } from '../../../src/wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { DeadlineRollback } from './deadline-rollback.ts';
import { commitOf, isInDoubt, type WriteId } from './outcomes.ts';
import { isConflict, notExecuted } from './retry.ts';
import type { Loan } from './sharing.ts';
import { Transaction } from './transaction.ts';
import { rollBack } from './transaction-probe.ts';
import type { Reading } from './values.ts';

/** The BEGIN statement for each transaction mode. */
const beginOf = {
  deferred: 'BEGIN',
  immediate: 'BEGIN IMMEDIATE',
  exclusive: 'BEGIN EXCLUSIVE',
  concurrent: 'BEGIN CONCURRENT',
} as const;

/**
 * After this many conflicts with other transactions, a transaction is retried while holding the
 * database's write lock, so that it cannot conflict again.
 */
const conflictsBeforeLock = 2;

export interface TransactionSettings {
  readonly mode: keyof typeof beginOf;
  readonly reading: Reading;
  readonly deadline: Deadline | undefined;
  /**
   * The id under which the database records whether this transaction committed. Undefined unless
   * the `exactlyOnce` option is enabled.
   */
  readonly write: WriteId | undefined;
  /** Called after a conflict to decide whether to retry. */
  readonly repeatsAfter: (conflict: ClientError) => boolean;
}

/**
 * The outcome of a transaction. `thrown` is an error from the callback, which is passed to the
 * caller without a retry. `inDoubt` is the error of a COMMIT that may have been executed.
 */
export type Outcome<T> =
  { readonly result: T; readonly inDoubt?: unknown } | { readonly thrown: unknown };

/**
 * Calls `run` in a transaction, which commits when `run` returns and rolls back when it throws. A
 * transaction that conflicts is retried, eventually with the write lock.
 * @throws ClientError `notLeader` if the leader was lost before it received the COMMIT, so the
 * transaction is safe to retry
 */
export async function inTransaction<T>(
  loan: Loan,
  run: (transaction: Transaction) => Promise<T>,
  settings: TransactionSettings,
): Promise<Outcome<T>> {
  for (let conflicts = 0; ; conflicts++) {
    const isLast = conflicts === conflictsBeforeLock;
    const ended = await attempt(loan, run, isLast ? { ...settings, mode: 'exclusive' } : settings);
    if (!('conflict' in ended)) return ended;
    if (isLast || !settings.repeatsAfter(ended.conflict)) return { thrown: ended.thrown };
  }
}

/**
 * Describes a transaction that was rolled back because of a conflict. `thrown` is the error to
 * report, which differs from `conflict` if the callback wrapped it.
 */
interface Loss {
  readonly conflict: ClientError;
  readonly thrown: unknown;
}

async function attempt<T>(
  loan: Loan,
  run: (transaction: Transaction) => Promise<T>,
  { deadline, mode, reading, write }: TransactionSettings,
): Promise<Outcome<T> | Loss> {
  const { connection } = loan;
  await begin(connection, mode, deadline).catch((error: unknown) => {
    // BEGIN may have been executed even though the call timed out or was aborted. Close the
    // connection, so that no transaction is left open on it.
    if (error instanceof InterruptedError) connection.close();
    throw notExecuted(error);
  });
  const transaction = new Transaction(loan, reading, deadline);
  const watch = deadline && new DeadlineRollback(connection, deadline);
  let result: T;
  try {
    try {
      result = await run(transaction);
    } finally {
      const rollback = watch?.stop();
      if (rollback !== undefined) await rollback;
    }
    await transaction.expectOpen();
  } catch (error) {
    const lost = transaction.lostServerIn(error);
    if (lost !== undefined) throw lost;
    await rollBack(connection);
    const conflict = transaction.failureIn(error);
    return isConflict(conflict) ? { conflict, thrown: error } : { thrown: error };
  } finally {
    transaction.end();
  }
  const commit = commitOf(write);
  try {
    return await orInDoubt(
      connection,
      result,
      connection.exec(commit.sql, commit.values, deadline),
    );
  } catch (error) {
    if (isConflict(error)) return { conflict: error, thrown: error };
    throw error;
  }
}

async function begin(
  connection: DatabaseConnection,
  mode: TransactionSettings['mode'],
  deadline: Deadline | undefined,
): Promise<void> {
  try {
    await connection.exec(beginOf[mode], [], deadline);
  } catch (error) {
    // C dqlite and older dqlited releases do not support BEGIN CONCURRENT. Fall back to BEGIN
    // IMMEDIATE, which takes the write lock but gives the same results.
    const isUnknown = error instanceof SqlError && error.message.includes('near "CONCURRENT"');
    if (!isUnknown) throw error;
    await connection.exec(beginOf.immediate, [], deadline);
  }
}

/** Calls `run` with `PRAGMA query_only` enabled on the connection. */
export async function withoutWrites<T>(
  connection: DatabaseConnection,
  deadline: Deadline | undefined,
  run: () => Promise<T>,
): Promise<T> {
  let before = 0n;
  try {
    for await (const { rows } of connection.query('PRAGMA query_only', [], deadline)) {
      const value = rows[0]?.[0];
      if (value?.type === 'integer') before = value.value;
    }
    await connection.exec('PRAGMA query_only = 1', [], deadline);
  } catch (error) {
    connection.close();
    throw notExecuted(error);
  }
  try {
    return await run();
  } finally {
    await connection
      .exec(`PRAGMA query_only = ${before}`, [], deadline)
      .catch(() => connection.close());
  }
}

/**
 * Waits for `commit` and returns `result`, marked as in doubt if the outcome of the commit is
 * unknown.
 */
export async function orInDoubt<T>(
  connection: DatabaseConnection,
  result: T,
  commit: Promise<unknown>,
): Promise<Outcome<T>> {
  try {
    await commit;
    return { result };
  } catch (error) {
    // The transaction may still be open after a failed COMMIT, so end it by rolling back or by
    // closing the connection.
    if (error instanceof SqlError || isConflict(error)) await rollBack(connection);
    else connection.close();
    if (!isInDoubt(error)) throw error;
    return { result, inDoubt: error };
  }
}
