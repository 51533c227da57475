import { type Command, InvalidArgumentError } from 'commander';
import type { Recovery } from '../../admin/offline/recovery.ts';
import { UsageError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Role, Server } from '../../protocol/log.ts';
import { choice, memberAddress, unsigned64 } from '../../settings/setting-kinds.ts';
import {
  archiveAccessOf,
  locationOption,
  type OwnArchiveOptions,
  withAccess,
} from '../archive-options.ts';
import { type ConfirmOptions, confirm, wouldAsk, yesOption } from '../confirm.ts';
import { fieldList, textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parserOf } from '../shared-options.ts';

interface RecoverOptions extends ConfirmOptions, OwnArchiveOptions {
  readonly member?: readonly Server[];
  readonly newArchive?: boolean;
  readonly withoutArchive?: boolean;
  readonly dryRun?: boolean;
}

const archiveWarning =
  ' Backups will continue in the same archive, so pass --new-archive if this is a copy of a running cluster.';
const memberForm = 'ID=ADDRESS or ID=ADDRESS=ROLE';
const parseId = parserOf(unsigned64(1n));
const parseAddress = parserOf(memberAddress);
const parseRole = parserOf(
  choice(['voter', 'standby', 'spare'] as const satisfies readonly Role[]),
);

/**
 * Adds `dqlited recover DIR`, which forces a new membership on a cluster that has lost its quorum.
 */
export function addRecoverCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('recover')
    .description('force a new membership on a cluster that has lost its quorum')
    .argument('<directory>', 'the data directory of a dqlited or C dqlite server')
    .option(
      `--member <${memberForm.split(' ')[0]}[=ROLE]>`,
      'a member of the new cluster (repeatable); the role defaults to voter. Without this option, this server is the only member',
      addMember,
    )
    .option(
      '--new-archive',
      'start a separate backup archive; use this on a copy whose original cluster is still running',
    )
    .addOption(
      locationOption(
        '--backup-to <DIR|URL>',
        'first add the writes that this server lacks from this archive (default: the directory that the server has used)',
      ),
    )
    .option('--without-archive', 'give up any writes that only the archive has')
    .option('--dry-run', 'show the changes without applying them')
    .addOption(yesOption('changing the membership'))
    .addHelpText(
      'after',
      `
Do not use this command if a majority of the voters can still be started: start them, and no data is lost.

Otherwise stop all servers, and recover the server with the newest log. \`dqlited doctor DIR\` shows the
last entry of a log: the newest log has the highest term, with ties broken by the highest index. Any data
that existed only on the lost servers is gone, unless the archive has it.

On Kubernetes, follow "The majority is lost" in docs/operations/kubernetes-runbooks.md.

Examples:
  dqlited recover /var/lib/dqlited --dry-run
  dqlited recover /var/lib/dqlited
  dqlited recover /var/lib/dqlited --member 1=10.0.0.1:9001 --member 2=10.0.0.2:9001=standby`,
    );
  withAccess(command).action(async (directory: string, options: RecoverOptions) => {
    const { openOwnArchive } = await import('../../admin/offline/own-archive.ts');
    const { recoverDataDirectory } = await import('../../admin/offline/recovery.ts');
    const dryRun = options.dryRun === true;
    const { newArchive, withoutArchive } = options;
    const isNamed = command.getOptionValueSource('backupTo') === 'cli';
    if (isNamed && withoutArchive) throw new UsageError('omit --backup-to or --without-archive');
    const access = archiveAccessOf(options, terminal);
    const source = withoutArchive ? undefined : await openOwnArchive(directory, access);
    // A copy inherits the original's environment and files, which say nothing about what it should hold.
    const catchUp = isNamed ? 'always' : 'unlessCopy';
    const common = { newArchive, source, catchUp: withoutArchive ? 'never' : catchUp } as const;
    const asks = !dryRun && wouldAsk(terminal, options);
    if (asks) {
      const plan = await recoverDataDirectory(directory, options.member, {
        ...common,
        dryRun: true,
      });
      await print(terminal, recoveryText(plan));
      const warning = `This discards every write that only other servers have.${plan.archive === undefined ? '' : archiveWarning}`;
      await confirm(terminal, options, { warning, declined: 'nothing was changed' });
    }
    const recovery = await recoverDataDirectory(directory, options.member, { ...common, dryRun });
    if (!asks) await print(terminal, recoveryText(recovery));
    for (const line of nextSteps(recovery, dryRun)) say(terminal, line);
  });
}

function addMember(text: string, before: readonly Server[] = []): readonly Server[] {
  const [id = '', at = '', role = 'voter', ...rest] = text.split('=');
  if (at === '' || rest.length > 0) throw new InvalidArgumentError(`It must be ${memberForm}.`);
  const member = { id: parseId(id) as ServerId, address: parseAddress(at), role: parseRole(role) };
  return [...before, member];
}

function recoveryText(recovery: Recovery): string {
  const { after, before, directory, identity, index, lastIndex, lastTerm, term } = recovery;
  const fields = fieldList([
    ['directory', directory],
    ['server', identity && `${identity.id} at ${identity.address}`],
    ['log', `ends with entry ${lastIndex} of term ${lastTerm}`],
    [
      'from the archive',
      recovery.archivedEntries > 0
        ? `entries ${lastIndex - recovery.archivedEntries + 1} to ${lastIndex}`
        : undefined,
    ],
    ['LOST', recovery.loss],
    ['new entry', `${index} of term ${term}, with these members:`],
  ]);
  const ids = new Set([...before, ...after].map(({ id }) => id));
  const rows = [...ids].map((id) => {
    const [old, now] = [before, after].map((list) => list.find((server) => server.id === id));
    return [String(id), (now ?? old)?.address ?? '', old?.role ?? '-', now?.role ?? 'gone'];
  });
  return `${fields}\n${textTable(['ID', 'ADDRESS', 'WAS', 'WILL BE'], rows)}`;
}

function nextSteps({ after, archive, directory, identity }: Recovery, dryRun: boolean): string[] {
  const others = after.filter(({ id }) => id !== identity?.id);
  const steps = [
    dryRun ? 'nothing was changed. After a run without --dry-run:' : 'done. Next steps:',
    '- never start a server that is no longer a member with its old data directory',
  ];
  if (others.length > 0) {
    const names = others.map(({ id, address: at }) => `${id} (${at})`).join(', ');
    steps.push(
      `- on ${names}: replace all files in the data directory with a copy of ${directory}, but keep the old info.yaml`,
      '- then start all members',
    );
  } else {
    steps.push(
      `- start this server: it is the only member. Other servers can join with an empty --data-dir and --join ${after[0]?.address}`,
    );
  }
  if (archive !== undefined) {
    steps.push(
      '- with --backup-to the cluster continues its archive. If this is a copy of a cluster that still runs, give it another --backup-to',
    );
  }
  return steps;
}
