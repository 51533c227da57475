import { type Command, InvalidArgumentError } from 'commander';
import { Failure } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { escaped } from '../../base/terminal-text.ts';
import { nextRestart } from '../../observe/next-restart.ts';
import { packageVersion } from '../../runtime/process/package-version.ts';
import { textTable } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { type RunningServerOptions, withRunningServer } from '../running-server.ts';
import { serverOverview } from '../server-overview.ts';
import { withJson } from '../shared-options.ts';

interface UpgradeCheckOptions extends RunningServerOptions {
  readonly json?: boolean;
  readonly to?: string;
}

/** The server queries all other members, which can take a few seconds if some don't respond. */
const timeoutMs = 10_000;

/**
 * Adds `dqlited cluster upgrade-check`, whose exit code indicates whether the next server can be
 * restarted.
 */
export function addUpgradeCheckCommand(cluster: Command, terminal: Terminal): void {
  const command = cluster
    .command('upgrade-check')
    .description(
      'show which server to restart next in a rolling upgrade, and whether that is safe now',
    )
    .option(
      '--to <VERSION>',
      'the version to install, which may be older than the current one',
      readVersion,
    )
    .addHelpText(
      'after',
      `
The command queries one server, which queries all others. The exit code is 0 if the next restart is safe
or the upgrade is complete, and 1 otherwise.

Examples:
  dqlited cluster upgrade-check
  until dqlited cluster upgrade-check; do sleep 1; done
  dqlited cluster upgrade-check --to 0.9.0`,
    );
  withJson(withRunningServer(command, timeoutMs)).action(async (options: UpgradeCheckOptions) => {
    const { cluster: overview } = await serverOverview(options, terminal.environment);
    const { leader } = overview;
    const { next, reason, safe } = nextRestart(overview, options.to, packageVersion());
    const members = overview.members.map(({ id, address, role, version }) => {
      return { id, address, role, leader: id === leader?.id, version: version || undefined };
    });
    const rows = members.map((member) => [
      String(member.id),
      member.address,
      member.leader ? `${member.role} (leader)` : member.role,
      member.version ?? '-',
    ]);
    const table = rows.length === 0 ? '' : textTable(['ID', 'ADDRESS', 'ROLE', 'VERSION'], rows);
    const verdict = safe ? `safe: ${escaped(reason)}\n` : '';
    const text = options.json ? `${toJson({ safe, next, reason, members })}\n` : table + verdict;
    await print(terminal, text);
    if (!safe) throw new Failure(`not safe now: ${reason}`);
  });
}

function readVersion(text: string): string {
  const version = /^v?(\d+\.\d+\.\d+(-[\w.-]+)?)$/.exec(text)?.[1];
  if (version === undefined) throw new InvalidArgumentError('It must be a version, such as 0.9.0.');
  return version;
}
