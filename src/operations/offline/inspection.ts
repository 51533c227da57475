import { resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import { type DirectoryReport, inspectDirectory } from '../../storage/recovery/inspect.ts';

export type { DirectoryReport } from '../../storage/recovery/inspect.ts';

/**
 * Reads all files of a data directory, and reports their contents and all damage. Changes nothing.
 * @throws UsageError when the directory does not exist
 */
export async function inspectDataDirectory(directory: string): Promise<DirectoryReport> {
  try {
    return await inspectDirectory(new NodeDisk(), resolve(directory));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'ENOTDIR') throw error;
    throw new UsageError(`there is no directory ${directory}: name the --data-dir of a server`);
  }
}
