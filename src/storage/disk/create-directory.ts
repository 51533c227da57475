import { mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';

/**
 * Creates a directory and any missing parents. Node's recursive mkdir does the same, but loops
 * forever where directories cannot be created, such as under `/proc`.
 */
export async function createDirectory(path: string, mode = 0o777): Promise<void> {
  if (await isDirectory(path)) return;
  const parent = dirname(path);
  if (parent !== path) await createDirectory(parent, mode);
  try {
    await mkdir(path, { mode });
  } catch (error) {
    // Ignore the error if another process has created the directory in the meantime.
    if (!(await isDirectory(path))) throw error;
  }
}

async function isDirectory(path: string): Promise<boolean> {
  const found = await stat(path).catch(() => undefined);
  return found?.isDirectory() === true;
}
