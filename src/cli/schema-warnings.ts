import { isExpected } from '../base/errors.ts';
import { describeMissing } from '../sqlite-file/missing-features.ts';
import { say, type Terminal } from './output/terminal.ts';

/**
 * Warns if plain SQLite cannot use the schema of a dumped or restored file. That is not a failure,
 * because the file is an exact copy of the database.
 */
export async function warnOfSchema(terminal: Terminal, path: string): Promise<void> {
  const { examine } = await import('../sqlite-file/examine.ts');
  const { DamagedFile } = await import('../sqlite-file/examined-file.ts');
  try {
    const added = await examine(path, (file) => file.added);
    if (added.length === 0) return;
    say(
      terminal,
      `${path} needs ${describeMissing(added)}, which plain SQLite lacks: statements that use this will fail there`,
    );
  } catch (error) {
    if (!isExpected(error)) throw error;
    if (!(error instanceof DamagedFile)) return;
    say(
      terminal,
      `warning: ${path} is an exact copy, but SQLite cannot read it (${error.finding}): loading it takes \`dqlited import --skip-check\``,
    );
  }
}
