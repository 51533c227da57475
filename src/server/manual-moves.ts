import { shellWord } from '../base/shell-word.ts';
import { establishIdentity } from '../cluster/members/identity.ts';
import { StartFailure } from '../runtime/process/start-failure.ts';
import type { Config } from '../settings/config.ts';
import { readPin, writePin } from '../storage/directory/address-pin.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import { isFresh } from '../storage/directory/bootstrap.ts';
import type { DataDirectory } from '../storage/directory/directory.ts';
import type { Disk } from '../storage/disk/disk.ts';

/**
 * Like `establishIdentity`, but enforces --moves and records it in the data directory.
 * @throws StartFailure if a move needs confirmation. The new address is then not stored.
 */
export async function establishPinnedIdentity(
  config: Config,
  directory: DataDirectory,
  disk: Disk,
  claim: (address: string) => Promise<void>,
): Promise<Identity> {
  const { path } = directory;
  const pin = await readPin(path);
  const isManual = config.moves === undefined ? pin !== undefined : config.moves === 'manual';
  let home = pin ?? (isManual ? await acceptedAddress(directory) : undefined);
  const check = (address: string, id: bigint | undefined): void => {
    if (home === undefined || address === home || address === config.confirmMove) return;
    throw new StartFailure(
      `${path} is pinned to ${home} (--moves manual), so it does not start at ${address}. If it is a copy, make it a separate cluster: \`dqlited recover ${shellWord(path)} --new-archive --member ${id ?? 'ID'}=${address}\`. If the server has moved with all its data, and has stopped for good at ${home}, start it with --confirm-move ${address}`,
    );
  };
  const identity = await establishIdentity(config, directory, disk, async (address) => {
    const stored = await directory.identity();
    // A directory that has been reset is a new server.
    if (stored === undefined && (await isFresh(disk, path))) home = undefined;
    check(address, stored?.id);
    await claim(address);
  });
  // An unfinished move, an older release or an editor may have stored another address already.
  check(identity.address, identity.id);
  await writePin(path, isManual ? identity.address : undefined);
  return identity;
}

/** Returns the address that the members have for this directory, as far as it knows. */
async function acceptedAddress(directory: DataDirectory): Promise<string | undefined> {
  const own = await directory.identity();
  if (!(await directory.joining())) return own?.address;
  return (await directory.cluster())?.find(({ id }) => id === own?.id)?.address;
}
