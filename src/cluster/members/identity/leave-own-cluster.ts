import { isLocal } from '../../../base/address.ts';
import { StartFailure } from '../../../runtime/process/start-failure.ts';
import type { Config } from '../../../settings/config.ts';
import type { DataDirectory, DirectoryView } from '../../../storage/directory/directory.ts';
import type { Disk } from '../../../storage/disk/disk.ts';
import { holdsWrites, removeLog } from '../../../storage/recovery/unused-log.ts';

/**
 * Returns whether the server must discard a local single-server cluster in order to join a real one.
 * A server started without --cluster bootstraps such a cluster, for example when its package is
 * installed. If it is later given --cluster or --join, it starts over with an empty data directory,
 * like the other servers.
 *
 * No data is lost: no other machine can have been a member, and the cluster has never been written
 * to.
 * @throws StartFailure if the cluster has been written to
 */
export async function mustLeaveOwnCluster(
  config: Pick<Config, 'address' | 'cluster' | 'join'>,
  directory: DirectoryView,
  disk: Disk,
): Promise<boolean> {
  const { address, cluster, join } = config;
  const others = cluster ?? join;
  if (others === undefined || isLocal(address)) return false;
  const own = await directory.identity();
  if (own === undefined || !isLocal(own.address) || others.includes(own.address)) return false;
  // Treat a missing member list as a single-member cluster. The list is missing if a crash
  // interrupted `leaveOwnCluster`, whose cleanup must now be completed.
  const members = (await directory.cluster())?.length ?? 1;
  if (members !== 1) return false;
  if (await holdsWrites(disk, directory.path)) {
    const { path } = directory;
    const keep =
      cluster === undefined
        ? 'To keep them, start it without --join and copy them with `dqlited dump`'
        : `To bring them into the cluster, run this and start this server first: dqlited recover ${path} --member ${own.id}=${address}`;
    throw new StartFailure(
      `${path} holds the databases of a standalone server, which is now configured to join a cluster. ${keep}. To start without them, empty ${path}`,
    );
  }
  return true;
}

/** Discards the cluster that `mustLeaveOwnCluster` has found. */
export async function leaveOwnCluster(directory: DataDirectory, disk: Disk): Promise<void> {
  await removeLog(disk, directory.path);
  await directory.forgetIdentity();
}
