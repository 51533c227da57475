import { internalHint, refuseLostRowsHint } from '../base/sql-hints.ts';
import { type ClientError, InterruptedError, SqlError } from '../wire/client-error.ts';
import type { Deadline } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { DeadlineRollback } from './deadline-rollback.ts';
import { isInDoubt, type Writer } from './outcomes.ts';
import { isConflict, notExecuted } from './retry.ts';
import type { Loan } from './sharing.ts';
import { Transaction } from './transaction.ts';
import { endAfter, rollBack } from './transaction-probe.ts';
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
  /** Records whether this transaction committed. Undefined without the `exactlyOnce` option. */
  readonly writer: Writer | undefined;
  /** True if the client has put the transaction around a call that has none. */
  readonly isAdded: boolean;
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
  settings: TransactionSettings,
): Promise<Outcome<T> | Loss> {
  const { deadline, isAdded, reading, writer } = settings;
  const { connection } = loan;
  const hint = isAdded ? internalHint : '';
  await begin(connection, settings).catch(async (error: unknown) => {
    // BEGIN may have been executed even though the call timed out or was aborted. Close the
    // connection, so that no transaction is left open on it.
    if (error instanceof InterruptedError) connection.close();
    else if (writer !== undefined) await endAfter(error, connection, internalHint);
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
    await rollBack(connection, hint);
    const conflict = transaction.failureIn(error);
    return isConflict(conflict) ? { conflict, thrown: error } : { thrown: error };
  } finally {
    transaction.end();
  }
  const commit = isAdded ? `${internalHint}${refuseLostRowsHint}COMMIT` : 'COMMIT';
  try {
    return await orInDoubt(connection, result, connection.exec(commit, [], deadline), hint);
  } catch (error) {
    if (isConflict(error)) return { conflict: error, thrown: error };
    throw error;
  }
}

async function begin(
  connection: DatabaseConnection,
  { deadline, isAdded, mode, writer }: TransactionSettings,
): Promise<void> {
  const sql = isAdded ? internalHint + beginOf[mode] : beginOf[mode];
  const record = writer?.record;
  // C dqlite binds values only to the first statement of a script.
  if (record !== undefined && connection.supportsBatches) {
    await connection.exec(`${sql};${record.sql}`, record.values, deadline);
    return;
  }
  try {
    await connection.exec(sql, [], deadline);
  } catch (error) {
    // C dqlite and older dqlited releases do not support BEGIN CONCURRENT. Fall back to BEGIN
    // IMMEDIATE, which takes the write lock but gives the same results.
    const isUnknown = error instanceof SqlError && error.message.includes('near "CONCURRENT"');
    if (!isUnknown) throw error;
    await connection.exec(beginOf.immediate, [], deadline);
  }
  if (record !== undefined) await connection.exec(record.sql, record.values, deadline);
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
 * @param hint see `rollBack`
 */
export async function orInDoubt<T>(
  connection: DatabaseConnection,
  result: T,
  commit: Promise<unknown>,
  hint = '',
): Promise<Outcome<T>> {
  try {
    await commit;
    return { result };
  } catch (error) {
    await endAfter(error, connection, hint);
    if (!isInDoubt(error)) throw error;
    return { result, inDoubt: error };
  }
}
