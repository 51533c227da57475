import type { Command } from 'commander';
import { signalOf } from '../../packages/client/src/deadline.ts';
import { LeaderAccess } from '../admin/leader-access.ts';
import { loadFile } from '../admin/load.ts';
import { pageBytes } from '../protocol/commands.ts';
import { ProgressBar } from './progress.ts';
import { type ServersOptions, withServers } from './shared-options.ts';
import { describeMissing } from './sqlite-file/missing-features.ts';
import { withSqliteFile } from './sqlite-file/sqlite-file.ts';
import { say, type Terminal } from './terminal.ts';

/** How long a file may take, unless --timeout says so. */
export const importTimeoutMs = 3_600_000;

/** The options for an SQLite file. */
export interface ImportOptions extends ServersOptions {
  readonly force?: boolean;
  readonly quickCheck?: boolean;
}

/** Adds `dqlited import DB FILE`: makes an SQLite file the content of a database. */
export function addImportCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('import')
    .description('load an SQLite file as a database')
    .argument('<database>', 'name of the database; it is created, or its content is replaced')
    .argument('<file>', 'the SQLite file')
    .option(
      '--force',
      'load a schema that needs a module, function or collation that dqlited lacks',
    )
    .option(
      '--quick-check',
      'do not compare indexes with their tables, which is slow in large files',
    )
    .addHelpText(
      'after',
      `
All clients see the old content until the whole file is in the cluster, and then the new one. When the command
fails or is interrupted, nothing has changed. A damaged file is refused. For a file with SQL use \`dqlited sql\`.

Examples:
  dqlited import app app.db`,
    );
  withServers(command, importTimeoutMs).action(
    (database: string, path: string, options: ImportOptions) =>
      importFile(terminal, database, path, options),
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
    const { isCompared } = await leader
      .repeating(() => loadFile(file, { leader, database, onProgress }))
      .finally(() => bar.end());
    say(terminal, `loaded ${bytes} bytes into ${database}`);
    if (!isCompared) say(terminal, 'the leader computes no digest: only the size is compared');
    if (file.missing.length > 0) {
      say(terminal, `${database} needs ${describeMissing(file.missing)}, which dqlited lacks`);
    }
  });
}
