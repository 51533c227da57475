import { type Command, Option } from 'commander';
import type { RestoreRequest } from '../../admin/offline/restoration.ts';
import { unfinishedWarning } from '../../archive/format/unfinished-timeline.ts';
import type { Restored } from '../../archive/restore/restore.ts';
import { isLocal } from '../../base/address.ts';
import { UsageError } from '../../base/errors.ts';
import { shellWord } from '../../base/shell-word.ts';
import { encryptionText, noKey } from '../../protocol/backup.ts';
import { collectEarly } from '../../runtime/process/memory-policy/collector.ts';
import { settings, variableOf } from '../../settings/options.ts';
import {
  type ArchiveOptions,
  archiveLocationOf,
  timelineOption,
  withArchive,
} from '../archive-options.ts';
import {
  acrossDropOption,
  confirmReplacingDatabase,
  confirmReplacingFiles,
  yesOption,
} from '../confirm.ts';
import { exitCode } from '../failure.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { parsePointInTime } from '../point-in-time.ts';
import { warnOfSchema } from '../schema-warnings.ts';
import { type ServersOptions, withServers } from '../shared-options.ts';
import { importTimeoutMs } from './import.ts';

/** A restore discards buffers quickly, and V8 would let 64 MiB of them pile up. */
const maxGarbageBytes = 16 * 1024 ** 2;

interface RestoreOptions extends ArchiveOptions, ServersOptions {
  readonly address: string;
  readonly as?: string;
  readonly acrossDrop?: boolean;
  readonly at?: number;
  readonly database?: string;
  readonly timeline?: number;
  readonly force?: boolean;
  readonly yes?: boolean;
}

/** Adds `dqlited restore`, which restores databases from an archive to any point in time. */
export function addRestoreCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('restore')
    .description('restore databases from the archive to any point in time')
    .argument('[path]', 'the SQLite file to write or, without --database, an empty data directory')
    .option(
      '--at <TIME>',
      'the point in time, such as "2026-12-17 14:03" or "10 minutes ago" (default: the newest state)',
      (text) => parsePointInTime(text, Date.now()),
    )
    .addOption(timelineOption('the newest, or the one that was current at --at'))
    .option(
      '--force',
      "continue even if the pages differ from a server's digests, the time is ambiguous, or the disk seems too small",
    )
    .option('--database <NAME>', 'the database to restore (default: all, for a new server)')
    .option('--as <NAME>', 'restore into the running cluster, as the database NAME')
    .addOption(acrossDropOption())
    .addOption(yesOption('replacing a database or a file'))
    .addOption(
      new Option('--address <ADDRESS>', 'the address of the new server')
        .env(variableOf('address'))
        .default(settings.address.fallback),
    )
    .addHelpText(
      'after',
      `
The result contains every write acknowledged before the given time, and none that began later. A time without a
zone is in local time.

Examples:
  dqlited restore --from /mnt/backup --at "2026-12-17 14:03" --database app before.db
  dqlited restore --from /mnt/backup --at "2026-12-17 14:03" --database app --as app_before
  dqlited restore --from s3://bucket/path --address 10.0.0.1:9001 /var/lib/dqlited`,
    );
  withServers(withArchive(command), importTimeoutMs).action(
    async (path: string | undefined, options: RestoreOptions) => {
      const { as, database } = options;
      if (as !== undefined) {
        if (database === undefined || path !== undefined) {
          throw new UsageError('--as needs --database, and no file');
        }
        await restoreAs(terminal, as, database, options);
        return;
      }
      if (options.acrossDrop && database !== undefined)
        throw new UsageError(
          '--across-drop does not apply to a file: add --as, or omit --database',
        );
      if (path === undefined) {
        throw new UsageError(
          'name the file to write, or an empty data directory for all databases',
        );
      }
      if (database === undefined) await restoreAll(terminal, path, options);
      else {
        const restored = await restoreOne(terminal, path, database, options);
        report(terminal, `wrote ${path}`, restored);
        await warnOfSchema(terminal, path);
      }
    },
  );
}

/** Restores a database into a file. */
async function restoreOne(
  terminal: Terminal,
  path: string,
  database: string,
  options: RestoreOptions,
): Promise<Restored> {
  await confirmReplacingFiles(terminal, options, [path]);
  const { restoreToFile } = await import('../../admin/offline/restoration.ts');
  const request = requestOf(options, terminal);
  return restoring(() => restoreToFile(request, database, path));
}

