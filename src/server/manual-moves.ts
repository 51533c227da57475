import { hasSeenArchive } from '../archive/format/known-archive.ts';
import {
  type IdentityPlan,
  membersInLog,
  onlyMember,
  planIdentity,
  wasMember,
} from '../cluster/members/identity/identity.ts';
import { moveAdvice } from '../cluster/members/identity/move-advice.ts';
import { StartFailure } from '../runtime/process/start-failure.ts';
import type { Config } from '../settings/config.ts';
import { readPin, writePin } from '../storage/directory/address-pin.ts';
import type { DirectoryView } from '../storage/directory/directory.ts';
import type { Disk } from '../storage/disk/disk.ts';
import { DiskFullError } from '../storage/errors.ts';

/**
 * Like `planIdentity`, but enforces --moves. The plan also records the directory's address for the
 * next start.
 * @throws StartFailure if a move needs confirmation.
 */
export async function planPinnedIdentity(
  config: Config,
  directory: DirectoryView,
  disk: Disk,
  claim: (address: string) => Promise<void>,
): Promise<IdentityPlan> {
  const { path } = directory;
  const isManual = config.moves === 'manual';
  const pin = await readPin(path);
  const home = pin ?? (await acceptedAddress(directory));
  const checkMove = async (address: string): Promise<void> => {
    if (!isManual || [home ?? address, config.confirmMove].includes(address)) return;
    // Only a member has a place that a copy could take.
    if (!(await wasMember(directory, disk))) return;
    if (await movesFreely(config, directory, disk)) return;
    const id = (await directory.identity())?.id;
    // The pin has no checksum. If the log agrees with the address, this is no move.
    const members = await membersInLog(directory, disk);
    if (members.some((member) => member.id === id && member.address === address)) return;
    const advice = moveAdvice(path, id, address);
    throw new StartFailure(
      `${path} belongs to the server at ${home}, so it does not start at ${address}. ${advice}. If addresses change at every start, always run all servers with --moves auto`,
    );
  };
  const { identity, store } = await planIdentity(config, directory, disk, { claim, checkMove });
  return {
    identity,
    async store(locked) {
      await store(locked);
      await writePin(path, isManual ? identity.address : undefined).catch((error: unknown) => {
        // The first pin can wait for a later start, because info.yaml has the same address.
        if (pin !== undefined || !(error instanceof DiskFullError)) throw error;
      });
    },
  };
}

/**
 * An only member without an archive shares nothing with whatever runs at its old address. An earlier
 * archive counts too, or a copy could move first, and be given its original's --backup-to afterwards.
 */
export async function movesFreely(
  config: Pick<Config, 'backupTo'>,
  directory: DirectoryView,
  disk: Disk,
): Promise<boolean> {
  if (config.backupTo !== undefined || hasSeenArchive(directory.path)) return false;
  return (await onlyMember(directory, disk)) !== undefined;
}

/** Returns the address that the members have for this directory, as far as it knows. */
async function acceptedAddress(directory: DirectoryView): Promise<string | undefined> {
  const own = await directory.identity();
  if (!(await directory.joining())) return own?.address;
  return (await directory.cluster())?.find(({ id }) => id === own?.id)?.address;
}
