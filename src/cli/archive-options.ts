import { type Command, Option } from 'commander';
import type { ArchiveAccess } from '../admin/offline/own-archive.ts';
import type { ArchiveLocation } from '../archive/format/archive-location.ts';
import { howToArchive } from '../archive/format/find-archive.ts';
import { UsageError } from '../base/errors.ts';
import { backupSettings } from '../settings/backup-settings.ts';
import { variableOf } from '../settings/options.ts';
import { integer } from '../settings/setting-kinds.ts';
import { say, type Terminal } from './output/terminal.ts';
import { parsePath, parserOf } from './shared-options.ts';

/** The options needed to access an archive. */
export interface AccessOptions {
  readonly backupKeyFile?: string;
  readonly backupEndpoint?: string;
  readonly backupRegion?: string;
}

/** The options of the commands that read an archive. */
export interface ArchiveOptions extends AccessOptions {
  readonly from: string;
  readonly cluster?: string;
}

/** The options of the commands that complete a data directory from its server's archive. */
export interface OwnArchiveOptions extends AccessOptions {
  readonly backupTo?: string;
}

/**
 * How long to keep retrying failed requests. This is generous because an object store can be
 * unavailable for minutes, and a failed restore has to start from scratch.
 */
const retryTimeoutMs = 600_000;

/** Adds the options that locate the archive. */
export function withArchive(command: Command): Command {
  const from = locationOption(
    '--from <DIR|URL>',
    'the location of the archive, as given to --backup-to',
  );
  return withAccess(
    command
      .addOption(from.makeOptionMandatory())
      .option('--cluster <NAME>', 'the cluster to use, if the archive holds several'),
  );
}

/** Like `withArchive`, but a user who names no archive is told how to turn one on. */
export function withArchiveOrAdvice(command: Command): Command {
  for (const option of withArchive(command).options) option.makeOptionMandatory(false);
  return command.hook('preAction', () => {
    if (command.getOptionValue('from') !== undefined) return;
    throw new UsageError(`name the archive with --from. ${howToArchive}`);
  });
}

/** Creates the `--timeline` option. `otherwise` describes its default. */
export function timelineOption(otherwise: string): Option {
  const doc = `the timeline, as shown by \`dqlited backup list\` (default: ${otherwise})`;
  return new Option('--timeline <N>', doc).argParser(parserOf(integer('N', 1, 999_999)));
}

/**
 * Creates an option for the archive's location. It defaults to the environment variable that the
 * server uses for the same purpose.
 */
export function locationOption(flags: string, doc: string): Option {
  return new Option(flags, doc)
    .env(variableOf('backupTo'))
    .argParser(parserOf(backupSettings.backupTo.kind));
}

/** Adds the `AccessOptions`, which are named after the server's settings. */
export function withAccess(command: Command): Command {
  const option = (flags: string, name: keyof AccessOptions): Option =>
    new Option(flags, backupSettings[name].doc).env(variableOf(name));
  return command
    .addOption(option('--backup-key-file <FILE>', 'backupKeyFile').argParser(parsePath))
    .addOption(option('--backup-endpoint <URL>', 'backupEndpoint'))
    .addOption(option('--backup-region <REGION>', 'backupRegion'));
}

/** Returns what `openOwnArchive` needs. Like a starting server, it does not wait for a busy store. */
export function archiveAccessOf(options: OwnArchiveOptions, terminal: Terminal): ArchiveAccess {
  const location = archiveLocationOf({ ...options, from: '' }, terminal);
  return { ...location, to: options.backupTo, busyRetry: undefined };
}

/**
 * Returns the archive location that the options describe.
 * @param terminal provides the environment, which may hold the S3 credentials
 */
export function archiveLocationOf(options: ArchiveOptions, terminal: Terminal): ArchiveLocation {
  let lastReported: string | undefined;
  const onWait = (problem: string): void => {
    if (problem !== lastReported)
      say(terminal, `${problem}; retrying for up to ${retryTimeoutMs / 60_000} minutes`);
    lastReported = problem;
  };
  let hasWarned = false;
  const onPlaintext = (): void => {
    if (!hasWarned)
      say(
        terminal,
        'warning: a key was given, but the archive holds objects that are not encrypted',
      );
    hasWarned = true;
  };
  return {
    onPlaintext,
    to: options.from,
    keyFile: options.backupKeyFile,
    endpoint: options.backupEndpoint,
    region: options.backupRegion,
    environment: terminal.environment,
    busyRetry: { forMs: retryTimeoutMs, onWait },
  };
}
