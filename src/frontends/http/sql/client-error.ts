import { conflictCode } from '../../../base/error-table.ts';
import { DqliteError, errorTable } from '../../../base/errors.ts';
import { baseCode, extendedCode } from '../../../base/sqlite-code-names.ts';
import {
  lacksRoom,
  MissingValue,
  OutcomeUnknown,
  TransactionLost,
} from '../../forwarding/outcomes.ts';
import { HttpError } from '../http-error.ts';

/** An error in the form that clients receive. */
export interface ClientErrorBody {
  readonly message: string;
  readonly code: string;
  /** The name of SQLite's extended result code. */
  readonly extended_code?: string;
}

/** The codes that libSQL servers use for errors that don't come from SQLite. */
const codes: { readonly [name in DqliteError['code']]?: string } = {
  emptyStatement: 'SQL_NO_STATEMENT',
  statementTail: 'SQL_MANY_STATEMENTS',
  wrongParameters: 'ARGS_INVALID',
  notLeader: 'NO_LEADER',
  notRepeated: 'TRANSACTION_LOST',
  transactionAborted: 'TRANSACTION_LOST',
  transactionExpired: 'TRANSACTION_TIMEOUT',
};

/**
 * The maximum length of an error message that is sent to a client. A limit is needed because
 * SQLite's messages quote tokens of any length, and a statement can be megabytes long.
 */
const maxMessageLength = 10_000;

/** Truncates a string for use in an error response. */
export function shortened(text: string): string {
  return text.length <= maxMessageLength ? text : `${text.slice(0, maxMessageLength)}…`;
}

/**
 * Converts an error to the form that libSQL clients receive. Unexpected errors are rethrown.
 * @param isExtended whether `code` should also hold the extended result code
 */
export function toClientError(error: unknown, isExtended: boolean): ClientErrorBody {
  if (
    error instanceof HttpError ||
    error instanceof MissingValue ||
    error instanceof TransactionLost ||
    error instanceof OutcomeUnknown
  ) {
    return { message: error.message, code: error.code };
  }
  if (!(error instanceof DqliteError)) throw error;
  if (lacksRoom(error)) return { message: error.message, code: 'BUSY' };
  const { wire } = error;
  const message = shortened(error.message) + lockDetail(error);
  const own = codes[error.code];
  if (own !== undefined) return { message, code: own };
  const extended = extendedCode(wire);
  return { message, code: isExtended ? extended : baseCode(wire), extended_code: extended };
}

/**
 * Says why the database is locked. The retry loop that Turso documents looks for "conflict" or
 * "busy" in the message, whereas other drivers look for SQLite's own words.
 */
function lockDetail({ code, wire }: DqliteError): string {
  if (wire === conflictCode) return ': transaction conflict';
  const isOfStatement = code === 'busy' || code === 'threadsBusy' || code === 'sqlite';
  return wire === errorTable.busy.wire && isOfStatement ? ': busy' : '';
}
