import { DqliteError } from '../../../base/errors.ts';
import { inSlices } from '../../../runtime/slices/time-slice.ts';
import { partlyCommitted, TransactionLost } from '../../forwarding/outcomes.ts';
import { locationOf } from '../body/text-location.ts';
import { HttpError } from '../http-error.ts';
import { shortened, toClientError } from '../sql/client-error.ts';
import type { Statements } from './statements.ts';

/** The codes of transient errors, for which a retry may succeed. */
const transientCodes: ReadonlySet<string> = new Set([
  'BUSY',
  'NO_LEADER',
  'SQLITE_BUSY',
  'TRANSACTION_LOST',
]);

/** The codes that mean that the client lacks permission. */
const refusals: ReadonlySet<string> = new Set(['SQLITE_AUTH', 'SQLITE_READONLY']);

/**
 * Converts a statement's error to an `HttpError` that includes its location. `TransactionLost` is
 * passed through for `runSteps` to handle.
 */
export async function failureOfStatement(
  error: unknown,
  statements: Statements,
  index: number,
): Promise<unknown> {
  if (error instanceof TransactionLost) return error;
  const { count, script } = statements;
  const { sql } = statements.at(index);
  const offset = error instanceof DqliteError ? error.position : undefined;
  const start = script?.startOf(index) ?? 0;
  const text = script?.bytes ?? Buffer.from(sql.slice(0, offset ?? 0));
  const location = await inSlices(locationOf(text, start + (offset ?? 0)));
  const { code, message, status } = failureOf(error);
  const excerpt = shortened(sql).trim();
  const hint = (count > 1 ? foreignKeyHint(message) : '') + lineEndHint(message, excerpt);
  return new HttpError(status, code, message + hint, {
    statement: excerpt,
    ...(count > 1 && { index }),
    ...(offset !== undefined ? location : script && { line: location.line }),
  });
}

/**
 * Returns a hint to append to a foreign key error, because the server enforces foreign keys by
 * default and the `sqlite3` shell does not. "no such table: main.NAME" also gets the hint, because
 * SQLite includes the schema name when the missing table is the target of a foreign key.
 */
function foreignKeyHint(message: string): string {
  if (!/^(no such table: main\.|FOREIGN KEY constraint failed)/.test(message)) return '';
  return '; foreign keys are on: a dump that fills a table before the one that it refers to must begin with PRAGMA foreign_keys=OFF';
}

/**
 * Adds a hint if the SQL seems to have lost its newlines. `curl -d @FILE` joins the last word of
 * each line to the first word of the next.
 */
function lineEndHint(message: string, sql: string): string {
  const isGlued = !sql.includes('\n') && /[a-z\d](FROM|WHERE|SET|ORDER|GROUP|LIMIT|AND) /.test(sql);
  if (!isGlued || !/syntax error|no such|unrecognized token/.test(message)) return '';
  return '; `curl -d @FILE` removes line breaks: use `curl --data-binary @FILE`';
}

/** Converts the error of a failed request to an `HttpError`. Unexpected errors are rethrown. */
export function failureOf(error: unknown, details: HttpError['details'] = {}): HttpError {
  if (error instanceof HttpError) return error;
  const { code, extended_code, message } = toClientError(error, false);
  // SQLITE_FULL is transient only if the server is short of disk space or memory. The same code is
  // used when the request itself exceeds a limit, and retrying that is pointless.
  const transient: readonly DqliteError['code'][] = [
    'clone',
    'diskFull',
    'temporaryDiskFull',
    'memoryLimit',
  ];
  const isUnavailable = error instanceof DqliteError && transient.includes(error.code);
  const status = isUnavailable ? 503 : statusOf(code);
  return new HttpError(status, extended_code ?? code, message, details);
}

/** Returns the error for a request that left a transaction open. */
export function missingCommit(): HttpError {
  const message =
    'COMMIT is missing: a transaction must end in the request in which it begins, so it was rolled back';
  return new HttpError(400, 'MISSING_COMMIT', message);
}

/**
 * Returns the error for a script whose first `committed` statements were committed. The client must
 * not retry the same script.
 */
export function failureAfterCommits(error: unknown, committed: number): HttpError {
  const { code, details, message, status } = failureOf(error);
  const all = { ...details, committed };
  if (status === 503) return failureOf(partlyCommitted(committed, message), all);
  return new HttpError(status, code, message, all);
}

function statusOf(code: string): number {
  if (code === 'OUTCOME_UNKNOWN' || code === 'SQLITE_INTERNAL') return 500;
  if (refusals.has(code)) return 403;
  return transientCodes.has(code) ? 503 : 400;
}
