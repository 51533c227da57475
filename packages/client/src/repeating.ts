import { conflictCode } from '../../../src/base/error-table.ts';
import { type Limit, pause } from './deadline.ts';
import type { Effects } from './effects.ts';
import { ClientError } from './errors.ts';

/** The pause between two attempts. */
const RETRY_PAUSE_MS = 50;

/** Whether the server does not lead any more. */
export function isLeaderGone(error: unknown): boolean {
  return error instanceof ClientError && ['notLeader', 'leadershipLost'].includes(error.code);
}

/**
 * Whether the client sends the request again, because it was certainly not executed. A `busy` request is not repeated: it has
 * already waited on the server for as long as --busy-timeout allows.
 */
export function isRepeatable(error: unknown): boolean {
  return error instanceof ClientError && error.retryable && error.code !== 'busy';
}

/** Whether a transaction has lost against another one. Nothing of it is committed. */
export function isConflict(error: unknown): error is ClientError {
  return error instanceof ClientError && error.wire === conflictCode;
}

/**
 * Waits before the next attempt, but not after the first one: then the client has just learned that the leader has changed, and
 * the search for the new leader has pauses of its own.
 * @throws `failure` when the deadline comes first, because it tells more than the deadline
 */
export async function pauseAfter(attempt: number, failure: unknown, limit: Limit): Promise<void> {
  if (attempt === 1) return;
  await pause(RETRY_PAUSE_MS, limit).catch(() => {
    throw failure;
  });
}

/**
 * Converts the error of a request that cannot have changed the database, for example of a query, or of a statement before
 * COMMIT. A lost connection and a lost leadership become `notLeader`, which means: send the request to the next leader. Other
 * errors stay as they are.
 */
export function notExecuted(error: unknown): unknown {
  if (!(error instanceof ClientError)) return error;
  if (error.code !== 'leadershipLost' && error.code !== 'connection') return error;
  return new ClientError('notLeader', error.message, { cause: error });
}

/**
 * Converts the error of a request with several statements. When the server refuses one of them, it may have executed the statements
 * before. So `notLeader` becomes `leadershipLost`, and `busy` is not `retryable`, unless the request is one transaction.
 */
export function partlyExecuted(error: unknown, statements: readonly Effects[] = []): unknown {
  if (!(error instanceof ClientError)) return error;
  const { code, message, wire } = error;
  if (code === 'notLeader') return new ClientError('leadershipLost', message, { cause: error });
  if (code !== 'busy' || isOneTransaction(statements)) return error;
  return new ClientError(code, message, { wire, retryable: false, cause: error });
}

function isOneTransaction(statements: readonly Effects[]): boolean {
  const end = statements.findIndex(
    ({ control }) => control?.action === 'commit' || control?.action === 'rollback',
  );
  return statements[0]?.control?.action === 'begin' && end === statements.length - 1;
}
