import { resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import { checkDisk, type DiskReport } from './disk-check.ts';

export type { AppendTimes, DiskReport } from './disk-check.ts';

/**
 * Measures how fast a server could write its Raft log to this directory.
 * @throws UsageError if the directory doesn't exist, StartFailure if it is not writable
 */
export async function checkDirectory(directory: string, seconds: number): Promise<DiskReport> {
  try {
    return await checkDisk(resolve(directory), seconds);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') {
      throw new UsageError(`there is no directory ${directory}: name an existing one`);
    }
    throw new StartFailure(message, { cause: error });
  }
}
