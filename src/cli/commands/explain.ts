import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { checkExists } from '../../admin/check-exists.ts';
import { Databases } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { escapedBreaks } from '../../base/json.ts';
import { onlyReads } from '../../base/sql-kinds.ts';
import { escaped, escapedLines } from '../../base/terminal-text.ts';
import type { PlanStep } from '../../schema/schema.ts';
import { type Query, readSchema } from '../../schema/schema.ts';
import { explainOnThread } from '../../statistics/explain/explain-thread.ts';
import { type Explanation, planLines } from '../../statistics/explain/explanation.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { type ServersOptions, withJson, withServers } from '../shared-options.ts';
import { SqlRunner } from '../sql-runner.ts';

interface ExplainOptions extends ServersOptions {
  readonly json?: boolean;
}

const timeoutMs = 60_000;
const heapBytes = 512 * 1024 ** 2;

/** Adds `dqlited explain DB SQL`, which prints a statement's plan and suggests indexes for it. */
export function addExplainCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('explain')
    .description("show a statement's query plan, and suggest indexes")
    .argument('<database>', 'name of the database')
    .argument('<sql...>', 'one statement, in quotes, or "-" for stdin')
    .addHelpText(
      'after',
      `
The statement is never executed. It is planned on this machine, on an empty copy of the database's schema.
A small sample of each table shows whether an index narrows the search.
Parameters need no values, so you can paste a statement from \`dqlited statements\`.

Examples:
  dqlited explain app "SELECT * FROM notes WHERE text = ?"
  dqlited explain app "DELETE FROM notes WHERE id = ?" --json`,
    );
  withJson(withServers(command, timeoutMs)).action(
    async (database: string, words: readonly string[], options: ExplainOptions) => {
      const given = statementOf(database, words);
      const sql = given === '-' ? await text(terminal.in) : given;
      const signal = AbortSignal.timeout(options.timeout);
      const explanation = await explained(database, sql, options, signal).catch(
        (error: unknown) => {
          if (error !== signal.reason) throw error;
          throw new Failure('the statement was not explained in time: allow more with --timeout');
        },
      );
      if (!options.json) return printExplanation(terminal, explanation);
      await print(terminal, `${escapedBreaks(JSON.stringify(explanation, null, 2))}\n`);
    },
  );
}

/** @throws UsageError */
function statementOf(database: string, [sql = '', ...others]: readonly string[]): string {
  if (onlyReads(database) && /\s/.test(database)) {
    throw new UsageError('the database name comes first: dqlited explain app "SELECT …"');
  }
  // The words cannot simply be joined, because the shell may have expanded a * to file names.
  if (others.length > 0) {
    throw new UsageError(`put the statement in quotes: dqlited explain ${database} "SELECT …"`);
  }
  return sql;
}

async function explained(
  database: string,
  sql: string,
  { dial, servers }: ServersOptions,
  signal: AbortSignal,
): Promise<Explanation> {
  // This comes first because opening a missing database would create it.
  await checkExists(new Databases(new LeaderAccess(servers, dial, signal)), database);
  const runner = new SqlRunner(servers, database, dial);
  try {
    const query: Query = (text, onRow) => runner.query(text, onRow, signal);
    const job = {
      schema: await readSchema(query),
      sql,
      heapBytes,
      limits: { statementBytes: heapBytes },
    };
    return await explainOnThread(job, query, signal);
  } finally {
    runner.close();
  }
}

async function printExplanation(terminal: Terminal, explanation: Explanation): Promise<void> {
  const { indexes, notes, plan, planWithIndexes, summary } = explanation;
  const tree = (title: string, steps: readonly PlanStep[] | null): string[] =>
    steps?.length ? [[title, ...planLines(steps).map(escaped)].join('\n')] : [];
  // SQL has no escapes for names, so a control character can only be hidden from a terminal.
  const exact = indexes.map(({ sql }) => sql).join('\n');
  const statements = terminal.out.isTTY === true ? escapedLines(exact) : exact;
  const paragraphs = [
    ...tree('Query plan', plan),
    summary,
    ...(indexes.length > 0 ? [statements] : []),
    ...tree('Query plan afterward', planWithIndexes),
    ...notes.map((note) => `Note: ${escaped(note)}`),
  ];
  await print(terminal, `${paragraphs.join('\n\n')}\n`);
  if (statements !== exact) {
    say(terminal, 'a name contains control characters: redirect the output to get the exact SQL');
  }
}
