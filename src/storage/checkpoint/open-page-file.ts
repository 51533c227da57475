import { join } from 'node:path';
import { checkpointName } from '../directory/file-names.ts';
import { crc } from '../disk/crc.ts';
import type { Disk, ReadableFile } from '../disk/disk.ts';
import { removeCheckpoint, removedCheckpoint } from './remove-checkpoint.ts';

/**
 * A checkpoint from which a running server reads pages on demand. See
 * vfs/backing/checkpoint-source.ts.
 */
export interface OpenPageFile extends ReadableFile {
  checksum(page: Uint8Array): number;
  failed(offset: number, cause: unknown): void;
}

/**
 * Opens a checkpoint for reading individual pages. If a page is corrupt, the checkpoint is removed
 * and `fatal` is called, which must shut the server down. The next startup then rebuilds the
 * databases from a snapshot and the log, which hold the same data.
 */
export async function openPageFile(
  disk: Disk,
  directory: string,
  openPath: string,
  fatal: (error: unknown) => void,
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
      const error = removedCheckpoint(path, offset, cause);
      removeCheckpoint(disk, directory).then(
        () => fatal(error),
        (failure) => fatal(failure),
      );
    },
  };
}
