import { conflictCode } from '../base/error-table.ts';
import { ClientError } from '../wire/client-error.ts';
import { type Limit, pause } from '../wire/deadline.ts';
import type { Effects } from './effects.ts';

/** The delay between retries. */
const retryPauseMs = 50;

/** Returns true if the error means that the server is no longer the leader. */
export function isLeaderGone(error: unknown): boolean {
  return error instanceof ClientError && ['notLeader', 'leadershipLost'].includes(error.code);
}

/**
 * Returns true if the client should retry the request, which was definitely not executed. A `busy`
 * request is not retried, because it has already waited on the server for the whole --busy-timeout.
 */
export function shouldRetry(error: unknown): boolean {
  return error instanceof ClientError && error.retryable && error.code !== 'busy';
}

/**
 * Returns true if a transaction conflicted with another one, in which case none of it was
 * committed.
 */
export function isConflict(error: unknown): error is ClientError {
  return error instanceof ClientError && error.wire === conflictCode;
}

/**
 * Waits before a retry. The first retry is immediate, because the client has just learned of a
 * leader change, and leader discovery has its own backoff.
 * @throws `failure` if the deadline passes first, since it is more informative than a timeout
 */
export async function pauseAfter(attempt: number, failure: unknown, limit: Limit): Promise<void> {
  if (attempt === 1) return;
  await pause(retryPauseMs, limit).catch(() => {
    throw failure;
  });
}

/**
 * Reclassifies the error of a request that cannot have changed the database, such as a query or a
 * statement before COMMIT. A lost connection or lost leadership becomes `notLeader`, so the request
 * is retried on the next leader. Other errors are returned unchanged.
 */
export function notExecuted(error: unknown): unknown {
  if (!(error instanceof ClientError)) return error;
  if (error.code !== 'leadershipLost' && error.code !== 'connection') return error;
  return new ClientError('notLeader', error.message, { cause: error });
}

const unstarted = new WeakSet<ClientError>();

/** Records that none of a request's statements can have run before this error, and returns it. */
export function neverStarted(error: unknown): unknown {
  if (error instanceof ClientError) unstarted.add(error);
  return error;
}

/**
 * Reclassifies the error of a multi-statement request, whose earlier statements may have been
 * executed. `notLeader` becomes `leadershipLost`, and `busy` is marked as not retryable unless the
 * request is a single transaction.
 */
export function partlyExecuted(error: unknown, statements: readonly Effects[] = []): unknown {
  if (!(error instanceof ClientError) || unstarted.has(error)) return error;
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
