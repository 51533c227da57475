import { type Command, Option } from 'commander';
import { DatabaseConnection } from '../../../packages/client/src/database-connection.ts';
import { signalOf } from '../../../packages/client/src/deadline.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { loadFile } from '../../admin/load.ts';
import { UsageError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { withSqliteFile } from '../../sqlite-file/sqlite-file.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { type ServersOptions, withServers } from '../shared-options.ts';
import type { TableOptions } from '../table-import/table.ts';
import { tableOptions } from '../table-import/table-options.ts';

/** How long a file may take, unless --timeout says so. */
export const importTimeoutMs = 3_600_000;

/** The options for an SQLite file. */
export interface ImportOptions extends ServersOptions {
  readonly force?: boolean;
  readonly quickCheck?: boolean;
}

/** Adds `dqlited import DB FILE`: makes an SQLite file the content of a database, or adds the rows of a file to a table. */
export function addImportCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('import')
    .description('load an SQLite file as a database, or CSV or JSON into a table')
    .argument('<database>', 'name of the database; an SQLite file replaces its content')
    .argument(
      '<file>',
      'an SQLite file; with --table a file with rows, also gzipped, or "-" for stdin',
    )
    .addOption(
      new Option(
        '--force',
        'load a schema that needs a module, function or collation that dqlited lacks',
      ).conflicts('table'),
    )
    .addOption(
      new Option(
        '--quick-check',
        'do not compare indexes with their tables, which is slow in large files',
      ).conflicts('table'),
    )
    .addHelpText(
      'after',
      `
All clients see the old content until the whole file is in the cluster, and then the new one. When the command
fails or is interrupted, nothing has changed. A damaged file is refused. For a file with SQL use \`dqlited sql\`.

Examples:
  dqlited import app app.db
  dqlited import app customers.csv --table customers
  dqlited import app statement.csv --table payments --dry-run
  jq -c '.events[]' log.json | dqlited import app - --table events`,
    );
  const forTables = tableOptions();
  for (const option of forTables) command.addOption(option);
  withServers(command, importTimeoutMs).action(
    (database: string, path: string, options: ImportOptions & Partial<TableOptions>) => {
      const { table } = options;
      if (table !== undefined) return importRows(terminal, database, path, { ...options, table });
      const given = forTables.find(
        (option) => command.getOptionValue(option.attributeName()) !== undefined,
      );
      if (given !== undefined) throw new UsageError(`${given.long} needs --table NAME`);
      return importFile(terminal, database, path, options);
    },
  );
}

/** Wraps an attempt to import, so that each call after a failed one tells the user why it starts over. */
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

/** Adds the rows of a file to a table. Begins again when the leader changes before the commit. */
async function importRows(
  terminal: Terminal,
  database: string,
  path: string,
  options: ServersOptions & TableOptions,
): Promise<void> {
  // The parsers are loaded only when they are needed.
  const { loadTable, withSourceFile } = await import('../table-import/import-table.ts');
  const signal = signalOf({ timeoutMs: options.timeout });
  const leader = new LeaderAccess(options.servers, options.dial, signal);
  await withSourceFile(terminal, path, (file) =>
    leader.repeating(
      announcingRetries(terminal, () =>
        leader.withConnection(async (connection) => {
          const opened = await DatabaseConnection.open(connection, database, signal);
          await loadTable(terminal, file, options, opened, signal);
        }),
      ),
    ),
  );
}

/** Makes an SQLite file the content of a database, and says so. */
export async function importFile(
  terminal: Terminal,
  database: string,
  path: string,
  { dial, force = false, quickCheck = false, servers, timeout }: ImportOptions,
): Promise<void> {
  const signal = signalOf({ timeoutMs: timeout });
  const leader = new LeaderAccess(servers, dial, signal);
  await withSqliteFile(path, { force, isQuick: quickCheck, signal }, async (file) => {
    const bytes = file.pageCount * pageBytes;
    const bar = new ProgressBar(terminal, database);
    const onProgress = (pages: number): void => bar.show(pages * pageBytes, bytes);
    const { isCompared } = await leader.repeating(
      announcingRetries(terminal, () =>
        loadFile(file, { leader, database, onProgress }).finally(() => bar.end()),
      ),
    );
    say(terminal, `loaded ${bytes} bytes into ${database}`);
    if (!isCompared) say(terminal, 'the leader computes no digest: only the size is compared');
    for (const warning of file.warnings(database)) say(terminal, warning);
  });
}
