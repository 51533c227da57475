import { jsonText } from '../../../base/json.ts';
import { onlyReads } from '../../../base/sql-kinds.ts';
import { type RowFormat, rowPrinter } from '../../../formats/row-printers.ts';
import { noParameters } from '../../../protocol/parameters.ts';
import type { Value } from '../../../protocol/values.ts';
import type { AnswerSize } from '../sessions/answer-size.ts';
import { runBound } from '../sessions/bound-statement.ts';
import type { ClientSession } from '../sessions/client-session.ts';
import { runSteps } from '../sessions/run-steps.ts';
import { noReader, type Ran, type Rows, type RowsReader } from '../sessions/wire-session.ts';
import { HeldText, type ResultTarget } from './answer-text.ts';
import { failureAfterCommits, failureOfStatement, missingCommit } from './failure.ts';
import { type Asked, areTransaction } from './statements.ts';

/** Runs the only statement of a request, and writes its rows or what it has changed. @throws HttpError */
export async function runOne(
  session: ClientSession,
  statement: Asked,
  format: RowFormat,
  target: ResultTarget,
): Promise<void> {
  await runStatement(session, statement, format, target);
  if (session.inTransaction) throw missingCommit();
}

async function runStatement(
  session: ClientSession,
  statement: Asked,
  format: RowFormat,
  target: ResultTarget,
): Promise<void> {
  let printer = rowPrinter(format, target);
  let columns: readonly string[] | undefined;
  const reader: RowsReader = {
    async take(rows: Rows) {
      if (columns === undefined) {
        columns = rows.columns.map(({ name }) => name);
        await printer.begin(columns);
      }
      for (const row of rows.rows) await printer.row(row);
    },
    restart() {
      printer = rowPrinter(format, target);
      columns = undefined;
      return target.restart();
    },
  };
  try {
    const ran = await runBound(session, statement, reader);
    await printer.end();
    if (columns?.length === 0) await writeCounts(ran, format, target);
  } catch (error) {
    throw failureOfStatement(error, statement);
  }
}

/**
 * Runs several statements, as one transaction unless they say something else. Returns their results as one text.
 * @throws HttpError when a statement fails: then the transaction is rolled back
 */
export async function runSeveral(
  session: ClientSession,
  statements: readonly Asked[],
  format: RowFormat,
  size: AnswerSize,
): Promise<string> {
  const results: string[] = [];
  let committed = 0;
  const steps = statements.map((statement, i) => async () => {
    const { commits } = session;
    const text = new HeldText(size);
    size.begin(statement.sql);
    await runStatement(session, statement, format, text);
    if (session.commits !== commits) committed = i + 1;
    results[i] = text.text.trimEnd();
  });
  const control = (sql: string) => async () => {
    await session.run(sql, noParameters, noReader);
  };
  const begin = statements.every(({ sql }) => onlyReads(sql)) ? 'BEGIN' : 'BEGIN IMMEDIATE';
  const isTransaction = areTransaction(statements);
  const all = isTransaction ? [control(begin), ...steps, control('COMMIT')] : steps;
  try {
    await runSteps(session, {
      count: all.length,
      run: async (step) => all[step]?.(),
      rewind: () => true,
    });
    if (session.inTransaction) throw missingCommit();
  } catch (error) {
    throw committed > 0 ? failureAfterCommits(error, committed) : error;
  }
  return format === 'json' ? `[${results.join(',\n')}]\n` : `${results.join('\n\n')}\n`;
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
  if (format === 'json') {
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