/** Restores all databases into the data directory of a new server. */
async function restoreAll(
  terminal: Terminal,
  path: string,
  options: RestoreOptions,
): Promise<void> {
  const { restoreToDirectory } = await import('../../admin/offline/restoration.ts');
  const { acrossDrop, address } = options;
  const request = { ...requestOf(options, terminal), acrossDrop };
  const restored = await restoring(() => restoreToDirectory(request, path, address));
  report(terminal, `wrote ${path}`, restored);
  if (restored.databaseCount === 0) {
    const { earliestMs } = restored;
    const hint =
      earliestMs === undefined
        ? '`dqlited backup list` shows the times that the archive covers'
        : `the earliest time with any data is ${new Date(earliestMs).toISOString()}`;
    say(terminal, `warning: the cluster had no databases at that time; ${hint}`);
  }
  const { problems, reused, revoked, suspended } = restored.revocations;
  if (revoked.length > 0) {
    say(
      terminal,
      `revoked the tokens for the names that were erased or created after that point: ${revoked.join(', ')}`,
    );
  }
  if (reused.length > 0) {
    say(
      terminal,
      `warning: these names seem to have passed to new databases after that point, and now hold the earlier ones again: ${reused.join(', ')}; if a name had a new owner, drop or rename its database before you let that owner in`,
    );
  }
  for (const [name, access] of suspended) {
    const lift = `dqlited database set ${shellWord(name)} access ${access}`;
    if (access !== 'none') say(terminal, `${name} has \`access none\` until you run: ${lift}`);
  }
  for (const problem of problems) {
    say(
      terminal,
      `warning: tokens that were revoked or issued after that point may be valid, so replace the key that signs them (${problem})`,
    );
  }
  if (restored.key !== noKey) {
    say(
      terminal,
      `the archive is ${encryptionText(restored.key)}: without a key, the new cluster's would not be`,
    );
  }
  say(
    terminal,
    `start the server: dqlited start --data-dir ${path} --address ${address}${backupFlags(options)}`,
  );
  if (!isLocal(address)) {
    say(terminal, 'like any new server, it needs certificates (--tls-dir), or --insecure');
  }
  say(terminal, `other servers can join it with an empty --data-dir and --join ${address}`);
  say(terminal, 'add your usual settings, such as --backup-to: the archive does not hold them');
}

/** Returns the flags that keep a restored cluster's archive encrypted. */
function backupFlags({ backupKeyFile }: RestoreOptions): string {
  return backupKeyFile === undefined ? '' : ` --backup-key-file ${shellWord(backupKeyFile)}`;
}

/** Restores a database into the running cluster, alongside the live ones. */
async function restoreAs(
  terminal: Terminal,
  name: string,
  database: string,
  options: RestoreOptions,
): Promise<void> {
  const declined = 'nothing was restored: choose another name with --as';
  const replaces = await confirmReplacingDatabase(terminal, options, name, declined);
  const { withRestoredFile } = await import('../../admin/offline/restoration.ts');
  const { loadRestored } = await import('../load-restored.ts');
  const restored = await restoring(() =>
    withRestoredFile(requestOf(options, terminal), database, (file) =>
      loadRestored(terminal, file, { name, replaces, isSameName: name === database }, options),
    ),
  );
  report(terminal, `restored ${database} as ${name}`, restored);
}

function restoring<T>(work: () => Promise<T>): Promise<T> {
  return endingOnInterrupt(work).finally(collectEarly(maxGarbageBytes));
}

function report(terminal: Terminal, outcome: string, restored: Restored): void {
  for (const damage of restored.skipped) {
    say(
      terminal,
      `warning: skipped a damaged snapshot, and replayed the log from an earlier point instead (${damage})`,
    );
  }
  if (restored.isAtEdge) {
    say(
      terminal,
      'warning: the intact log ends here: any write that followed the last restored one is missing, even if it was made in the same millisecond',
    );
  }
  if (restored.isEndUnconfirmed) {
    say(
      terminal,
      'warning: the archive has lost the record of where its log ends, so later writes may be missing too: if this is a copy of the archive, check that it is complete',
    );
  }
  if (restored.idleSinceMs !== undefined) {
    say(
      terminal,
      `warning: the cluster was idle at ${new Date(restored.idleSinceMs).toISOString()}, and the archive records no write since: if the cluster then failed or lost access to the archive, its last writes may be missing`,
    );
  }
  for (const { lastWriteMs, number } of restored.abandoned) {
    say(
      terminal,
      `warning: timeline ${number} has writes, up to ${new Date(lastWriteMs).toISOString()}, that the cluster no longer has: to restore those instead, pass --timeline ${number}`,
    );
  }
  if (restored.unfinished) say(terminal, unfinishedWarning(restored.unfinished, restored.timeMs));
  say(terminal, `${outcome}${newestIn(restored)}`);
}

function newestIn({ timeline, timeMs }: Restored): string {
  const from = timeline > 1 ? ` from timeline ${timeline}` : '';
  if (timeMs === undefined) return from;
  return `${from}, with everything up to ${new Date(timeMs).toISOString()}`;
}

function requestOf(options: RestoreOptions, terminal: Terminal): RestoreRequest {
  const { at: beforeMs, cluster, force, timeline } = options;
  return { location: archiveLocationOf(options, terminal), cluster, beforeMs, timeline, force };
}

/** Turns Ctrl-C into a normal exit, so that the exit handlers remove the temporary files. */
export async function endingOnInterrupt<T>(work: () => Promise<T>): Promise<T> {
  const interrupt = (): void => process.exit(exitCode.failed);
  process.once('SIGINT', interrupt);
  try {
    return await work();
  } finally {
    process.off('SIGINT', interrupt);
  }
}
