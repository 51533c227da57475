import { jsonText } from '../../../base/json.ts';
import type { Text } from '../../../formats/long-text.ts';
import { type RowFormat, rowPrinter } from '../../../formats/row-printers.ts';
import { noParameters } from '../../../protocol/parameters.ts';
import type { Value } from '../../../protocol/values.ts';
import { inSlices } from '../../../runtime/slices/time-slice.ts';
import { runBound } from '../../../sessions/bound-statement.ts';
import type { ClientSession } from '../../../sessions/client-session.ts';
import { runSteps } from '../../../sessions/run-steps.ts';
import { noReader, type Ran, type Rows, type RowsReader } from '../../../sessions/wire-session.ts';
import type { AnswerSize } from '../sql/answer-size.ts';
import { HeldText, type ResultTarget } from './answer-text.ts';
import { failureAfterCommits, failureOfStatement, missingCommit } from './failure.ts';
import { beginOf, type Statements } from './statements.ts';

/** A request for SQL, and how it is answered. */
export interface PlainRequest {
  readonly session: ClientSession;
  readonly statements: Statements;
  readonly format: RowFormat;
  readonly size: AnswerSize;
}

/** Runs the only statement of a request, and writes its rows or what it has changed. @throws HttpError */
export async function runOne(request: PlainRequest, target: ResultTarget): Promise<void> {
  await runStatement(request, 0, target);
  if (request.session.inTransaction) throw missingCommit();
}

async function runStatement(
  { format, session, size, statements }: PlainRequest,
  index: number,
  target: ResultTarget,
): Promise<void> {
  const statement = statements.at(index);
  let printer = rowPrinter(format, target);
  let columns: readonly string[] | undefined;
  const print = async (rows: Rows): Promise<void> => {
    if (columns === undefined) {
      columns = rows.columns.map(({ name }) => name);
      await printer.begin(columns);
    }
    for (const row of rows.rows) await printer.row(row);
  };
  const reader: RowsReader = {
    take: (rows) => size.whileSending(rows, () => print(rows)),
    restart() {
      printer = rowPrinter(format, target);
      columns = undefined;
      return target.restart();
    },
  };
  try {
    size.begin(statement.sql);
    const ran = await runBound(session, statement, reader);
    await printer.end();
    if (columns?.length === 0) await writeCounts(ran, format, target);
  } catch (error) {
    throw await failureOfStatement(error, statements, index);
  }
}

/**
 * Runs several statements, as one transaction unless they say something else. Returns their results as one text.
 * @throws HttpError when a statement fails: then the transaction is rolled back
 */
export async function runSeveral(request: PlainRequest): Promise<Text> {
  const { format, session, size, statements } = request;
  const [opening, separator, closing] = isJson(format) ? ['[', ',\n', ']\n'] : ['', '\n\n', '\n'];
  const answer = new HeldText(size);
  const begin = await inSlices(beginOf(statements));
  const first = begin === undefined ? 0 : 1;
  let committed = 0;
  let marked = answer.mark;
  const run = async (step: number): Promise<void> => {
    const index = step - first;
    if (begin !== undefined && (index < 0 || index === statements.count)) {
      await session.run(index < 0 ? begin : 'COMMIT', noParameters, noReader);
      return;
    }
    const { commits } = session;
    answer.beginResult(index === 0 ? opening : separator);
    await runStatement(request, index, answer);
    if (session.commits !== commits) committed = index + 1;
  };
  try {
    await runSteps(session, {
      count: statements.count + 2 * first,
      run,
      mark() {
        marked = answer.mark;
      },
      rewind() {
        answer.rewind(marked);
        return true;
      },
    });
    if (session.inTransaction) throw missingCommit();
  } catch (error) {
    throw committed > 0 ? failureAfterCommits(error, committed) : error;
  }
  return answer.end(closing);
}

function isJson(format: RowFormat): boolean {
  return format === 'json' || format === 'arrays';
}

async function writeCounts(ran: Ran, format: RowFormat, target: ResultTarget): Promise<void> {
  const { lastInsertId, rowsAffected } = ran;
  const counts: readonly (readonly [string, Value])[] = [
    ['rowsAffected', { type: 'integer', value: rowsAffected }],
    [
      'lastInsertId',
      rowsAffected > 0n ? { type: 'integer', value: lastInsertId } : { type: 'null' },
    ],
  ];
  if (isJson(format)) {
    const members = counts.map(
      ([name, value]) => `${jsonText(name)}: ${'value' in value ? value.value : null}`,
    );
    await target.write(`{${members.join(', ')}}\n`);
    return;
  }
  const printer = rowPrinter(format, target);
  await printer.begin(counts.map(([name]) => name));
  await printer.row(counts.map(([, value]) => value));
  await printer.end();
}
