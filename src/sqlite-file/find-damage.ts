import { UsageError } from '../base/errors.ts';
import { examine } from './examine.ts';
import { DamagedFile } from './examined-file.ts';

/** Runs SQLite's integrity check on a file of any size, on this thread. Returns the first finding. Undefined: the file is sound. */
export async function findDamage(path: string): Promise<string | undefined> {
  try {
    await examine(path, (file) => file.check(false));
    return undefined;
  } catch (error) {
    if (error instanceof DamagedFile) return error.finding;
    if (error instanceof UsageError) return 'the file is no database';
    throw error;
  }
}
