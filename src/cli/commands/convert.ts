import { type Command, Option } from 'commander';
import { type ConfirmOptions, confirm, yesOption } from '../confirm.ts';
import { say, type Terminal } from '../output/terminal.ts';

/** Adds `dqlited convert DIR --to c`, which prepares a data directory for C dqlite. */
export function addConvertCommand(program: Command, terminal: Terminal): void {
  program
    .command('convert')
    .description('prepare the data directory of a stopped server for C dqlite')
    .argument('<directory>', 'the data directory of the server')
    .addOption(
      new Option('--to <FORMAT>', 'the target format').choices(['c']).makeOptionMandatory(true),
    )
    .addOption(yesOption('deleting change feeds'))
    .addHelpText(
      'after',
      `
dqlited can still use the directory afterwards, without converting it back. The conversion deletes this server's
copy of the change feeds.

Example:
  dqlited convert /var/lib/dqlited --to c`,
    )
    .action(async (directory: string, options: ConfirmOptions) => {
      const { convertToC, hasChangeFeeds } = await import('../../admin/offline/conversion.ts');
      if (await hasChangeFeeds(directory)) {
        const warning = `This deletes the change feeds that are stored in ${directory}.`;
        await confirm(terminal, options, { warning, declined: 'nothing was changed' });
      }
      const identity = await convertToC(directory);
      const server = identity && `, with the id ${identity.id} and the address ${identity.address}`;
      say(terminal, `${directory} is ready: start C dqlite with it${server ?? ''}`);
    });
}
