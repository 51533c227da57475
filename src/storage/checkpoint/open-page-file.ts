import { join } from 'node:path';
import { checkpointName } from '../directory/file-names.ts';
import { crc } from '../disk/crc.ts';
import type { Disk, ReadableFile } from '../disk/disk.ts';
import { removeCheckpoint, removedCheckpoint } from './remove-checkpoint.ts';

/** A checkpoint from which a running server reads pages: see vfs/backing/checkpoint-source.ts. */
export interface OpenPageFile extends ReadableFile {
  checksum(page: Uint8Array): number;
  failed(offset: number, cause: unknown): void;
}

/**
 * Opens a checkpoint for reading single pages. When a page is damaged, the checkpoint is removed, and `fatal` has to end the
 * server: the next start takes the databases from a snapshot and the log, which hold everything.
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
