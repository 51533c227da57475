import { join } from 'node:path';
import type { Config } from '../../../settings/config.ts';
import type { Identity } from '../../../storage/directory/app-files.ts';
import { hasLog } from '../../../storage/directory/bootstrap.ts';
import type { DataDirectory } from '../../../storage/directory/directory.ts';
import { parseFileName } from '../../../storage/directory/file-names.ts';
import { loadMetadata } from '../../../storage/directory/metadata.ts';
import { isUnadmitted, markUnadmitted } from '../../../storage/directory/unadmitted.ts';
import type { Disk } from '../../../storage/disk/disk.ts';
import { StorageError } from '../../../storage/errors.ts';
import { onlyCopyAdvice } from '../../../storage/recovery/findings.ts';
import { minLastTerm } from './divergence.ts';

/** Returns whether the last known members include a voter other than this server. */
export async function hasOtherVoters(directory: DataDirectory, self: Identity): Promise<boolean> {
  const members = (await directory.cluster()) ?? [];
  return members.some(({ id, role }) => role === 'voter' && id !== self.id);
}

/** Removes an unreadable term and vote from a directory that has no log to go with them. */
export async function discardDamagedVote({ path }: DataDirectory, disk: Disk): Promise<void> {
  const names = await disk.list(path);
  if (hasLog(names)) return;
  try {
    await loadMetadata(disk, path, names);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    await markUnadmitted(disk, path);
    for (const name of names) {
      if (parseFileName(name).kind === 'metadata') await disk.remove(join(path, name));
    }
  }
}

/**
 * Keeps a server without a log from voting until a leader admits it, unless its id is certain to be
 * new. An id from --id never is: the server may have used it before it lost its disk.
 * @throws StorageError if the server was its cluster's only voter
 */
export async function requireAdmissionIfEmpty(
  config: Config,
  directory: DataDirectory,
  disk: Disk,
  self: Identity,
): Promise<void> {
  const { path } = directory;
  const names = await disk.list(path);
  if (hasLog(names) || (await isUnadmitted(disk, path))) return;
  const isNewId = config.id !== self.id && (await directory.joining());
  // A server that has set a diverged log aside keeps its vote, under a rule of its own.
  if (isNewId || (await minLastTerm(directory))) return;
  const { vote } = await loadMetadata(disk, path, names);
  if (vote.votedFor === self.id && !(await hasOtherVoters(directory, self))) {
    throw new StorageError(path, undefined, 'the log is missing', onlyCopyAdvice);
  }
  await markUnadmitted(disk, path);
}
