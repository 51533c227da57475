import type { Command } from 'commander';
import { type ArchiveLocation, openLocation } from '../../archive/format/archive-location.ts';
import { findArchives } from '../../archive/format/find-archive.ts';
import { readKeyring } from '../../archive/format/keyring.ts';
import { keysOf } from '../../archive/format/timeline-keys.ts';
import { checkStore } from '../../archive/store/store-check.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { encryptionText, noKey } from '../../protocol/backup.ts';
import { backupSettings } from '../../settings/backup-settings.ts';
import {
  type AccessOptions,
  archiveLocationOf,
  locationOption,
  withAccess,
} from '../archive-options.ts';
import { keyText } from '../output/key-text.ts';
import { fieldList } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { parserOf, withJson } from '../shared-options.ts';

interface CheckBackupOptions extends AccessOptions {
  readonly backupTo?: string;
  readonly from?: string;
  readonly json?: boolean;
}

/** Adds `dqlited check backup`, which tests every storage operation that an archive needs. */
export function addCheckBackupCommand(check: Command, terminal: Terminal): void {
  const parseLocation = parserOf(backupSettings.backupTo.kind);
  const command = check
    .command('backup')
    .description('test an archive location by writing, listing, reading and deleting an object')
    .argument('[place]', 'a directory, or s3://BUCKET/PATH', parseLocation)
    .addOption(locationOption('--backup-to <DIR|URL>', 'the location, as given to the server'))
    .option('--from <DIR|URL>', 'the location, as given to `dqlited restore`', parseLocation)
    .addHelpText(
      'after',
      `
Run it as the server's user, with the server's credentials. The exit code is 1 if the location cannot hold an archive,
or if it has archives and no key in --backup-key-file decrypts any of them.

Example:
  dqlited check backup s3://bucket/path`,
    );
  withJson(withAccess(command)).action(
    async (given: string | undefined, options: CheckBackupOptions) => {
      const from = given ?? options.from ?? options.backupTo;
      if (from === undefined) throw new UsageError('name a directory, or s3://BUCKET/PATH');
      const [key = noKey] = readKeyring(options.backupKeyFile).fingerprints;
      const location = {
        ...archiveLocationOf({ ...options, from }, terminal),
        busyRetry: undefined,
      };
      const findings = await checkStore(await openLocation(location));
      const failed = findings.find(({ result }) => result === 'failed');
      const archives = failed ? [] : await existingArchives(location);
      const encryption = [
        `a new archive would be ${encryptionText(key).replace('not encrypted', 'unencrypted')}`,
        ...archives.map(({ text }) => text),
      ];
      const lines = findings.map(
        ({ detail, result, step }) => [step, detail ? `${result}: ${detail}` : result] as const,
      );
      const json = { place: from, steps: findings.map((finding) => ({ ...finding })), encryption };
      await print(
        terminal,
        options.json
          ? `${toJson(json)}\n`
          : fieldList([['place', from], ...lines, ['encryption', encryption.join('; ')]]),
      );
      if (failed !== undefined) {
        throw new Failure(`${from} cannot keep an archive: ${failed.detail}`);
      }
      const readable = archives.filter(({ isLocked }) => isLocked !== undefined);
      if (readable.length > 0 && readable.every(({ isLocked }) => isLocked)) {
        throw new Failure(
          `cannot decrypt any archive in ${from}: pass its key with --backup-key-file, or give a new cluster a location of its own`,
        );
      }
    },
  );
}

/** Says how each archive at the location is encrypted, as far as the credentials may read it. */
async function existingArchives(
  location: ArchiveLocation,
): Promise<{ readonly text: string; readonly isLocked?: boolean }[]> {
  const found = [];
  for (const archive of await findArchives(location).catch(() => [])) {
    const subject = `that of cluster ${archive.cluster} is`;
    try {
      const [key] = await keysOf(archive, [await archive.newestTimeline()]);
      if (key) found.push({ text: `${subject} ${keyText(archive, key)}`, isLocked: key.isLocked });
    } catch (error) {
      found.push({ text: `${subject} unreadable (${(error as Error).message})` });
    }
  }
  return found;
}
