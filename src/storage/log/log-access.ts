import * as fs from 'node:fs';
import { crc } from '../disk/crc.ts';
import { readFullyNow } from '../disk/node-disk.ts';
import { isWholeBatch } from './segment.ts';

/**
 * Returns the functions that verify database pages and batches of entries read from a log file,
 * using the given checksum implementation.
 */
export function logChecks(checksum: typeof crc) {
  return { checksum, isWholeBatch: (batch: Buffer): boolean => isWholeBatch(batch, checksum) };
}

/**
 * The functions with which the page store reads database pages directly from Raft log files. See
 * vfs/backing/log-file.ts.
 */
export const logReading = { read: readFullyNow, ...logChecks(crc) };

/** Extends `logReading` with the operations that only the main thread needs. */
export const logAccess = {
  ...logReading,
  open: (path: string): number => fs.openSync(path, fs.constants.O_RDONLY),
  /**
   * Closes the descriptor asynchronously. If the file has already been removed, closing it makes
   * the file system free its space, which can be slow.
   */
  close: (descriptor: number): void => fs.close(descriptor, () => {}),
  /**
   * Reads asynchronously into `target`, and resolves to the number of bytes read. That is less than
   * the length of `target` only at the end of the file.
   */
  readLater: (descriptor: number, target: Uint8Array, offset: number): Promise<number> =>
    new Promise((resolve, reject) => {
      fs.read(descriptor, target, 0, target.length, offset, (error, count) =>
        error === null ? resolve(count) : reject(error),
      );
    }),
};
