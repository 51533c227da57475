import { type Command, Option } from 'commander';
import type { ArchivePlace } from '../archive/place.ts';
import { backupSettings } from '../operations/settings/backup-settings.ts';
import { variableOf } from '../operations/settings/options.ts';
import { integer } from '../operations/settings/setting-kinds.ts';
import { say, type Terminal } from './output/terminal.ts';
import { parsePath, parserOf } from './shared-options.ts';

/** The options that say how to get at an archive. */
export interface AccessOptions {
  readonly backupKeyFile?: string;
  readonly backupEndpoint?: string;
  readonly backupRegion?: string;
}

/** The options of commands that read an archive. */
export interface ArchiveOptions extends AccessOptions {
  readonly from: string;
  readonly cluster?: string;
}

/** A store can be busy for minutes, and a restore that gives up has to begin again. */
const patienceMs = 600_000;

/** Adds the options that say where the archive is. */
export function withArchive(command: Command): Command {
  const from = placeOption('--from <DIR|URL>', 'the archive: the value of --backup-to');
  return withAccess(
    command
      .addOption(from.makeOptionMandatory())
      .option('--cluster <NAME>', 'the cluster, if the archive has several'),
  );
}

/** The option `--timeline`. */
export function timelineOption(otherwise: string): Option {
  const doc = `the timeline, as \`dqlited backup list\` shows it (default: ${otherwise})`;
  return new Option('--timeline <N>', doc).argParser(parserOf(integer('N', 1, 999_999)));
}

/** An option for the place of an archive. Its default is the variable of the server. */
export function placeOption(flags: string, doc: string): Option {
  return new Option(flags, doc)
    .env(variableOf('backupTo'))
    .argParser(parserOf(backupSettings.backupTo.kind));
}

/** Adds the options of `AccessOptions`. They have the names of the settings of the server. */
export function withAccess(command: Command): Command {
  const option = (flags: string, name: keyof AccessOptions): Option =>
    new Option(flags, backupSettings[name].doc).env(variableOf(name));
  return command
    .addOption(option('--backup-key-file <FILE>', 'backupKeyFile').argParser(parsePath))
    .addOption(option('--backup-endpoint <URL>', 'backupEndpoint'))
    .addOption(option('--backup-region <REGION>', 'backupRegion'));
}

/** @param terminal has the variables that may name the credentials for S3 */
export function placeOf(options: ArchiveOptions, terminal: Terminal): ArchivePlace {
  let said: string | undefined;
  const onWait = (problem: string): void => {
    if (problem !== said)
      say(terminal, `${problem}; trying again for ${patienceMs / 60_000} minutes`);
    said = problem;
  };
  return {
    to: options.from,
    keyFile: options.backupKeyFile,
    endpoint: options.backupEndpoint,
    region: options.backupRegion,
    environment: terminal.environment,
    patience: { forMs: patienceMs, onWait },
  };
}
