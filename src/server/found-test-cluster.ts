import type { ServerId } from '../base/ids.ts';
import { withRoles } from '../cluster/forming/next-step.ts';
import type { Config } from '../settings/config.ts';
import { bootstrap, isFresh } from '../storage/directory/bootstrap.ts';
import { createDirectory } from '../storage/disk/create-directory.ts';
import { openDiskFor } from '../storage/disk/open-disk.ts';

/**
 * Bootstraps a server as a member of `config.cluster`, unless it already has data. This is safe
 * only if all servers start this way on empty directories, because it skips the check for an
 * existing cluster.
 */
export async function foundTestCluster({
  cluster = [],
  dataDir,
  diskBackend,
  standbys,
  voters,
}: Config): Promise<void> {
  await createDirectory(dataDir);
  const { disk } = await openDiskFor(dataDir, diskBackend);
  if (!(await isFresh(disk, dataDir))) return;
  const members = cluster.map((address, at) => ({ id: BigInt(at + 1) as ServerId, address }));
  await bootstrap(disk, dataDir, { servers: withRoles(members, voters, standbys) });
}
