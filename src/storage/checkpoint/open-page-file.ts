import { join } from 'node:path';
import { checkpointName } from '../directory/file-names.ts';
import { crc } from '../disk/crc.ts';
import type { Disk, ReadableFile } from '../disk/disk.ts';
import { RestartNeededError } from '../errors.ts';

/**
 * A checkpoint from which a running server reads pages on demand. See
 * vfs/backing/checkpoint-source.ts.
 */
export interface OpenPageFile extends ReadableFile {
  checksum(page: Uint8Array): number;
  failed(offset: number, cause: unknown): void;
}

/**
 * Opens a checkpoint for reading individual pages. `onDamage` is called for the first page that is
 * corrupt. The file stays as it is, because only a startup can tell whether anything replaces it.
 */
export async function openPageFile(
  disk: Disk,
  directory: string,
  openPath: string,
  onDamage: (error: unknown) => void,
): Promise<OpenPageFile> {
  const file = await disk.openForReading(openPath);
  const path = join(directory, checkpointName);
  let hasFailed = false;
  return {
    ...file,
    checksum: disk.crc ?? crc,
    failed: (offset, cause) => {
      if (hasFailed) return;
      hasFailed = true;
      onDamage(new RestartNeededError(path, offset, 'the checkpoint is damaged', cause));
    },
  };
}
