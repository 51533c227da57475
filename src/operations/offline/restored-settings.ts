import { open } from 'node:fs/promises';
import { pageBytes } from '../../protocol/commands.ts';
import { isSettingsFile, settingsDatabase } from '../../protocol/database-settings.ts';

/**
 * Returns true if a restored file is the internal database of per-database settings, which is
 * hidden from operators.
 */
export async function holdsSettings(name: string, path: string): Promise<boolean> {
  if (name !== settingsDatabase) return false;
  const file = await open(path);
  try {
    const { buffer } = await file.read(Buffer.alloc(pageBytes), 0, pageBytes, 0);
    return isSettingsFile(buffer);
  } finally {
    await file.close();
  }
}
