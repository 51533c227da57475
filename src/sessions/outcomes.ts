import { ClientError } from '../../packages/client/src/errors.ts';
import { conflictCode } from '../base/error-table.ts';
import { DqliteError, errorTable } from '../base/errors.ts';
import { SessionEnded } from './wire-session.ts';

/** The open transaction is gone, and nothing of it was committed; or the temporary tables are gone. The leader has changed. */
export class TransactionLost extends Error {
  override readonly name = 'TransactionLost';
  readonly code = 'TRANSACTION_LOST';
}

/** The leader was lost before it knew that a write is committed. The write may or may not have happened. */
export class OutcomeUnknown extends Error {
  override readonly name = 'OutcomeUnknown';
  readonly code = 'OUTCOME_UNKNOWN';
}

/** A statement has a parameter for which the client has sent no value. The statement was not executed. */
export class MissingValue extends Error {
  override readonly name = 'MissingValue';
  readonly code = 'ARGS_INVALID';
}

/** There is no session, because the server does not lead, cannot be reached or does not answer. */
export function isPassing(error: unknown): boolean {
  return error instanceof ClientError || error instanceof SessionEnded || isRefusal(error);
}

/** The server did not carry out the request at all, because it does not lead. */
export function isRefusal(error: unknown): boolean {
  if (!(error instanceof DqliteError)) return false;
  // A session that has lost its database says so with the next request.
  const hasNoDatabase = error.message === errorTable.noDatabase.message;
  return error.wire === errorTable.notLeader.wire || hasNoDatabase;
}

/** The connection or the leader was lost while the request was under way. */
export function isInDoubt(error: unknown): boolean {
  if (error instanceof SessionEnded) return true;
  return error instanceof DqliteError && error.wire === errorTable.leadershipLost.wire;
}

/** The server itself has rolled back the transaction, for example because it was idle for too long. */
export function isRollbackByServer(error: unknown): boolean {
  return error instanceof DqliteError && error.wire === errorTable.notRepeated.wire;
}

/** The transaction has lost against another one (SQLITE_BUSY_SNAPSHOT). Nothing of it is committed. */
export function isConflict(error: unknown): boolean {
  return error instanceof DqliteError && error.wire === conflictCode;
}

/** The error says that nothing has happened, and that the same request may succeed later. */
export function invitesRepetition(error: unknown): error is Error {
  if (error instanceof TransactionLost || isRefusal(error) || isRollbackByServer(error))
    return true;
  return error instanceof DqliteError && (error.wire & 0xff) === errorTable.busy.wire;
}

/** The error for a script of which only the first statements are committed. A client must not run the whole script again. */
export function partlyCommitted(statements: number, cause: string): OutcomeUnknown {
  return new OutcomeUnknown(
    `the script is committed up to its statement ${statements}, and no further: ${cause}`,
  );
}

/** The leader has closed the session because of a bug. The same statement would probably fail again. */
export function isSessionFailure(error: unknown): boolean {
  return error instanceof DqliteError && error.message === errorTable.sessionFailed.message;
}

/** SQLite has failed inside, and the session has no database any more. */
export function hasLostDatabase(error: unknown): boolean {
  return error instanceof DqliteError && error.message === errorTable.engineRestarted.message;
}
