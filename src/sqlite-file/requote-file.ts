import { realpath } from 'node:fs/promises';
import { ExaminedFile } from './examined-file.ts';
import { OverlaySqlite } from './overlay-sqlite.ts';

/**
 * Applies `ExaminedFile.requote` to a temporary file itself, and returns the notes for the user. A
 * file that SQLite cannot read stays as it is.
 */
export async function requoteFile(path: string): Promise<string[]> {
  const [sqlite, real] = await Promise.all([OverlaySqlite.load(), realpath(path)]);
  const requote = async (): Promise<string[]> => {
    const examined = new ExaminedFile(sqlite, real, path);
    await examined.requote();
    return examined.conversions;
  };
  try {
    const notes = await requote().catch(() => []);
    if (notes.length > 0) await sqlite.file(real)?.saveChanges(real);
    return notes;
  } finally {
    sqlite.close();
  }
}
