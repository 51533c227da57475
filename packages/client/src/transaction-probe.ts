import { abortCode, errorTable } from '../../../src/base/error-table.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { Deadline } from './deadline.ts';
import { ClientError, SqlError } from './errors.ts';

/** When the server does not answer in this time, the connection closes. That rolls back, too. */
const ANSWER_TIMEOUT_MS = 5000;

/**
 * What has become of a transaction after a statement has failed.
 * - `open`: only the statement has failed.
 * - `ended`: SQLite has rolled back by itself, as it does for ON CONFLICT ROLLBACK, or a COMMIT has failed.
 * - `aborted`: the server has rolled back, and the rest of the transaction must not run.
 */
export type Fate = 'open' | 'ended' | 'aborted';

/**
 * Finds out the fate of a transaction, which the protocol does not tell. The query of the probe
 * fails in an aborted transaction, and its BEGIN fails in an open one, on every server. Unless the
 * transaction is open, the connection has none afterwards.
 * @throws ClientError when the server does not tell. The connection is closed then
 */
export async function fateOf(connection: DatabaseConnection): Promise<Fate> {
  let fate: Fate = 'ended';
  try {
    const deadline = Deadline.of({ timeoutMs: ANSWER_TIMEOUT_MS });
    await connection.exec('SELECT 1 WHERE 0; BEGIN', [], deadline);
  } catch (error) {
    if (isRefusal(error, 'within a transaction')) return 'open';
    if (!isAbort(error) && !isRefusal(error, 'may only read')) {
      connection.giveUp('the state of its transaction is unknown');
      throw error;
    }
    fate = 'aborted';
  }
  await rollBack(connection);
  return fate;
}

/** Whether the server gives this error for a transaction that it has rolled back itself. */
export function isAbort(error: unknown): boolean {
  if (isRefusal(error, errorTable.transactionAborted.message)) return true;
  return error instanceof ClientError && (error.wire === abortCode || error.code === 'busy');
}

/** Leaves the connection without a transaction, or closed. This never fails. */
export async function rollBack(connection: DatabaseConnection): Promise<void> {
  if (!connection.usable) return;
  try {
    await connection.exec('ROLLBACK', [], Deadline.of({ timeoutMs: ANSWER_TIMEOUT_MS }));
  } catch (error) {
    if (!isRefusal(error, 'no transaction is active')) connection.close();
  }
}

function isRefusal(error: unknown, reason: string): boolean {
  return error instanceof SqlError && error.message.includes(reason);
}
