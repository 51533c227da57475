import { open } from 'node:fs/promises';
import { pageBytes } from '../../protocol/commands.ts';
import { isInternalFile, isInternalName } from '../../protocol/internal-files.ts';

/**
 * Returns true if a restored file is one of the server's internal databases, which are
 * hidden from operators.
 */
export async function isInternalDatabase(name: string, path: string): Promise<boolean> {
  if (!isInternalName(name)) return false;
  const file = await open(path);
  try {
    const { buffer } = await file.read(Buffer.alloc(pageBytes), 0, pageBytes, 0);
    return isInternalFile(name, buffer);
  } finally {
    await file.close();
  }
}
