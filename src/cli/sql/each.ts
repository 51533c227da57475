import { buffer } from 'node:stream/consumers';
import { Failure, isExpected, UsageError } from '../../base/errors.ts';
import { type Savepoints, savepointsAfter } from '../../base/savepoints.ts';
import { type RowFormat, type RowPrinter, rowPrinter } from '../../formats/row-printers.ts';
import { signalOf } from '../../wire/deadline.ts';
import { databasesMatching, forEachDatabase, settingsOf } from '../each-database.ts';
import { explain } from '../failure.ts';
import { type Rehearsal, rehearsalsAtOnce } from '../migrate/rehearsal.ts';
import { rowsTo, say, type Terminal } from '../output/terminal.ts';
import type { ServersOptions } from '../shared-options.ts';
import { type Chunks, scriptBytes } from './script-encoding.ts';
import { ScriptReader, type Statement } from './script-reader.ts';
import { type RunScript, rehearseScript, reportRehearsals } from './script-rehearsal.ts';
import { WriteCounts } from './write-counts.ts';

/**
 * Runs scripts on every database that matches a pattern, and prints the rows in the order of the
 * databases, with a first column `database`.
 * @throws Failure at the end, if a script has failed on any database
 */
export async function runOnEach(
  pattern: string,
  scripts: readonly Chunks[],
  options: ServersOptions & { readonly format: RowFormat; readonly rehearse?: boolean },
  terminal: Terminal,
): Promise<void> {
  const statements = await statementsIn(scripts);
  const writes = statements.some(({ effects }) => !effects.onlyReads);
  const names = await databasesMatching(options, pattern);
  const limit = (): AbortSignal | undefined => signalOf({ timeoutMs: options.timeout });
  let table: { readonly header: string; readonly printer: RowPrinter } | undefined;
  /** Rows with other columns, as in a database whose schema has drifted, start a new table. */
  const begin = async (columns: readonly string[]): Promise<void> => {
    const header = JSON.stringify(columns);
    if (columns.length === 0 || header === table?.header) return;
    await table?.printer.end();
    table = { header, printer: rowPrinter(options.format, rowsTo(terminal)) };
    await table.printer.begin(['database', ...columns]);
  };
  const rehearsals: Rehearsal[] = [];
  const failures: string[] = [];
  const fatal: unknown[] = [];
  let lastTurn: Promise<unknown> = Promise.resolve();
  await forEachDatabase(
    names,
    options,
    (name, newSession) => {
      const turn = lastTurn;
      const printer: RowPrinter = {
        begin: (columns) => turn.then(() => begin(columns)),
        row: async (values) => table?.printer.row([{ type: 'text', value: name }, ...values]),
        end: async () => {},
      };
      const run: RunScript = async (runner, onRan) => {
        const isCounted = onRan || terminal.out.isTTY;
        const counts = isCounted ? new WriteCounts(terminal, `${name}: `) : undefined;
        // A write would bring back a database that has been dropped since it was listed.
        if (writes && (await settingsOf(runner, limit())) === undefined) return;
        for (const statement of statements) {
          const rows = await runner
            .run(statement, printer, limit())
            .catch(async (error: unknown) => {
              if (runner.inTransaction) await runner.rollBack();
              if (isExpected(error) && statement.line > 1)
                error.message = `line ${statement.line}: ${error.message}`;
              throw error;
            });
          counts?.report(statement, rows);
          await onRan?.(statement);
        }
      };
      const ran = options.rehearse
        ? rehearseScript(name, newSession, options.timeout, run).then(
            (one) => void rehearsals.push(one),
          )
        : run(newSession());
      lastTurn = Promise.allSettled([turn, ran]).then(() => {});
      return ran;
    },
    (database, cause) => {
      const { line: error = '' } = explain(cause, {});
      if (options.rehearse) rehearsals.push({ database, outcome: 'unknown', error });
      else failures.push(`${database}: ${error}`);
    },
    options.rehearse ? rehearsalsAtOnce : undefined,
  ).catch((error: unknown) => fatal.push(error));
  await table?.printer.end();
  for (const failure of failures.sort()) say(terminal, failure);
  if (fatal.length > 0) throw fatal[0];
  if (options.rehearse) reportRehearsals(terminal, rehearsals, true);
  if (failures.length > 0)
    throw new Failure(`the SQL failed on ${failures.length} of ${names.length} databases`);
}

async function statementsIn(scripts: readonly Chunks[]): Promise<Statement[]> {
  const statements: Statement[] = [];
  let open: Savepoints = [];
  for (const script of scripts) {
    const reader = new ScriptReader();
    for (const item of [...reader.push(await buffer(scriptBytes(script))), ...reader.end()]) {
      if (!('sql' in item)) throw new UsageError(`--each runs only SQL, not ${item.command}`);
      open = savepointsAfter(open, item.effects.control);
      statements.push(item);
    }
  }
  if (open.length > 0) throw new UsageError('COMMIT is missing, so nothing was run');
  return statements;
}
