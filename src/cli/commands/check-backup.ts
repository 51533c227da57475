import type { Command } from 'commander';
import { openPlace, readKey } from '../../archive/place.ts';
import { checkStore } from '../../archive/store-check.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { backupSettings } from '../../operations/settings/backup-settings.ts';
import { type AccessOptions, placeOf, placeOption, withAccess } from '../archive-options.ts';
import { fieldList } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { parserOf, withJson } from '../shared-options.ts';

interface CheckBackupOptions extends AccessOptions {
  readonly backupTo?: string;
  readonly from?: string;
  readonly json?: boolean;
}

/** Adds `dqlited check backup`: tries everything that an archive needs of its place. */
export function addCheckBackupCommand(check: Command, terminal: Terminal): void {
  const parsePlace = parserOf(backupSettings.backupTo.kind);
  const command = check
    .command('backup')
    .description('write, list, read and delete an object in the place for the archive')
    .argument('[place]', 'a directory, or s3://BUCKET/PATH', parsePlace)
    .addOption(placeOption('--backup-to <DIR|URL>', 'the place, as the server gets it'))
    .option('--from <DIR|URL>', 'the place, as `dqlited restore` gets it', parsePlace)
    .addHelpText(
      'after',
      `
Run it with the user and the credentials of the server. The exit code is 1 when an archive cannot be kept there.

Example:
  dqlited check backup s3://bucket/path`,
    );
  withJson(withAccess(command)).action(
    async (given: string | undefined, options: CheckBackupOptions) => {
      const from = given ?? options.from ?? options.backupTo;
      if (from === undefined) throw new UsageError('name a directory, or s3://BUCKET/PATH');
      readKey(options.backupKeyFile);
      const store = await openPlace({
        ...placeOf({ ...options, from }, terminal),
        patience: undefined,
      });
      const findings = await checkStore(store);
      const lines = findings.map(
        ({ detail, result, step }) => [step, detail ? `${result}: ${detail}` : result] as const,
      );
      const json = { place: from, steps: findings.map((finding) => ({ ...finding })) };
      await print(
        terminal,
        options.json ? `${toJson(json)}\n` : fieldList([['place', from], ...lines]),
      );
      const failed = findings.find(({ result }) => result === 'failed');
      if (failed !== undefined) {
        throw new Failure(`${from} cannot keep an archive: ${failed.detail}`);
      }
    },
  );
}
