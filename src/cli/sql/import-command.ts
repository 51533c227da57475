import { Command, CommanderError } from 'commander';
import { UsageError } from '../../base/errors.ts';
import { effectsOf, notExecuted } from '../../client/internal.ts';
import { announcingRetries, importTimeoutMs } from '../commands/import.ts';
import { importTable } from '../table-import/import-table.ts';
import type { TableOptions } from '../table-import/table.ts';
import { tableOptions } from '../table-import/table-options.ts';
import type { ShellSession } from './shell-session.ts';

/**
 * For tracking the session's transaction state, an import has the same effects as a single INSERT.
 */
const effectsOfLoad = effectsOf('INSERT INTO t DEFAULT VALUES');

/**
 * Implements `.import`. It uses the session's connection, so it sees any open transaction, settings
 * and temporary tables.
 */
export async function runImport(session: ShellSession, args: readonly string[]): Promise<void> {
  const { file, options } = parsed(args);
  if (file === '-') throw new UsageError('.import reads a file: `dqlited import` reads stdin');
  const signal = session.limit(Math.max(session.options.timeout, importTimeoutMs));
  await session.runner.use(
    options.dryRun ? effectsOf('SELECT 1') : effectsOfLoad,
    signal,
    announcingRetries(session.terminal, (connection) =>
      importTable(session.terminal, session.pathOf(file), options, connection, signal).catch(
        (error) => {
          throw notExecuted(error);
        },
      ),
    ),
  );
}

/** Accepts the options of `dqlited import`, plus `--csv` from `sqlite3`. */
function parsed(args: readonly string[]): { file: string; options: TableOptions } {
  const command = new Command()
    .argument('<file>')
    .argument('<table>')
    .option('--csv')
    .helpOption(false);
  for (const option of tableOptions()) command.addOption(option);
  try {
    command
      .exitOverride()
      .configureOutput({ outputError: () => {} })
      .parse(args, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    throw new UsageError(
      `${error.message.replace('error: ', '')}; write: .import [OPTION…] FILE TABLE`,
    );
  }
  const [file = '', table = ''] = command.args;
  const { csv, ...options } = command.opts();
  return { file, options: { ...(csv === true && { format: 'csv' }), ...options, table } };
}
