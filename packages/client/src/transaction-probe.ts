import type { DatabaseConnection } from './database-connection.ts';
import { Deadline } from './deadline.ts';
import { SqlError } from './errors.ts';

/** When the server does not answer in this time, the connection closes. That rolls back, too. */
const ANSWER_TIMEOUT_MS = 5000;

/**
 * Whether the transaction of a connection is still open after a statement has failed. SQLite rolls it back by itself for some
 * errors, for example of ON CONFLICT ROLLBACK, and the protocol does not tell. But BEGIN fails in a transaction, on every server.
 * @throws ClientError when the server does not tell. The connection is closed then
 */
export async function isStillOpen(connection: DatabaseConnection): Promise<boolean> {
  try {
    await connection.exec('BEGIN', [], Deadline.of({ timeoutMs: ANSWER_TIMEOUT_MS }));
  } catch (error) {
    if (isRefusal(error, 'within a transaction')) return true;
    connection.giveUp('the state of its transaction is unknown');
    throw error;
  }
  await rollBack(connection);
  return false;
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
