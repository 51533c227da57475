import type { Command } from 'commander';
import { withArchive } from '../archive-options.ts';
import { yesOption } from '../confirm.ts';
import type { EraseOptions } from '../erase-databases.ts';
import type { Terminal } from '../output/terminal.ts';

/** Adds `dqlited backup erase`. */
export function addEraseCommand(backup: Command, terminal: Terminal): void {
  const command = backup
    .command('erase')
    .description('remove dropped databases from the archive for good')
    .argument('<names...>', 'the names that the databases had')
    .option(
      '--id <ID>',
      'which database of a name to erase, as the command lists them (repeatable)',
      (id: string, earlier: string[] = []) => [...earlier, id],
    )
    .option('--all-dropped', 'erase every dropped database that has had one of the names')
    .addOption(yesOption('erasing'))
    .addHelpText(
      'after',
      `
A live database is never erased, and all other databases keep every restore point. The command needs the archive's
credentials and keys, but no running server. It succeeds once a read-back finds nothing left. If it is interrupted,
run it again.

Example:
  dqlited backup erase tenant-acme --from s3://bucket/path`,
    );
  withArchive(command).action(async (names: string[], options: EraseOptions) => {
    const { eraseDatabases } = await import('../erase-databases.ts');
    await eraseDatabases(terminal, names, options);
  });
}
