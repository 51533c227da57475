import { type Command, Option } from 'commander';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { escaped } from '../../base/terminal-text.ts';
import {
  hidesScan,
  type StatementQuery,
  type StatementReport,
  type StatementRow,
  statementSorts,
  type UnreachableMember,
} from '../../protocol/statement-statistics.ts';
import { integer } from '../../settings/setting-kinds.ts';
import { duration } from '../duration.ts';
import { bottleneckText } from '../output/bottleneck-text.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import {
  connectionOptions,
  firstReply,
  type RunningServer,
  type RunningServerOptions,
  selectedServers,
  withRunningServer,
} from '../running-server.ts';
import { parserOf, withJson } from '../shared-options.ts';

interface StatementsOptions extends RunningServerOptions, Omit<StatementQuery, 'database'> {
  readonly json?: boolean;
  readonly reset?: boolean;
}

const timeoutMs = 10_000;

/** Adds `dqlited statements`. */
export function addStatementsCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('statements')
    .argument('[DATABASE]', 'the database (default: all that you may see)')
    .description('show which statements take the most time, in the whole cluster')
    .addOption(
      new Option('--sort <COLUMN>', 'the column to sort by, highest first')
        .choices(Object.keys(statementSorts))
        .default('total'),
    )
    .option('--limit <N>', 'how many statements to show', parserOf(integer('N', 1, 1e9)), 20)
    .addOption(
      new Option('--reset', 'clear the statistics on every server instead').conflicts([
        'sort',
        'limit',
      ]),
    )
    .addHelpText(
      'after',
      `
Statements that differ only in their values count as one. WAIT is the time spent waiting for the
write lock. SCANS counts the steps of full scans, and INDEXES the rows put into automatic indexes:
if either is far above ROWS, an index is probably missing. STEPS counts all of SQLite's work, and also
reveals a scan through a weak index. Columns that are all zero are left out.

Examples:
  dqlited statements
  dqlited statements app --sort p99 --limit 5
  dqlited statements app --reset`,
    );
  withJson(withRunningServer(command, timeoutMs, { variable: true })).action(
    (database: string | undefined, options: StatementsOptions) => {
      if (database === '') throw new UsageError('the name of the database is empty');
      return options.reset ? reset(terminal, database, options) : show(terminal, database, command);
    },
  );
}

async function show(
  terminal: Terminal,
  database: string | undefined,
  command: Command,
): Promise<void> {
  const options: StatementsOptions = command.opts();
  const { json, limit, sort } = options;
  const { value } = await firstReply(
    await selectedServers(options, terminal.environment),
    async (server) => {
      const both = await Promise.all([
        server.ask('statements', { database, limit, sort }),
        server.ask('overview'),
      ]);
      if (database !== undefined && both[0].count === 0) await checkKnown(server, database);
      return both;
    },
  );
  const [report, { bottlenecks: all = [], leader }] = value;
  const bottlenecks = all.filter(
    (one) => (one.database ?? database) === (database ?? one.database),
  );
  if (json) {
    await print(
      terminal,
      `${toJson({ ...report, ...(bottlenecks.length > 0 && { bottlenecks }) })}\n`,
    );
  } else {
    await printReport(terminal, report, database);
    const connection = connectionOptions(command, leader?.address);
    for (const one of bottlenecks) await print(terminal, `\n${bottleneckText(one, connection)}`);
  }
  for (const member of report.unanswered) {
    say(terminal, `${describe(member)}; its statements are missing`);
  }
}

async function printReport(
  terminal: Terminal,
  { count, statements }: StatementReport,
  database: string | undefined,
): Promise<void> {
  if (count === 0) {
    const scope = database === undefined ? '' : ` for the database ${database}`;
    say(terminal, `no statements have been recorded${scope}`);
    return;
  }
  await print(terminal, statementsTable(statements, database === undefined));
  if (count > statements.length) {
    say(terminal, `showing ${statements.length} of ${count} statements: see --limit`, 'dim');
  }
  for (const { calls, sql, vmSteps } of statements.filter(hidesScan)) {
    const cause = `it takes ${Math.round(vmSteps / calls)} steps per call and yields few rows, so its index may be weak`;
    await print(
      terminal,
      `\nADVICE: run \`dqlited explain\` on this statement; ${cause}:\n  ${escaped(sql)}\n`,
    );
  }
}

async function reset(
  terminal: Terminal,
  database: string | undefined,
  options: StatementsOptions,
): Promise<void> {
  const { value } = await firstReply(
    await selectedServers(options, terminal.environment),
    async (server) => {
      if (database !== undefined) await checkKnown(server, database);
      return server.ask('resetStatements', database);
    },
  );
  if (options.json) await print(terminal, `${toJson(value)}\n`);
  if (value.unanswered.length > 0) {
    const members = value.unanswered.map(describe).join('; ');
    throw new Failure(`the statistics were reset only on the other servers, because ${members}`);
  }
  const exception = value.kept && `, except for ${value.kept.join(', ')}, which you may only read`;
  say(terminal, `the statistics were reset${exception ?? ''}`);
}

/** @throws Failure if the name is probably mistyped */
async function checkKnown(server: RunningServer, database: string): Promise<void> {
  const { databases, isWitness } = await server.ask('status', { prefix: database, limit: 1 });
  if (isWitness || databases.includes(database)) return;
  // A database that is only queried has statistics before its first write creates it.
  const { count } = await server.ask('statements', { database, limit: 1, sort: 'total' });
  if (count === 0) throw new Failure(`there is no database "${database}"`);
}

function describe({ address, reason }: UnreachableMember): string {
  return `${address} did not respond (${reason})`;
}

/** The statement comes last and is never shortened, so that it can be copied. */
function statementsTable(statements: readonly StatementRow[], showsDatabase: boolean): string {
  const columns = Object.entries(statementSorts).filter(
    ([name, field]) => name === 'total' || statements.some((row) => row[field] > 0),
  );
  const header = columns.map(([name]) => name.toUpperCase());
  const rows = statements.map((row) => [
    ...columns.map(([, field]) => (field.endsWith('Ms') ? time(row[field]) : String(row[field]))),
    ...(showsDatabase ? [row.database] : []),
    row.sql,
  ]);
  return textTable([...header, ...(showsDatabase ? ['DATABASE'] : []), 'STATEMENT'], rows);
}

function time(ms: number): string {
  if (ms >= 1000) return duration(ms);
  return ms === 0 ? '0' : `${ms.toFixed(ms < 1 ? 3 : ms < 100 ? 1 : 0)}ms`;
}
