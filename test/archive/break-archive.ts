import { rmSync, writeFileSync } from 'node:fs';
import { until } from '../support/until.ts';

/** Replaces the archive directory of a running server with a file, so that archiving fails. */
export function breakArchive(directory: string): Promise<void> {
  return until(
    () => {
      try {
        rmSync(directory, { recursive: true, force: true });
        writeFileSync(directory, 'a file in place of the directory');
        return true;
      } catch {
        // The server has just written to the directory or recreated it.
        return false;
      }
    },
    () => 'the archive is gone',
  );
}
