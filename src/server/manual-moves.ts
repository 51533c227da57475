import { hasSeenArchive } from '../archive/format/known-archive.ts';
import {
  establishIdentity,
  membersInLog,
  onlyMember,
  wasMember,
} from '../cluster/members/identity/identity.ts';
import { moveAdvice } from '../cluster/members/identity/move-advice.ts';
import { StartFailure } from '../runtime/process/start-failure.ts';
import type { Config } from '../settings/config.ts';
import { readPin, writePin } from '../storage/directory/address-pin.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import type { DataDirectory } from '../storage/directory/directory.ts';
import type { Disk } from '../storage/disk/disk.ts';
import { DiskFullError } from '../storage/errors.ts';

/**
 * Like `establishIdentity`, but enforces --moves, and records the directory's address for the next
 * start.
 * @throws StartFailure if a move needs confirmation. The new address is then not stored.
 */
export async function establishPinnedIdentity(
  config: Config,
  directory: DataDirectory,
  disk: Disk,
  claim: (address: string) => Promise<void>,
): Promise<Identity> {
  const { path } = directory;
  const isManual = config.moves === 'manual';
  const pin = await readPin(path);
  const home = pin ?? (await acceptedAddress(directory));
  const check = async (address: string): Promise<void> => {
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
  let checked: string | undefined;
  const identity = await establishIdentity(config, directory, disk, async (address) => {
    await check(address);
    checked = address;
    await claim(address);
  });
  // An unfinished move, an older release or an editor may have stored another address already.
  if (checked === undefined) await check(identity.address);
  await writePin(path, isManual ? identity.address : undefined).catch((error: unknown) => {
    // The first pin can wait for a later start, because info.yaml has the same address.
    if (pin !== undefined || !(error instanceof DiskFullError)) throw error;
  });
  return identity;
}

/**
 * An only member without an archive shares nothing with whatever runs at its old address. An earlier
 * archive counts too, or a copy could move first, and be given its original's --backup-to afterwards.
 */
export async function movesFreely(
  config: Pick<Config, 'backupTo'>,
  directory: DataDirectory,
  disk: Disk,
): Promise<boolean> {
  if (config.backupTo !== undefined || hasSeenArchive(directory.path)) return false;
  return (await onlyMember(directory, disk)) !== undefined;
}

/** Returns the address that the members have for this directory, as far as it knows. */
async function acceptedAddress(directory: DataDirectory): Promise<string | undefined> {
  const own = await directory.identity();
  if (!(await directory.joining())) return own?.address;
  return (await directory.cluster())?.find(({ id }) => id === own?.id)?.address;
}
