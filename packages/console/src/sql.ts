import { order, RequestFailed } from './api.ts';

/** A value of a result. Integers are texts, since a number would round the large ones. */
export type Cell =
  | { readonly type: 'null' }
  | { readonly type: 'integer' | 'text'; readonly value: string }
  | { readonly type: 'float'; readonly value: number }
  | { readonly type: 'blob'; readonly base64: string };

/** SQL with the values of its parameters. */
export interface Statement {
  readonly sql: string;
  readonly args: readonly Cell[];
}

/** What one statement has answered. */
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

/** A statement has failed, or the last one has left its transaction open. */
export class ScriptStopped extends RequestFailed {
  /** The number of the statement that has failed, from 0. Undefined: none has. */
  readonly failed: number | undefined;
  /** A transaction was open, and is rolled back. */
  readonly wasOpen: boolean;

  constructor(message: string, failed: number | undefined, wasOpen: boolean) {
    super(message);
    this.failed = failed;
    this.wasOpen = wasOpen;
  }
}

/**
 * Runs statements one after the other in one session, with libSQL's protocol. The first error stops them. An open transaction is
 * rolled back at the end.
 * @throws RequestFailed, or ScriptStopped when the server has said what became of the statements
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
  const answer = await order<{ results: readonly Reply[] }>('POST', path, { requests }, signal);
  const [reply] = answer.results;
  if (reply?.type === 'error') throw new RequestFailed(reply.error.message);
  const { step_errors: errors = [], step_results: results = [] } = reply?.response.result ?? {};
  const wasOpen = Boolean(results[statements.length] ?? errors[statements.length]);
  const failed = errors.slice(0, statements.length).findIndex((error) => error !== null);
  if (failed >= 0) throw new ScriptStopped(errors[failed]?.message ?? '', failed, wasOpen);
  if (wasOpen) throw new ScriptStopped('COMMIT is missing', undefined, wasOpen);
  return results.filter((result) => result !== null);
}

/** A cell as text. */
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

/** A name as SQL. */
export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
