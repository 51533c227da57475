import type { DatabaseConnection } from './database-connection.ts';
import type { Deadline } from './deadline.ts';
import { type ClientError, InterruptedError, SqlError } from './errors.ts';
import { commitOf, isInDoubt, type WriteId } from './outcomes.ts';
import { isConflict, notExecuted } from './repeating.ts';
import type { Loan } from './sharing.ts';
import { Transaction } from './transaction.ts';
import { rollBack } from './transaction-probe.ts';
import type { Reading } from './values.ts';

/** The statement that begins a transaction of each mode. */
const beginOf = {
  deferred: 'BEGIN',
  immediate: 'BEGIN IMMEDIATE',
  exclusive: 'BEGIN EXCLUSIVE',
  concurrent: 'BEGIN CONCURRENT',
} as const;

/** A transaction that has lost so often takes the write lock. */
const CONFLICTS_BEFORE_LOCK = 2;

/** How `inTransaction` runs a transaction. */
export interface TransactionSettings {
  readonly mode: keyof typeof beginOf;
  readonly reading: Reading;
  readonly deadline: Deadline | undefined;
  /** Undefined: the servers do not remember the outcome. */
  readonly write: WriteId | undefined;
  /** Asked when the transaction has lost against another one: whether it runs again. */
  readonly repeatsAfter: (conflict: ClientError) => boolean;
}

/**
 * How the function of a transaction ended. An error that it throws goes to the caller, and the transaction does not run again.
 * `inDoubt` is the error of a COMMIT that may have been executed.
 */
export type Outcome<T> =
  { readonly result: T; readonly inDoubt?: unknown } | { readonly thrown: unknown };

/**
 * Begins a transaction and calls `run`. Commits when `run` returns, and rolls back when it throws. A transaction that loses against
 * another one runs again, in the end with the write lock.
 * @throws ClientError `notLeader` when the leader was lost before it got the COMMIT: nothing was executed, so the transaction
 * may run again
 */
export async function inTransaction<T>(
  loan: Loan,
  run: (transaction: Transaction) => Promise<T>,
  settings: TransactionSettings,
): Promise<Outcome<T>> {
  for (let conflicts = 0; ; conflicts++) {
    const isLast = conflicts === CONFLICTS_BEFORE_LOCK;
    const ended = await attempt(loan, run, isLast ? { ...settings, mode: 'exclusive' } : settings);
    if (!('conflict' in ended)) return ended;
    if (isLast || !settings.repeatsAfter(ended.conflict)) return { thrown: ended.thrown };
  }
}

/** The transaction has lost, and is rolled back. `thrown` is the error for the caller, which may have wrapped the conflict. */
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
    // BEGIN may have run although the call has reached its deadline.
    if (error instanceof InterruptedError) connection.close();
    throw notExecuted(error);
  });
  const transaction = new Transaction(loan, reading, deadline);
  let result: T;
  try {
    result = await run(transaction);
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
    // C servers and earlier releases have no concurrent transactions. One with the lock has the same results.
    const isUnknown = error instanceof SqlError && error.message.includes('near "CONCURRENT"');
    if (!isUnknown) throw error;
    await connection.exec(beginOf.immediate, [], deadline);
  }
}

/** Calls `run` while SQLite refuses every write of the connection. */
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

/** Waits for the end of a transaction whose result is known. */
export async function orInDoubt<T>(
  connection: DatabaseConnection,
  result: T,
  commit: Promise<unknown>,
): Promise<Outcome<T>> {
  try {
    await commit;
    return { result };
  } catch (error) {
    // The transaction may still be open.
    if (error instanceof SqlError || isConflict(error)) await rollBack(connection);
    else connection.close();
    if (!isInDoubt(error)) throw error;
    return { result, inDoubt: error };
  }
}
