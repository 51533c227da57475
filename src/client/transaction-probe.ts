import { abortCode } from '../base/error-table.ts';
import { BusyError, ClientError, isServerError, SqlError } from '../wire/client-error.ts';
import { Deadline } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { isConflict } from './retry.ts';

/**
 * The timeout for the statements that probe or roll back a transaction. If it expires, the
 * connection is closed, which makes the server roll the transaction back.
 */
const responseTimeoutMs = 5000;

/**
 * The state of a transaction after one of its statements has failed:
 * - `open`: only the statement failed.
 * - `ended`: SQLite rolled back automatically, as for ON CONFLICT ROLLBACK, or a COMMIT failed.
 * - `aborted`: the server rolled back, and the rest of the transaction must not run.
 */
export type Fate = 'open' | 'ended' | 'aborted';

/**
 * Probes the state of a transaction, which the protocol does not report. The probe is a SELECT,
 * which fails in an aborted transaction, and a BEGIN, which fails in an open one. This works with
 * any server. Unless the result is `open`, the connection is left without a transaction.
 * @throws ClientError if the probe is inconclusive, after closing the connection
 */
export async function fateOf(connection: DatabaseConnection): Promise<Fate> {
  let fate: Fate = 'ended';
  try {
    const deadline = Deadline.of({ timeoutMs: responseTimeoutMs });
    await connection.exec('SELECT 1 WHERE 0; BEGIN', [], deadline);
  } catch (error) {
    if (sqliteSays(error, 'within a transaction')) return 'open';
    if (!isAbort(error) && !isServerError(error, 'mayOnlyRead', 'leased')) {
      connection.giveUp('the state of its transaction is unknown');
      throw error;
    }
    fate = 'aborted';
  }
  await rollBack(connection);
  return fate;
}

/** Returns true if the error means that the server itself rolled back the transaction. */
export function isAbort(error: unknown): boolean {
  if (isServerError(error, 'transactionAborted')) return true;
  return error instanceof ClientError && (error.wire === abortCode || error.code === 'busy');
}

/**
 * Rolls back any open transaction, or closes the connection if that fails. Never rejects.
 * @param hint goes in front of the ROLLBACK
 */
export async function rollBack(connection: DatabaseConnection, hint = ''): Promise<void> {
  if (!connection.usable) return;
  try {
    await connection.exec(`${hint}ROLLBACK`, [], Deadline.of({ timeoutMs: responseTimeoutMs }));
  } catch (error) {
    if (!sqliteSays(error, 'no transaction is active')) connection.close();
  }
}

/** Ends the transaction that a failed request may have left open. Never rejects. */
export async function endAfter(
  error: unknown,
  connection: DatabaseConnection,
  hint = '',
): Promise<void> {
  const wasAnswered = error instanceof SqlError || error instanceof BusyError || isConflict(error);
  if (wasAnswered) await rollBack(connection, hint);
  else connection.close();
}

/** Only the message tells apart SQLite's errors with the code SQLITE_ERROR. */
function sqliteSays(error: unknown, reason: string): boolean {
  return error instanceof SqlError && error.message.includes(reason);
}
