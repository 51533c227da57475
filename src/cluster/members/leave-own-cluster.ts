import { isLocal } from '../../base/address.ts';
import type { Config } from '../../operations/settings/config.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { holdsWrites, removeLog } from '../../storage/recovery/unused-log.ts';

/**
 * A server without --cluster founds a cluster of its own on this machine, for example when its package is installed. When it then
 * gets --cluster or --join, it leaves its own cluster and begins with an empty data directory, like the other servers.
 *
 * Nothing is lost by that: no other machine can have been in the cluster, and nobody has written into it.
 * @throws StartFailure when somebody has written into it
 */
export async function leaveOwnCluster(
  config: Pick<Config, 'address' | 'cluster' | 'join'>,
  directory: DataDirectory,
  disk: Disk,
): Promise<void> {
  const { address, cluster, join } = config;
  const others = cluster ?? join;
  if (others === undefined || isLocal(address)) return;
  const own = await directory.identity();
  if (own === undefined || !isLocal(own.address) || others.includes(own.address)) return;
  // Without a list of members, a crash has interrupted this function.
  const members = (await directory.cluster())?.length ?? 1;
  if (members !== 1) return;
  if (await holdsWrites(disk, directory.path)) {
    const { path } = directory;
    const keep =
      cluster === undefined
        ? 'To keep them, start it without --join and copy them with `dqlited dump`'
        : `To take them into the cluster, run this and start this server first: dqlited recover ${path} --member ${own.id}=${address}`;
    throw new StartFailure(
      `${path} has databases of a server that was alone, and now it shall join others. ${keep}. To begin without them, empty ${path}`,
    );
  }
  await removeLog(disk, directory.path);
  await directory.forgetIdentity();
}
