import { join } from 'node:path';
import { checkpointName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import { RestartNeededError, type StorageError } from '../errors.ts';

/**
 * Durably removes the checkpoint. The next startup reads and verifies a snapshot and the log
 * instead.
 */
export async function removeCheckpoint(disk: Disk, directory: string): Promise<void> {
  await disk.remove(join(directory, checkpointName));
  await disk.syncDirectory(directory);
}

/** Creates the fatal error for a server whose checkpoint turned out to be corrupt. */
export function removedCheckpoint(
  path: string,
  offset: number | undefined,
  cause: unknown,
): StorageError {
  const nextStep = 'When the server starts again, it reads a snapshot and the log instead';
  const error = new RestartNeededError(
    path,
    offset,
    `the ${checkpointName} is damaged and was removed`,
    nextStep,
  );
  error.cause = cause;
  return error;
}
