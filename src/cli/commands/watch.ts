import { type Command, Option } from 'commander';
import { feedLines } from '../../../packages/client/src/feed.ts';
import {
  connectToLeader,
  REFUSED_FOR_MS,
  ServerList,
} from '../../../packages/client/src/leader.ts';
import { resultLines, resultTables } from '../../../packages/client/src/live-results.ts';
import type { ChangesOptions } from '../../../packages/client/src/options.ts';
import type { Source } from '../../../packages/client/src/subscription.ts';
import { UsageError } from '../../base/errors.ts';
import { onlyReads } from '../../base/sql-kinds.ts';
import { HeldOutput } from '../output/held-output.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { changeLines, ResultScreen } from '../output/watch-screen.ts';
import { type ServersOptions, withJson, withServers } from '../shared-options.ts';

interface WatchOptions
  extends ServersOptions,
    Pick<ChangesOptions, 'after' | 'format' | 'initial' | 'tables'> {
  readonly json?: boolean;
}

const TIMEOUT_MS = 60_000;

/** Adds `dqlited watch DB [SELECT]`: prints the feed of a database, or the result of a query whenever it changes. */
export function addWatchCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('watch')
    .description('print the changes of a database, or the result of a query whenever it changes')
    .argument('<database>', 'name of the database')
    .argument('[select...]', 'a query, in quotes (default: the feed of changed rows)')
    .option('--after <CURSOR>', 'the feed goes on behind this commit')
    .addOption(
      new Option(
        '--initial <rows|all>',
        'the feed begins with all rows, or also the schema',
      ).choices(['rows', 'all']),
    )
    .option('--tables <NAME[,NAME…]>', 'the feed has only these tables', (text) => text.split(','))
    .addOption(
      new Option(
        '--format <json|typed>',
        'typed: the feed tells blobs from texts, and loses no bytes',
      ).choices(['json', 'typed']),
    )
    .addHelpText(
      'after',
      `
It goes on with another server when one is lost, and ends with Ctrl-C. Without a terminal it prints JSON lines.
The feed needs \`dqlited database set app changes on\`. A query does not.

Examples:
  dqlited watch app "SELECT count(*) FROM notes"
  dqlited watch app
  dqlited watch app --tables notes --initial rows --json`,
    );
  withJson(withServers(command, TIMEOUT_MS)).action(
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

/** Undefined: the feed is wanted. @throws UsageError */
function queryOf(database: string, words: readonly string[], options: WatchOptions) {
  if (onlyReads(database) && /\s/.test(database)) {
    throw new UsageError(
      `the name of a database comes before the query, as in: dqlited watch app "${database}"`,
    );
  }
  if (words.length === 0) return undefined;
  // The shell has replaced a * by the names of files.
  if (words.length > 1) {
    throw new UsageError(`put the query into quotes: dqlited watch ${database} "SELECT …"`);
  }
  if ((options.after ?? options.format ?? options.initial ?? options.tables) === undefined)
    return words[0];
  throw new UsageError(
    '--after, --format, --initial and --tables are for the feed: leave out the query',
  );
}

/** Learns the other members first, so that the watch outlives the servers that the user has named. */
async function sourceOf(database: string, options: WatchOptions, signal: AbortSignal) {
  const { dial, servers, timeout } = options;
  const list = new ServerList(servers, dial);
  (await connectToLeader(list, AbortSignal.timeout(timeout), REFUSED_FOR_MS)).close();
  const addresses = () => [...new Set([...servers, ...list.addresses])];
  return { addresses, database, dial, signal, timeoutMs: timeout } satisfies Source;
}

/** Tells the user on stderr when a server is lost. */
function telling(source: Source, terminal: Terminal): Source {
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
  // A commit is printed when it is complete, because a lost server makes it start over.
  const output = new HeldOutput();
  try {
    for await (const line of feedLines(telling(source, terminal), options)) {
      if (!hasBegun) say(terminal, `watching ${source.database}: Ctrl-C ends`, 'dim');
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
  for await (const line of resultLines(telling(source, terminal), { sql, values: [] })) {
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
