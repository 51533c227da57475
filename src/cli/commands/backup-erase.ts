import type { Command } from 'commander';
import { withArchive } from '../archive-options.ts';
import { yesOption } from '../confirm.ts';
import type { EraseOptions } from '../erase-databases.ts';
import type { Terminal } from '../output/terminal.ts';
import { serversOption, withCredentials } from '../shared-options.ts';

const notifyTimeoutMs = 3000;

/** Adds `dqlited backup erase`. */
export function addEraseCommand(backup: Command, terminal: Terminal): void {
  const command = backup
    .command('erase')
    .description('remove dropped databases from the archive for good')
    .argument('<names...>', 'the names that the databases had')
    .option(
      '--id <ID>',
      'an id from the list that this command prints, if several databases had the name or it was renamed (repeatable)',
      (id: string, earlier: string[] = []) => [...earlier, id],
    )
    .option('--all-dropped', 'erase every dropped database that has had one of the names')
    .option('--keep-former-names', 'keep the backups from before a database was renamed')
    .option('--cluster-gone', 'confirm that no server will write this archive again')
    .addOption(yesOption('erasing'))
    .addOption(
      serversOption(
        'servers to notify, so that they log the erasure at once (default: the server that writes the archive, contacted without credentials)',
      ).env('DQLITED_SERVERS'),
    )
    .addHelpText(
      'after',
      `
A live database is never erased, and all other databases keep every restore point. The command needs the archive's
credentials and keys. It succeeds once it has read back its record of the erasure, unless the cluster has neither stopped
cleanly nor confirmed that the archive has its latest writes. If it is interrupted, run it again. It asks a running
cluster to archive those writes, and to record the erasure in its audit trail.
--servers, --timeout and the TLS and token options apply only to these requests.

Example:
  dqlited backup erase tenant-acme --from s3://bucket/path`,
    );
  withCredentials(withArchive(command), notifyTimeoutMs).action(
    async (names: string[], options: EraseOptions) => {
      const { eraseDatabases } = await import('../erase-databases.ts');
      await eraseDatabases(terminal, names, options);
    },
  );
}
