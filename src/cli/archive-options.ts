import { type Command, Option } from 'commander';
import type { ArchivePlace } from '../archive/place.ts';
import { backupSettings } from '../server/settings/backup-settings.ts';
import { type SettingName, variableOf } from '../server/settings/options.ts';
import { parsePath, parserOf } from './shared-options.ts';
import type { Terminal } from './terminal.ts';

/** The options of commands that read an archive. */
export interface ArchiveOptions {
  readonly from: string;
  readonly cluster?: string;
  readonly backupKeyFile?: string;
  readonly backupEndpoint?: string;
  readonly backupRegion?: string;
}

/** Adds the options that say where the archive is. They have the names of the settings of the server. */
export function withArchive(command: Command): Command {
  const { backupEndpoint, backupKeyFile, backupRegion, backupTo } = backupSettings;
  const option = (flags: string, doc: string, name: SettingName): Option =>
    new Option(flags, doc).env(variableOf(name));
  return command
    .addOption(
      option('--from <DIR|URL>', 'the archive: the value of --backup-to', 'backupTo')
        .argParser(parserOf(backupTo.kind))
        .makeOptionMandatory(),
    )
    .option('--cluster <NAME>', 'the cluster, if the archive has several')
    .addOption(
      option('--backup-key-file <FILE>', backupKeyFile.doc, 'backupKeyFile').argParser(parsePath),
    )
    .addOption(option('--backup-endpoint <URL>', backupEndpoint.doc, 'backupEndpoint'))
    .addOption(option('--backup-region <REGION>', backupRegion.doc, 'backupRegion'));
}

/** @param terminal has the variables that may name the credentials for S3 */
export function placeOf(options: ArchiveOptions, { environment }: Terminal): ArchivePlace {
  return {
    to: options.from,
    keyFile: options.backupKeyFile,
    endpoint: options.backupEndpoint,
    region: options.backupRegion,
    environment,
  };
}
