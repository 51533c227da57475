import { DqliteError, type ErrorName, errorTable } from '../../../base/errors.ts';
import { baseCode, extendedCode } from '../../../base/sqlite-code-names.ts';
import { MissingValue, OutcomeUnknown, TransactionLost } from '../../../sessions/outcomes.ts';
import { HttpError } from '../http-error.ts';

/** An error as clients get it. */
export interface ToldError {
  readonly message: string;
  readonly code: string;
  /** The name of SQLite's extended result code. */
  readonly extended_code?: string;
}

/** Codes of libSQL servers for errors that SQLite itself does not have. */
const codes = new Map<string, string>(
  Object.entries({
    emptyStatement: 'SQL_NO_STATEMENT',
    statementTail: 'SQL_MANY_STATEMENTS',
    wrongParameters: 'ARGS_INVALID',
    notLeader: 'NO_LEADER',
    notRepeated: 'TRANSACTION_LOST',
    transactionAborted: 'TRANSACTION_LOST',
    transactionExpired: 'TRANSACTION_TIMEOUT',
  } satisfies { readonly [name in ErrorName]?: string }).map(([name, code]) => [
    errorTable[name as ErrorName].message,
    code,
  ]),
);

/** SQLite quotes tokens of any length in its messages, and a statement may have megabytes. */
const MAX_TOLD_LENGTH = 10_000;

/** A text for the answer to a failed request. */
export function shortened(text: string): string {
  return text.length <= MAX_TOLD_LENGTH ? text : `${text.slice(0, MAX_TOLD_LENGTH)}…`;
}

/**
 * The error as a client of libSQL is told it. An error that nobody expects is thrown again.
 * @param isExtended `code` is the extended code, too
 */
export function toldError(error: unknown, isExtended: boolean): ToldError {
  if (
    error instanceof HttpError ||
    error instanceof MissingValue ||
    error instanceof TransactionLost ||
    error instanceof OutcomeUnknown
  ) {
    return { message: error.message, code: error.code };
  }
  if (!(error instanceof DqliteError)) throw error;
  const { wire } = error;
  const message = shortened(error.message);
  const own = codes.get(message) ?? codes.get(message.replace(/: .*/, ''));
  if (own !== undefined) return { message, code: own };
  const extended = extendedCode(wire);
  return { message, code: isExtended ? extended : baseCode(wire), extended_code: extended };
}
