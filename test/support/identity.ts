import { finishRepairs, planIdentity } from '../../src/cluster/members/identity/identity.ts';
import type { Config } from '../../src/settings/config.ts';
import type { Identity } from '../../src/storage/directory/app-files.ts';
import type { DataDirectory } from '../../src/storage/directory/directory.ts';
import type { Disk } from '../../src/storage/disk/disk.ts';

/** Gives a directory its identity as a start does, but without ports, and allows every move. */
export async function establishIdentity(
  config: Config,
  directory: DataDirectory,
  disk: Disk,
  claim: (address: string) => Promise<void>,
): Promise<Identity> {
  await finishRepairs(directory, disk);
  const plan = await planIdentity(config, directory, disk, { claim, checkMove: async () => {} });
  await plan.store(directory);
  return plan.identity;
}
