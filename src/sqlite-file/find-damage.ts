import { UsageError } from '../base/errors.ts';
import { examine } from './examine.ts';
import { DamagedFile } from './examined-file.ts';
import { violationText } from './violation.ts';

/** See `ExaminedFile.check`. */
interface CheckOptions {
  readonly isQuick?: boolean | undefined;
  readonly replaced?: readonly string[] | undefined;
  readonly onPassed?: (skipped: readonly string[], violations: readonly string[]) => void;
}

/**
 * Runs SQLite's integrity check on a file of any size, on the current thread. Returns the first
 * problem found, or undefined if the file is intact.
 */
export async function findDamage(
  path: string,
  { isQuick = false, onPassed, replaced }: CheckOptions = {},
): Promise<string | undefined> {
  try {
    // An archive of 0.7.0 does not say what is replaced.
    await examine(path, (file) => {
      const skipped = file.check(isQuick, replaced, replaced !== undefined);
      onPassed?.(skipped, file.violations.map(violationText));
    });
    return undefined;
  } catch (error) {
    if (error instanceof DamagedFile) return error.finding;
    if (error instanceof UsageError) return 'the file is not a database';
    throw error;
  }
}
