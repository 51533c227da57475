import { internalHint } from '../../../src/base/sql-hints.ts';
import { onlyReads } from '../../../src/base/sql-kinds.ts';
import { textOf as printed } from '../../../src/formats/cells.ts';
import type { BatchEffects } from '../../../src/protocol/batch-effects.ts';
import { isTransient, RequestFailed, sendCommand, sendQuery } from './api.ts';

/**
 * A value in a result. Integers are strings, because a JavaScript number would round large ones.
 */
export type Cell =
  | { readonly type: 'null' }
  | { readonly type: 'integer' | 'text'; readonly value: string }
  | { readonly type: 'float'; readonly value: number }
  | { readonly type: 'blob'; readonly base64: string };

/** An SQL statement and its parameter values. */
export interface Statement {
  readonly sql: string;
  readonly args: readonly Cell[];
}

/** The result of one statement. */
export interface Result {
  readonly cols: readonly { readonly name: string | null; readonly decltype?: string | null }[];
  readonly rows: readonly (readonly Cell[])[];
  readonly affected_row_count: number;
  readonly last_insert_rowid?: string | null;
}

interface StepError {
  readonly message: string;
  readonly code?: string;
}

interface BatchResult {
  readonly step_results: readonly (Result | null)[];
  readonly step_errors: readonly (StepError | null)[];
  readonly effects: BatchEffects;
}

type Reply =
  | { readonly type: 'ok'; readonly response: { readonly result: BatchResult } }
  | { readonly type: 'error'; readonly error: StepError };

/** Thrown if the server reports that a statement has failed. */
export class ScriptStopped extends RequestFailed {}

/** The server's account of a script. */
export interface Report {
  /** The results of the statements that succeeded. */
  readonly results: readonly Result[];
  /** The error of the statement after those, if it failed. */
  readonly error: ScriptStopped | undefined;
  readonly effects: BatchEffects;
}

/**
 * Runs statements sequentially in one session over the libSQL protocol, stopping at the first
 * error. A transaction that is still open at the end is rolled back.
 * @throws RequestFailed if the server has not reported on the statements
 */
export async function runScript(
  database: string,
  statements: readonly (string | Statement)[],
  signal?: AbortSignal,
): Promise<Report> {
  const all = statements.map((one) => (typeof one === 'string' ? { sql: one } : one));
  const steps = [
    ...all.map((statement, i) => ({
      condition: i === 0 ? null : { type: 'ok', step: i - 1 },
      stmt: { ...statement, want_rows: true },
    })),
    { condition: { type: 'not', cond: { type: 'is_autocommit' } }, stmt: { sql: 'ROLLBACK' } },
  ];
  const requests = [{ type: 'batch', batch: { steps, want_effects: true } }, { type: 'close' }];
  const path = `/db/${encodeURIComponent(database)}/v3/pipeline`;
  const response: { results: readonly [Reply] } = all.every(({ sql }) => onlyReads(sql))
    ? await sendQuery(path, { requests }, signal)
    : await sendCommand('POST', path, { requests }, signal);
  const [reply] = response.results;
  if (reply.type === 'error') throw new RequestFailed(reply.error.message, reply.error.code);
  const { effects, step_errors: errors, step_results: replies } = reply.response.result;
  const results = replies.slice(0, all.length).filter((result) => result !== null);
  const error = results.length < all.length ? errors[results.length] : null;
  return {
    results,
    error: error ? new ScriptStopped(error.message, error.code) : undefined,
    effects,
  };
}

/**
 * Like `runScript`, for statements that must all succeed.
 * @throws ScriptStopped if one fails, and RequestFailed if the cluster could not run them
 */
export async function runSql(...script: Parameters<typeof runScript>): Promise<readonly Result[]> {
  const { error, results } = await runScript(...script);
  if (error === undefined) return results;
  throw isTransient(error) ? new RequestFailed(error.message, error.code) : error;
}

/** Like `runSql`, for the console's own queries, which stay out of the statement statistics. */
export function runInternalSql(
  database: string,
  statements: readonly (string | Statement)[],
  signal?: AbortSignal,
): Promise<readonly Result[]> {
  const marked = statements.map((one) =>
    typeof one === 'string' ? internalHint + one : { ...one, sql: internalHint + one.sql },
  );
  return runSql(database, marked, signal);
}

/** Formats a cell for display. */
export function textOf(cell: Cell): string {
  switch (cell.type) {
    case 'null':
      return 'NULL';
    case 'blob':
      return `x'${bytesOf(cell.base64)}'`;
    case 'float':
      return printed(cell) as string;
    default:
      return cell.value;
  }
}

function bytesOf(base64: string): string {
  return Array.from(atob(base64), (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join(
    '',
  );
}
