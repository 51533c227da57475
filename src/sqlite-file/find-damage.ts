import { UsageError } from '../base/errors.ts';
import { examine } from './examine.ts';
import { DamagedFile } from './examined-file.ts';

/**
 * Runs SQLite's integrity check on a file of any size, on the current thread. Returns the first
 * problem found, or undefined if the file is intact.
 * @param isQuick see `ExaminedFile.check`
 */
export async function findDamage(path: string, isQuick = false): Promise<string | undefined> {
  try {
    await examine(path, (file) => file.check(isQuick));
    return undefined;
  } catch (error) {
    if (error instanceof DamagedFile) return error.finding;
    if (error instanceof UsageError) return 'the file is not a database';
    throw error;
  }
}
