import { Argument, type Command, InvalidArgumentError, Option } from 'commander';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import type { Engine } from '../sql/engine.ts';
import type { ArchivedCommits } from '../undo/archived-commits.ts';
import { parseRange } from '../undo/commit-id.ts';
import { type ArchiveOptions, archiveLocationOf } from './archive-options.ts';
import { endingOnInterrupt } from './commands/restore.ts';
import { ProgressBar } from './output/progress.ts';
import { say, type Terminal } from './output/terminal.ts';

/** The options that `history` and `undo` share. */
export interface CommitOptions extends ArchiveOptions {
  readonly table?: readonly string[];
}

/** What a command needs to read commits. */
export interface CommitReader {
  readonly commits: ArchivedCommits;
  readonly queries: SchemaQueries;
  /** Loads SQLite, or returns the instance that is loaded already. */
  readonly engine: () => Engine;
  /** Must be erased before anything else is printed. */
  readonly progress: ProgressBar;
}

/** Loaded on demand, because most commits can be read without SQLite. */
let engine: Engine | undefined;
/** SQLite's answers by table definition. Every version of the schema raises the same questions. */
const storedKeys = new Map<string, ReturnType<SchemaQueries['storedKeyOf']>>();

/**
 * Adds the arguments that name a database and a commit or a range, and the `--table` option.
 * @param docs the name and description of the commit's argument, and the description of `--table`
 */
export function withCommitArguments(
  command: Command,
  docs: Record<'idName' | 'id' | 'table', string>,
): Command {
  const range = new Argument(docs.idName, docs.id).argParser((text) => {
    const parsed = parseRange(text);
    if (parsed !== undefined) return parsed;
    throw new InvalidArgumentError(
      'It must be an id from `dqlited history`, or FIRST..LAST with two ids of the same timeline.',
    );
  });
  const table = new Option('--table <NAME>', `${docs.table}; can be repeated`).argParser(
    (name, earlier: readonly string[] | undefined) => [...(earlier ?? []), name],
  );
  return command
    .argument('<database>', 'the name of the database')
    .addArgument(range)
    .addOption(table);
}

/** Opens the archive, and shows the progress of reading it while `use` runs. */
export async function withCommits(
  terminal: Terminal,
  database: string,
  options: CommitOptions,
  use: (reader: CommitReader) => Promise<void>,
): Promise<void> {
  const { ArchivedCommits } = await import('../undo/archived-commits.ts');
  const { loadEngine } = await import('../sql-loader/engine-loader.ts');
  const loaded = (): Engine => (engine ??= loadEngine('sqlite-wasm')());
  const queries: SchemaQueries = {
    storedKeyOf: (table, sql) => {
      if (!storedKeys.has(sql)) storedKeys.set(sql, loaded().storedKeyOf(table, sql));
      return storedKeys.get(sql);
    },
    defaultsOf: (columns) => loaded().defaultsOf(columns),
  };
  const progress = new ProgressBar(terminal, 'reading the archive');
  let readBytes = 0;
  const commits = await ArchivedCommits.open({
    location: archiveLocationOf(options, terminal),
    cluster: options.cluster,
    database,
    onRead: (sizeBytes) => {
      readBytes += sizeBytes;
      progress.show(readBytes, undefined);
    },
    warn: (problem) => {
      progress.end();
      say(terminal, `warning: ${problem}`);
    },
  });
  await endingOnInterrupt(() => use({ commits, queries, engine: loaded, progress })).finally(() =>
    progress.end(),
  );
}
