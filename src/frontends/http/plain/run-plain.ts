import { DqliteError } from '../../../base/errors.ts';
import { dispensableTableOf } from '../../../base/internal-tables.ts';
import { internalHint } from '../../../base/sql-hints.ts';
import { mayWrite, transactionControlOf } from '../../../base/sql-kinds.ts';
import type { Text } from '../../../formats/long-text.ts';
import { noParameters } from '../../../protocol/parameters.ts';
import { inSlices, stepWork, yieldIfSliceExpired } from '../../../runtime/slices/time-slice.ts';
import { runBound } from '../../forwarding/bound-statement.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import { runSteps } from '../../forwarding/run-steps.ts';
import { noReader, type Ran, type Rows, type RowsReader } from '../../forwarding/wire-session.ts';
import type { ResponseSize } from '../sql/response-size.ts';
import { failureAfterCommits, failureOfStatement, missingCommit } from './failure.ts';
import { HeldText, type ResultTarget } from './response-text.ts';
import { isJson, type ResultFormat, resultPrinter } from './result-printers.ts';
import { planScript, type ScriptStep } from './script-plan.ts';
import type { Statements } from './statements.ts';

/** A request to the plain SQL API, with the format of its response. */
export interface PlainRequest {
  readonly session: ClientSession;
  readonly statements: Statements;
  readonly format: ResultFormat;
  readonly size: ResponseSize;
}

const nothingRan = { rowsAffected: 0n } as Ran;

/**
 * Runs a request's only statement, and writes its rows or change counts.
 * @throws HttpError
 */
export function runOne(request: PlainRequest, target: ResultTarget): Promise<void> {
  return runStatement(request, 0, target);
}

async function runStatement(
  { format, session, size, statements }: PlainRequest,
  index: number,
  target: ResultTarget,
): Promise<void> {
  const statement = statements.at(index);
  let printer = resultPrinter(format, target);
  let columns: readonly string[] | undefined;
  const print = async (rows: Rows): Promise<void> => {
    if (columns === undefined) {
      columns = rows.columns.map(({ name }) => name);
      await printer.begin(columns);
    }
    if (columns.length > 0) await printer.rows(rows);
  };
  const reader: RowsReader = {
    take: (rows) => size.whileSending(rows, () => print(rows)),
    restart() {
      printer = resultPrinter(format, target);
      columns = undefined;
      return target.restart();
    },
  };
  try {
    size.begin(statement.sql);
    const ran = await runBound(session, statement, reader);
    // The client means a lone BEGIN for its next requests, which would commit one by one.
    if (statements.count === 1 && session.inTransaction) throw missingCommit();
    await printer.end(ran);
  } catch (error) {
    const isScript = statements.count > 1 && error instanceof DqliteError;
    if (isScript && dispensableTableOf(statement.sql, error.message))
      return printer.end(nothingRan);
    throw await failureOfStatement(error, statements, index);
  }
}

/**
 * Runs several statements atomically (see `planScript`), and returns their combined results.
 * @throws HttpError if a statement fails, in which case the transaction is rolled back
 */
export async function runSeveral(request: PlainRequest): Promise<Text> {
  const { format, session, size, statements } = request;
  const [opening, separator, closing] = isJson(format) ? ['[', ',\n', ']\n'] : ['', '\n\n', '\n'];
  const response = new HeldText(size);
  const plan = statements.count > 1 ? await planOf(request) : undefined;
  let completed = 0;
  let committed = 0;
  let inReadTransaction = false;
  let marked = response.mark;
  const run = async (step: number): Promise<void> => {
    const action = plan?.[step] ?? step;
    const { commits } = session;
    if (typeof action === 'number') {
      response.beginResult(action === 0 ? opening : separator);
      await runStatement(request, action, response);
      completed = action + 1;
    } else {
      await session.run(internalHint + action, noParameters, noReader, 'server');
      const wasRead = inReadTransaction;
      inReadTransaction = action === 'BEGIN';
      if (wasRead) return;
    }
    if (session.commits !== commits) committed = completed;
  };
  try {
    await runSteps(session, {
      count: plan?.length ?? statements.count,
      run,
      mark() {
        marked = response.mark;
      },
      rewind() {
        response.rewind(marked);
        return true;
      },
      forecast: {
        statementAt(step) {
          const action = plan?.[step] ?? step;
          return typeof action === 'number' ? statements.at(action) : undefined;
        },
        roomBytes: () => size.roomBytes,
      },
    });
    await checkCommitted(request, committed);
  } catch (error) {
    throw committed > 0 ? failureAfterCommits(error, committed) : error;
  }
  return statements.count === 0 ? '[]\n' : response.end(closing);
}

/** Plans a script, and asks for the database's `foreign-keys` setting only if the plan needs it. */
async function planOf({ session, statements }: PlainRequest): Promise<ScriptStep[] | undefined> {
  let assumesOn = false;
  const assumeOn = (): boolean => {
    assumesOn = true;
    return true;
  };
  const plan = await inSlices(planScript(statements, assumeOn));
  if (!assumesOn) return plan;
  let isOn = false;
  const take = ({ rows }: Rows): void => {
    isOn ||= rows.length > 0;
  };
  const query = 'SELECT 1 FROM pragma_foreign_keys WHERE foreign_keys';
  await session.run(internalHint + query, noParameters, { ...noReader, take }, 'server');
  return isOn ? plan : inSlices(planScript(statements, () => false));
}

/**
 * Checks for a transaction that is still open at the end of the request. Such a transaction is
 * rolled back, which is reported as an error only if a write would be lost.
 * @param first the index of the first uncommitted statement
 * @throws HttpError
 */
async function checkCommitted({ session, statements }: PlainRequest, first: number): Promise<void> {
  if (!session.inTransaction) return;
  let writes = false;
  for (let i = first; i < statements.count; i++) {
    const { sql } = statements.at(i);
    const control = transactionControlOf(sql)?.action;
    if (control === 'begin' || control === 'rollback') writes = false;
    else if (control === undefined) writes ||= mayWrite(sql);
    await yieldIfSliceExpired(stepWork + sql.length);
  }
  if (writes) throw missingCommit();
}
