import { DqliteError } from '../../../base/errors.ts';
import { HttpError } from '../http-error.ts';
import { partlyCommitted, TransactionLost } from '../sessions/outcomes.ts';
import { toldError } from '../sessions/told-error.ts';
import type { Asked } from './statements.ts';

/** Another attempt may succeed. */
const passing: ReadonlySet<string> = new Set(['NO_LEADER', 'SQLITE_BUSY', 'TRANSACTION_LOST']);

/** The client may not do this. */
const refusals: ReadonlySet<string> = new Set(['SQLITE_AUTH', 'SQLITE_READONLY']);

/** The failure of a statement, with the place of the mistake. `TransactionLost` stays what it is: see `runSteps`. */
export function failureOfStatement(error: unknown, { at, sql }: Asked): unknown {
  if (error instanceof TransactionLost) return error;
  const position = error instanceof DqliteError ? error.position : undefined;
  const place = position === undefined ? {} : placeIn(sql, position, at);
  return failureOf(error, { statement: sql.trim(), ...place });
}

/** The answer to a request that has failed. An error that nobody expects is thrown again. */
export function failureOf(error: unknown, details: HttpError['details'] = {}): HttpError {
  if (error instanceof HttpError) return error;
  const { code, extended_code, message } = toldError(error, false);
  return new HttpError(statusOf(code), extended_code ?? code, message, details);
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
  if (code === 'OUTCOME_UNKNOWN') return 500;
  if (refusals.has(code)) return 403;
  return passing.has(code) ? 503 : 400;
}

/** @param position in bytes. The result counts characters: the position from 0 on, line and column from 1 on */
function placeIn(sql: string, position: number, at: number) {
  const before = Buffer.from(sql).subarray(0, position).toString();
  const lines = before.split('\n');
  const column = (lines.at(-1) ?? '').length + 1;
  return { position: at + before.length, line: lines.length, column };
}
