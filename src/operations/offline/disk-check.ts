import { resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import { checkDisk, type DiskReport } from '../../storage/disk/disk-check.ts';

export type { AppendTimes, DiskReport } from '../../storage/disk/disk-check.ts';

/**
 * Measures how fast a log in this directory would be.
 * @throws UsageError when the directory does not exist, StartFailure when it cannot be written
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
