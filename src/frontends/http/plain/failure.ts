import { DqliteError, errorTable } from '../../../base/errors.ts';
import { inSlices } from '../../../runtime/slices/time-slice.ts';
import { partlyCommitted, TransactionLost } from '../../../sessions/outcomes.ts';
import { placeOf } from '../body/place.ts';
import { HttpError } from '../http-error.ts';
import { shortened, toldError } from '../sql/told-error.ts';
import type { Statements } from './statements.ts';

/** Another attempt may succeed. */
const passing: ReadonlySet<string> = new Set(['NO_LEADER', 'SQLITE_BUSY', 'TRANSACTION_LOST']);

/** The client may not do this. */
const refusals: ReadonlySet<string> = new Set(['SQLITE_AUTH', 'SQLITE_READONLY']);

/** The failure of a statement, with its place. `TransactionLost` stays what it is: see `runSteps`. */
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
  const place = await inSlices(placeOf(text, start + (offset ?? 0)));
  const { code, message, status } = failureOf(error);
  const told = shortened(sql).trim();
  const hint = (count > 1 ? foreignKeyHint(message) : '') + lineEndHint(message, told);
  return new HttpError(status, code, message + hint, {
    statement: told,
    ...(count > 1 && { index }),
    ...(offset !== undefined ? place : script && { line: place.line }),
  });
}

/** Foreign keys are on in a server, and off in `sqlite3`. SQLite names the schema of a table that a foreign key refers to. */
function foreignKeyHint(message: string): string {
  if (!/^(no such table: main\.|FOREIGN KEY constraint failed)/.test(message)) return '';
  return '; foreign keys are on: a dump that fills a table before the one that it refers to must begin with PRAGMA foreign_keys=OFF';
}

/** `curl -d @FILE` glues the last word of each line to the first of the next. */
function lineEndHint(message: string, sql: string): string {
  const isGlued = !sql.includes('\n') && /[a-z\d](FROM|WHERE|SET|ORDER|GROUP|LIMIT|AND) /.test(sql);
  if (!isGlued || !/syntax error|no such|unrecognized token/.test(message)) return '';
  return '; `curl -d @FILE` removes line ends: use `curl --data-binary @FILE`';
}

/** The answer to a request that has failed. An error that nobody expects is thrown again. */
export function failureOf(error: unknown, details: HttpError['details'] = {}): HttpError {
  if (error instanceof HttpError) return error;
  const { code, extended_code, message } = toldError(error, false);
  // SQLITE_FULL also stands for limits that the request has exceeded, which no later attempt cures.
  // The server's memory, on the other hand, may be free again a moment later.
  const isPassing = [errorTable.diskFull, errorTable.memoryLimit].some(
    (row) => row.message === message,
  );
  const status = isPassing ? 503 : statusOf(code);
  return new HttpError(status, extended_code ?? code, message, details);
}

/** The request has left a transaction open. */
export function missingCommit(): HttpError {
  const message =
    'COMMIT is missing: a transaction must end in the request in which it begins, so it was rolled back';
  return new HttpError(400, 'MISSING_COMMIT', message);
}

/** The failure of a script whose first `committed` statements are committed. The client must not send the same script again. */
export function failureAfterCommits(error: unknown, committed: number): HttpError {
  const { code, details, message, status } = failureOf(error);
  const all = { ...details, committed };
  if (status === 503) return failureOf(partlyCommitted(committed, message), all);
  return new HttpError(status, code, message, all);
}

function statusOf(code: string): number {
  if (code === 'OUTCOME_UNKNOWN' || code === 'SQLITE_INTERNAL') return 500;
  if (refusals.has(code)) return 403;
  return passing.has(code) ? 503 : 400;
}
