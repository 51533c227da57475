import type { DatabaseConnection } from './database-connection.ts';
import type { Deadline } from './deadline.ts';
import { InterruptedError, SqlError } from './errors.ts';
import { commitOf, isInDoubt, type WriteId } from './outcomes.ts';
import { notExecuted } from './repeating.ts';
import type { Loan } from './sharing.ts';
import { Transaction } from './transaction.ts';
import { rollBack } from './transaction-probe.ts';
import type { Reading } from './values.ts';

/** How `inTransaction` runs a transaction. */
export interface TransactionSettings {
  /** The statement that begins it. */
  readonly begin: 'BEGIN' | 'BEGIN IMMEDIATE';
  readonly reading: Reading;
  readonly deadline: Deadline | undefined;
  /** Undefined: the servers do not remember the outcome. */
  readonly write: WriteId | undefined;
}

/**
 * How the function of a transaction ended. An error that it throws goes to the caller, and the transaction does not run again.
 * `inDoubt` is the error of a COMMIT that may have been executed.
 */
export type Outcome<T> =
  { readonly result: T; readonly inDoubt?: unknown } | { readonly thrown: unknown };

/**
 * Begins a transaction and calls `run`. Commits when `run` returns, and rolls back when it throws.
 * @throws ClientError `notLeader` when the leader was lost before it got the COMMIT: nothing was executed, so the transaction
 * may run again
 */
export async function inTransaction<T>(
  loan: Loan,
  run: (transaction: Transaction) => Promise<T>,
  { begin, deadline, reading, write }: TransactionSettings,
): Promise<Outcome<T>> {
  const { connection } = loan;
  await connection.exec(begin, [], deadline).catch((error: unknown) => {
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
    return { thrown: error };
  } finally {
    transaction.end();
  }
  const commit = commitOf(write);
  return orInDoubt(connection, result, connection.exec(commit.sql, commit.values, deadline));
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
    if (error instanceof SqlError) await rollBack(connection);
    else connection.close();
    if (!isInDoubt(error)) throw error;
    return { result, inDoubt: error };
  }
}
