import { type Command, Option } from 'commander';
import { isExistsError } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { type LoadTarget, loadFile } from '../../admin/load.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { DatabaseConnection } from '../../client/internal.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { violationText } from '../../sqlite-file/violation.ts';
import { signalOf } from '../../wire/deadline.ts';
import { confirmReplacingDatabase, notReplaced, wouldAsk, yesOption } from '../confirm.ts';
import { DryRunRoom } from '../dry-run-room.ts';
import { type ImportOptions, withImportedFile } from '../imported-file.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { type ServersOptions, withServers } from '../shared-options.ts';
import type { TableOptions } from '../table-import/table.ts';
import { tableOptions } from '../table-import/table-options.ts';

/** The default --timeout of an import. */
export const importTimeoutMs = 3_600_000;

/**
 * Adds `dqlited import DB FILE`, which replaces a database with an SQLite file, or loads a file's
 * rows into a table.
 */
export function addImportCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('import')
    .description('load an SQLite file as a database, or CSV or JSON into a table')
    .argument('[database]', 'name of the database; an SQLite file replaces its content')
    .argument(
      '[file]',
      'an SQLite file; with --table, a CSV or JSON file (optionally gzipped), or "-" for stdin',
    )
    .addOption(
      new Option(
        '--all <DIR>',
        "load every SQLite file in a directory, or the data directory of libSQL's server",
      ).conflicts('table'),
    )
    .option('--prefix <TEXT>', 'with --all, put this before the name of each database')
    .option('--dry-run', 'check the file and show what would be loaded; load nothing')
    .addOption(
      new Option(
        '--force',
        'load the file even if its schema needs a module, function or collation that the server lacks',
      ).conflicts('table'),
    )
    .addOption(
      new Option(
        '--quick-check',
        'skip checking indexes against their tables, which is slow for large files',
      ).conflicts('table'),
    )
    .addOption(
      new Option(
        '--skip-check',
        'load the pages as they are, even if they are corrupt or dqlited cannot parse the schema',
      ).conflicts('table'),
    )
    .addOption(yesOption('replacing a database that is not empty'))
    .addHelpText(
      'after',
      `
The import is atomic: clients see the old contents until the whole file has been loaded. If the command fails or is
interrupted before the commit, nothing changes. A corrupt file is rejected. To run an SQL script, use \`dqlited sql\`.
--all skips the databases that equal their files, so it can be run again. It replaces one that differs only with --yes.

Examples:
  dqlited import app app.db
  dqlited import --all data.sqld --prefix tenant- --dry-run
  dqlited import app customers.csv --table customers
  dqlited import app statement.csv --table payments --dry-run
  jq -c '.events[]' log.json | dqlited import app - --table events`,
    );
  const forTables = tableOptions().filter(({ long }) => long !== '--dry-run');
  for (const option of forTables) command.addOption(option);
  withServers(command, importTimeoutMs).action(
    async (
      database: string | undefined,
      path: string | undefined,
      options: ImportOptions & Partial<TableOptions> & { readonly all?: string },
    ) => {
      const { all, table } = options;
      const given = forTables.find(
        (option) => command.getOptionValueSource(option.attributeName()) === 'cli',
      );
      if (given !== undefined && table === undefined)
        throw new UsageError(`${given.long} needs --table NAME`);
      if (all !== undefined) {
        if (database !== undefined)
          throw new UsageError('--all takes only the name of a directory');
        return (await import('../import-all.ts')).importAll(terminal, all, options);
      }
      if (options.prefix !== undefined) throw new UsageError('--prefix needs --all DIR');
      if (database === undefined || path === undefined)
        throw new UsageError('name a database and a file, or use --all DIR');
      if (table !== undefined) return importRows(terminal, database, path, { ...options, table });
      const replaces =
        options.dryRun && wouldAsk(terminal, options)
          ? 'anything'
          : await confirmReplacingDatabase(terminal, options, database, 'nothing was imported');
      return importFile(terminal, database, path, { replaces }, options);
    },
  );
}

/** Wraps an import attempt, so that each retry tells the user why it is starting over. */
export function announcingRetries<A extends unknown[], T>(
  terminal: Terminal,
  attempt: (...args: A) => Promise<T>,
): (...args: A) => Promise<T> {
  let cause: string | undefined;
  return (...args) => {
    if (cause !== undefined) {
      say(
        terminal,
        `the import was interrupted (${cause}); nothing was loaded, starting over with the current leader`,
      );
    }
    return attempt(...args).catch((error: Error) => {
      cause = error.message;
      throw error;
    });
  };
}

/** Loads a file's rows into a table. Starts over if the leader changes before the commit. */
async function importRows(
  terminal: Terminal,
  database: string,
  path: string,
  options: ServersOptions & TableOptions,
): Promise<void> {
  // Import the file parsers lazily, since only a table import needs them.
  const { loadTable, withSourceFile } = await import('../table-import/import-table.ts');
  const signal = signalOf({ timeoutMs: options.timeout });
  const leader = new LeaderAccess(options.servers, options.dial, signal);
  await withSourceFile(terminal, path, (file) =>
    leader.withRetries(
      announcingRetries(terminal, () =>
        leader.withConnection(async (connection) => {
          const opened = await DatabaseConnection.open(connection, database, signal);
          await loadTable(terminal, file, options, opened, signal);
        }),
      ),
    ),
  );
}

/** Replaces a database's contents with an SQLite file, and reports the result. */
export async function importFile(
  terminal: Terminal,
  database: string,
  path: string,
  target: Pick<LoadTarget, 'onOpen' | 'replaces' | 'template'>,
  options: ImportOptions,
): Promise<void> {
  const { dial, dryRun: isDryRun, servers, timeout } = options;
  const leader = new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout }));
  await withImportedFile(path, { database, leader }, options, async (file) => {
    const bytes = file.pageCount * pageBytes;
    const bar = new ProgressBar(terminal, database);
    const onProgress = (pages: number): void => bar.show(pages * pageBytes, bytes);
    const { hasReplaced } = await leader
      .withRetries(
        announcingRetries(terminal, () =>
          loadFile(file, { ...target, leader, database, isDryRun, onProgress }).finally(() =>
            bar.end(),
          ),
        ),
      )
      .catch((error: unknown) => {
        throw isExistsError(error) ? notReplaced(database) : error;
      });
    const doubts = isDryRun ? (await DryRunRoom.of(terminal, options)).take(bytes).doubts() : '';
    const replacing = hasReplaced ? ', replacing its previous contents' : '';
    const verb = isDryRun ? 'would load' : 'loaded';
    if (!doubts) say(terminal, `${verb} ${bytes} bytes into ${database}${replacing}`);
    for (const warning of [...file.notes, ...(await file.sound).map(violationText)])
      say(terminal, warning);
    if (doubts) throw new Failure(doubts);
  });
}
