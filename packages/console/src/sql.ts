import { internalHint } from '../../../src/base/sql-hints.ts';
import { RequestFailed, sendCommand } from './api.ts';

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
}

interface BatchResult {
  readonly step_results: readonly (Result | null)[];
  readonly step_errors: readonly (StepError | null)[];
}

type Reply =
  | { readonly type: 'ok'; readonly response: { readonly result?: BatchResult } }
  | { readonly type: 'error'; readonly error: StepError };

/** Thrown if a statement fails, or if the script ends with a transaction still open. */
export class ScriptStopped extends RequestFailed {
  /** The zero-based index of the statement that failed, or undefined if none did. */
  readonly failed: number | undefined;
  /** Whether an open transaction was rolled back. */
  readonly wasOpen: boolean;

  constructor(message: string, failed: number | undefined, wasOpen: boolean) {
    super(message);
    this.failed = failed;
    this.wasOpen = wasOpen;
  }
}

/**
 * Runs statements sequentially in one session over the libSQL protocol, stopping at the first
 * error. A transaction that is still open at the end is rolled back.
 * @throws ScriptStopped if the server reported the outcome of the statements, and RequestFailed
 * otherwise
 */
export async function runSql(
  database: string,
  statements: readonly (string | Statement)[],
  signal?: AbortSignal,
): Promise<readonly Result[]> {
  const steps = [
    ...statements.map((statement, i) => ({
      condition: i === 0 ? null : { type: 'ok', step: i - 1 },
      stmt: {
        ...(typeof statement === 'string' ? { sql: statement } : statement),
        want_rows: true,
      },
    })),
    { condition: { type: 'not', cond: { type: 'is_autocommit' } }, stmt: { sql: 'ROLLBACK' } },
  ];
  const requests = [{ type: 'batch', batch: { steps } }, { type: 'close' }];
  const path = `/db/${encodeURIComponent(database)}/v3/pipeline`;
  const response = await sendCommand<{ results: readonly Reply[] }>(
    'POST',
    path,
    { requests },
    signal,
  );
  const [reply] = response.results;
  if (reply?.type === 'error') throw new RequestFailed(reply.error.message);
  const { step_errors: errors = [], step_results: results = [] } = reply?.response.result ?? {};
  const wasOpen = Boolean(results[statements.length] ?? errors[statements.length]);
  const failed = errors.slice(0, statements.length).findIndex((error) => error !== null);
  if (failed >= 0) throw new ScriptStopped(errors[failed]?.message ?? '', failed, wasOpen);
  if (wasOpen) throw new ScriptStopped('COMMIT is missing', undefined, wasOpen);
  return results.filter((result) => result !== null);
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
    default:
      return String(cell.value);
  }
}

function bytesOf(base64: string): string {
  return Array.from(atob(base64), (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join(
    '',
  );
}
