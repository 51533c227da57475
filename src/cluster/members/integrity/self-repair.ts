import { setTimeout as pause } from 'node:timers/promises';
import type { Logger } from '../../../base/logger.ts';
import { majority } from '../../../raft/quorum.ts';
import type { Config } from '../../../settings/config.ts';
import type { Identity } from '../../../storage/directory/app-files.ts';
import type { DataDirectory } from '../../../storage/directory/directory.ts';
import { isUnadmitted, markUnadmitted } from '../../../storage/directory/unadmitted.ts';
import type { Disk } from '../../../storage/disk/disk.ts';
import { ClientError } from '../../../wire/client-error.ts';
import { Cluster, type Member } from '../../../wire/queries/cluster.ts';
import type { Dial } from '../../../wire/socket.ts';
import { markDamaged } from '../identity/divergence.ts';

const askTimeoutMs = 3000;
const retryMs = 250;
/** Long enough for the others to elect a leader, if this server was theirs. */
const electionWaitMs = 10_000;

export interface SelfRepairDependencies {
  readonly config: Pick<Config, 'cluster' | 'join'>;
  readonly identity: Identity;
  readonly directory: DataDirectory;
  readonly disk: Disk;
  readonly dial: Dial;
  readonly logger: Logger;
  readonly onWaiting?: ((because: string) => void) | undefined;
}

/**
 * Prepares a member whose files are damaged to start without them. The files stay in place until
 * the other members have a leader, which shows that they have every committed entry.
 * Nothing changes if no such leader can admit this server.
 * @param why describes the damage
 */
export async function prepareSelfRepair(deps: SelfRepairDependencies, why: string): Promise<void> {
  const { config, directory, disk, identity, logger } = deps;
  const members = (await directory.cluster()) ?? [];
  const known = [
    ...members.map(({ address }) => address),
    ...(config.join ?? config.cluster ?? []),
  ];
  const others = [...new Set(known)].filter((address) => address !== identity.address);
  // A server that is still catching up may know only an early member list.
  const isDispensable =
    hasQuorumWithout(identity, members) ||
    (others.length > 0 && (await isUnadmitted(disk, directory.path)));
  const mayRepair = isDispensable
    ? await isListedByLeader(deps, others, why)
    : await hasBecomeDispensable(deps, others);
  if (!mayRepair) return;
  await markUnadmitted(disk, directory.path);
  await markDamaged(directory, why);
  logger.warn(
    { damage: why },
    'setting the damaged files aside, and fetching the data from the leader',
  );
}

function hasQuorumWithout({ id }: Identity, members: readonly Member[]): boolean {
  const voters = members.filter(({ role }) => role === 'voter');
  return voters.filter((voter) => voter.id !== id).length >= majority(voters.length);
}

/**
 * Returns whether the others have a leader and a quorum after all. The stored member list does not
 * show the voters that were added as this server stopped, or since.
 */
async function hasBecomeDispensable(
  { dial, identity }: SelfRepairDependencies,
  servers: readonly string[],
): Promise<boolean> {
  if (servers.length === 0) return false;
  try {
    const { members } = await new Cluster(servers, dial).members(
      AbortSignal.timeout(electionWaitMs),
    );
    const isListed = members.some(
      ({ address, id }) => id === identity.id && address === identity.address,
    );
    return isListed && hasQuorumWithout(identity, members);
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return false;
  }
}

/** Waits until `servers` have a leader, and returns whether it lists this server as a member. */
async function isListedByLeader(
  { dial, identity, logger, onWaiting }: SelfRepairDependencies,
  servers: readonly string[],
  damage: string,
): Promise<boolean> {
  const cluster = new Cluster(servers, dial);
  for (let attempt = 1; ; attempt++) {
    try {
      const { members } = await cluster.members(AbortSignal.timeout(askTimeoutMs));
      return members.some(({ id }) => id === identity.id);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (attempt === 1) {
        const because = `its files are damaged, and it can repair them only when the other servers have a leader: start ${servers.join(', ')}, and keep this data directory as it is`;
        logger.warn(
          { because, damage, reason: error.message },
          'this server is waiting for its cluster',
        );
        onWaiting?.(because);
      }
    }
    await pause(retryMs);
  }
}
