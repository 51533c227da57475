import { type Command, Option } from 'commander';
import { UsageError } from '../../base/errors.ts';
import { onlyReads } from '../../base/sql-kinds.ts';
import {
  type ChangesOptions,
  feedLines,
  resultLines,
  resultTables,
  type Source,
} from '../../client/internal.ts';
import { connectToLeader, refusedForMs, ServerList } from '../../wire/leader.ts';
import { HeldOutput } from '../output/held-output.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { changeLines, ResultScreen } from '../output/watch-screen.ts';
import { type ServersOptions, withJson, withServers } from '../shared-options.ts';

interface WatchOptions
  extends ServersOptions,
    Pick<ChangesOptions, 'after' | 'format' | 'initial' | 'tables'> {
  readonly json?: boolean;
}

const timeoutMs = 60_000;

/**
 * Adds `dqlited watch DB [SELECT]`, which prints a database's change feed, or a query's result
 * whenever it changes.
 */
export function addWatchCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('watch')
    .description('print the changes of a database, or the result of a query whenever it changes')
    .argument('<database>', 'name of the database')
    .argument('[select...]', 'a query, in quotes (default: the feed of changed rows)')
    .option('--after <CURSOR>', 'resume the feed after this commit')
    .addOption(
      new Option(
        '--initial <rows|all>',
        'start the feed with the existing rows, or with the schema and the rows',
      ).choices(['rows', 'all']),
    )
    .option('--tables <NAME[,NAME…]>', 'limit the feed to these tables', (text) => text.split(','))
    .addOption(
      new Option(
        '--format <json|typed>',
        'the output format; typed is lossless, and distinguishes blobs from text',
      ).choices(['json', 'typed']),
    )
    .addHelpText(
      'after',
      `
The command fails over when a server is lost, and runs until Ctrl-C. If the output is not a terminal, it prints JSON lines.
To watch changes instead of a query, first run \`dqlited database set NAME changes on\`.

Examples:
  dqlited watch app "SELECT count(*) FROM notes"
  dqlited watch app
  dqlited watch app --tables notes --initial rows --json`,
    );
  withJson(withServers(command, timeoutMs)).action(
    async (database: string, words: readonly string[], options: WatchOptions) => {
      const sql = queryOf(database, words, options);
      const isJson = options.json === true || terminal.out.isTTY !== true;
      const ending = new AbortController();
      try {
        const source = await sourceOf(database, options, ending.signal);
        if (sql === undefined) await printFeed(source, options, isJson, terminal);
        else if (isJson) await printResults(source, sql, terminal);
        else await showResults(source, sql, terminal);
      } finally {
        ending.abort();
      }
    },
  );
}

/**
 * Returns the query to watch, or undefined to watch the change feed.
 * @throws UsageError
 */
function queryOf(database: string, words: readonly string[], options: WatchOptions) {
  if (onlyReads(database) && /\s/.test(database)) {
    throw new UsageError(
      `the database name comes before the query, as in: dqlited watch app "${database}"`,
    );
  }
  if (words.length === 0) return undefined;
  // Several words mean that the query was not quoted. Reject them rather than join them, because
  // the shell may have expanded a * to file names.
  if (words.length > 1) {
    throw new UsageError(`put the query in quotes: dqlited watch ${database} "SELECT …"`);
  }
  if ((options.after ?? options.format ?? options.initial ?? options.tables) === undefined)
    return words[0];
  throw new UsageError(
    '--after, --format, --initial and --tables apply only to the feed: omit the query',
  );
}

/**
 * Discovers the other members first, so that the watch survives the loss of the servers that the
 * user listed.
 */
async function sourceOf(database: string, options: WatchOptions, signal: AbortSignal) {
  const { dial, servers, timeout } = options;
  const list = new ServerList(servers, dial);
  (await connectToLeader(list, AbortSignal.timeout(timeout), refusedForMs)).close();
  const addresses = () => list.inTurn();
  return { addresses, database, dial: list.dial, signal, timeoutMs: timeout } satisfies Source;
}

/** Wraps a source so that it reports lost servers on stderr. */
function reportingLosses(source: Source, terminal: Terminal): Source {
  return { ...source, onLoss: ({ message }) => say(terminal, `${message}; trying others`, 'dim') };
}

async function printFeed(
  source: Source,
  { after, format, initial, tables }: WatchOptions,
  isJson: boolean,
  terminal: Terminal,
): Promise<void> {
  const onWarning = (message: string): void => say(terminal, `warning: ${message}`, 'dim');
  const options = { after, format, initial, tables, onWarning, heartbeats: true };
  let hasBegun = false;
  // Print a commit only once all of its changes have arrived. If the connection is lost partway,
  // the next server resends the commit from its start, and the changes would otherwise be printed
  // twice.
  const output = new HeldOutput();
  try {
    for await (const line of feedLines(reportingLosses(source, terminal), options)) {
      if (!hasBegun) say(terminal, `watching ${source.database}: press Ctrl-C to stop`, 'dim');
      hasBegun = true;
      if (line.isFirst) output.discard();
      if (line.isFirst && line.changes.length === 0) continue;
      output.add(isJson ? `${line.text}\n` : changeLines(line, terminal));
      if (line.cursor === undefined) continue;
      for (const piece of output.take()) await print(terminal, piece);
    }
  } finally {
    output.discard();
  }
}

async function printResults(source: Source, sql: string, terminal: Terminal): Promise<void> {
  for await (const line of resultLines(reportingLosses(source, terminal), { sql, values: [] })) {
    await print(terminal, `${line}\n`);
  }
}

async function showResults(source: Source, sql: string, terminal: Terminal): Promise<void> {
  const screen = new ResultScreen(terminal);
  const shown: Source = {
    ...source,
    onLoss: ({ message }) => screen.note(`${message}; trying others`),
    onServed: () => screen.note(undefined),
  };
  for await (const table of resultTables(shown, { sql, values: [] })) await screen.show(table);
}
