import { type Command, Option } from 'commander';
import { DatabaseConnection } from '../../../packages/client/src/internal.ts';
import { isExistsError } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { type LoadedFile, type LoadTarget, loadFile } from '../../admin/load.ts';
import { askForSqlFeatures } from '../../admin/sql-features.ts';
import { UsageError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { withSqliteFile } from '../../sqlite-file/sqlite-file.ts';
import { uncheckedFile } from '../../sqlite-file/unchecked-file.ts';
import { signalOf } from '../../wire/deadline.ts';
import {
  type ConfirmOptions,
  confirmReplacingDatabase,
  notReplaced,
  yesOption,
} from '../confirm.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { type ServersOptions, withServers } from '../shared-options.ts';
import type { TableOptions } from '../table-import/table.ts';
import { tableOptions } from '../table-import/table-options.ts';

/** The default --timeout of an import. */
export const importTimeoutMs = 3_600_000;

/** The options for importing an SQLite file. */
export interface ImportOptions extends ServersOptions, ConfirmOptions {
  readonly force?: boolean;
  readonly quickCheck?: boolean;
  readonly skipCheck?: boolean;
}

/**
 * Adds `dqlited import DB FILE`, which replaces a database with an SQLite file, or loads a file's
 * rows into a table.
 */
export function addImportCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('import')
    .description('load an SQLite file as a database, or CSV or JSON into a table')
    .argument('<database>', 'name of the database; an SQLite file replaces its content')
    .argument(
      '<file>',
      'an SQLite file; with --table, a CSV or JSON file (optionally gzipped), or "-" for stdin',
    )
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
    .addOption(yesOption('replacing a database that has tables'))
    .addHelpText(
      'after',
      `
The import is atomic: clients see the old contents until the whole file has been loaded. If the command fails or is
interrupted before the commit, nothing changes. A corrupt file is rejected. To run an SQL script, use \`dqlited sql\`.

Examples:
  dqlited import app app.db
  dqlited import app customers.csv --table customers
  dqlited import app statement.csv --table payments --dry-run
  jq -c '.events[]' log.json | dqlited import app - --table events`,
    );
  const forTables = tableOptions();
  for (const option of forTables) command.addOption(option);
  withServers(command, importTimeoutMs).action(
    async (database: string, path: string, options: ImportOptions & Partial<TableOptions>) => {
      const { table } = options;
      if (table !== undefined) return importRows(terminal, database, path, { ...options, table });
      const given = forTables.find(
        (option) => command.getOptionValueSource(option.attributeName()) === 'cli',
      );
      if (given !== undefined) throw new UsageError(`${given.long} needs --table NAME`);
      const declined = 'nothing was imported';
      const replaces = await confirmReplacingDatabase(terminal, options, database, declined);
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
  { dial, force = false, quickCheck = false, servers, skipCheck, timeout }: ImportOptions,
): Promise<void> {
  const signal = signalOf({ timeoutMs: timeout });
  const leader = new LeaderAccess(servers, dial, signal);
  const upload = async (file: LoadedFile): Promise<void> => {
    const bytes = file.pageCount * pageBytes;
    const bar = new ProgressBar(terminal, database);
    const onProgress = (pages: number): void => bar.show(pages * pageBytes, bytes);
    const { hasReplaced } = await leader
      .withRetries(
        announcingRetries(terminal, () =>
          loadFile(file, { ...target, leader, database, onProgress }).finally(() => bar.end()),
        ),
      )
      .catch((error: unknown) => {
        throw isExistsError(error) ? notReplaced(database) : error;
      });
    const replacing = hasReplaced ? ', replacing its previous contents' : '';
    say(terminal, `loaded ${bytes} bytes into ${database}${replacing}`);
  };
  if (skipCheck) return upload(await uncheckedFile(path));
  const askServer = () => askForSqlFeatures(leader, database);
  await withSqliteFile(path, { askServer, force, isQuick: quickCheck, signal }, async (file) => {
    await upload(file);
    for (const warning of file.warnings(database)) say(terminal, warning);
  });
}
