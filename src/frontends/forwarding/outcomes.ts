import { conflictCode } from '../../base/error-table.ts';
import { DqliteError, errorTable } from '../../base/errors.ts';
import { ClientError } from '../../wire/client-error.ts';
import { SessionEnded } from './wire-session.ts';

/**
 * Thrown when a leader change has lost the open transaction or the temporary tables. No part of the
 * transaction was committed.
 */
export class TransactionLost extends Error {
  override readonly name = 'TransactionLost';
  readonly code = 'TRANSACTION_LOST';
}

/**
 * Thrown when the leader was lost before it could confirm a commit. The write may or may not have
 * happened.
 */
export class OutcomeUnknown extends Error {
  override readonly name = 'OutcomeUnknown';
  readonly code = 'OUTCOME_UNKNOWN';
}

/** Thrown when the client supplied no value for a parameter. The statement was not executed. */
export class MissingValue extends Error {
  override readonly name = 'MissingValue';
  readonly code = 'ARGS_INVALID';
}

/**
 * Returns true if opening a session failed for a transient reason: the server is not the leader, is
 * unreachable or doesn't respond.
 */
export function isTransient(error: unknown): boolean {
  return error instanceof ClientError || error instanceof SessionEnded || isRefusal(error);
}

/**
 * Returns true if the server rejected the request without executing it, because it is not the
 * leader.
 */
export function isRefusal(error: unknown): boolean {
  if (!(error instanceof DqliteError)) return false;
  // When the server closes a session's database, for example on losing leadership, it rejects the
  // session's next request with `noDatabase`. That request was not executed either.
  return error.wire === errorTable.notLeader.wire || error.code === 'noDatabase';
}

/** The errors with which a server refuses a connection. */
const noRoomErrors: readonly DqliteError['code'][] = [
  'noDescriptors',
  'tooManyConnections',
  'connectionsReserved',
  'tooManyToDatabase',
];

/** Returns true if a server had no room for another connection, so that nothing was executed. */
export function lacksRoom(error: unknown): boolean {
  return error instanceof DqliteError && noRoomErrors.includes(error.code);
}

/** Returns true if the connection or the leader was lost while the request was in flight. */
export function isInDoubt(error: unknown): boolean {
  if (error instanceof SessionEnded) return true;
  return error instanceof DqliteError && error.wire === errorTable.leadershipLost.wire;
}

/**
 * Returns true if the server rolled back the transaction on its own, for example after an idle
 * timeout.
 */
export function isRollbackByServer(error: unknown): boolean {
  return error instanceof DqliteError && error.wire === errorTable.notRepeated.wire;
}

/**
 * Returns true if the transaction conflicted with another one (SQLITE_BUSY_SNAPSHOT). No part of it
 * was committed.
 */
export function isConflict(error: unknown): boolean {
  return error instanceof DqliteError && error.wire === conflictCode;
}

/** Returns true if the request had no effect and a retry may succeed. */
export function isRetryableError(error: unknown): error is Error {
  if (error instanceof TransactionLost || isRefusal(error) || isRollbackByServer(error))
    return true;
  return error instanceof DqliteError && (error.wire & 0xff) === errorTable.busy.wire;
}

/**
 * Returns the error for a script of which only the first statements were committed. The client must
 * not retry the whole script.
 */
export function partlyCommitted(statements: number, cause: string): OutcomeUnknown {
  return new OutcomeUnknown(
    `the script is committed up to its statement ${statements}, and no further: ${cause}`,
  );
}

/**
 * Returns true if the leader closed the session because of a bug. A retry would probably fail the
 * same way.
 */
export function isSessionFailure(error: unknown): boolean {
  return error instanceof DqliteError && error.code === 'sessionFailed';
}

/** Returns true if SQLite failed internally and the session no longer has a database. */
export function hasLostDatabase(error: unknown): boolean {
  return error instanceof DqliteError && error.code === 'engineRestarted';
}
