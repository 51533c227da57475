import * as fs from 'node:fs';
import { crc } from '../disk/crc.ts';
import { readFullyNow } from '../disk/node-disk.ts';
import { isWholeBatch } from './segment.ts';

/** The functions that check pages and batches of the log, with this implementation of the checksum. */
export function logChecks(checksum: typeof crc) {
  return { checksum, isWholeBatch: (batch: Buffer): boolean => isWholeBatch(batch, checksum) };
}

/** Reads files of the log for the databases: see vfs/backing/log-file.ts. */
export const logReading = { read: readFullyNow, ...logChecks(crc) };

/** The same for the main thread. */
export const logAccess = {
  ...logReading,
  open: (path: string): number => fs.openSync(path, fs.constants.O_RDONLY),
  /** The thread does not wait. If the file was removed, the file system frees its space now. */
  close: (descriptor: number): void => fs.close(descriptor, () => {}),
  /** Returns fewer bytes only at the end of the file. */
  readLater: (descriptor: number, target: Uint8Array, offset: number): Promise<number> =>
    new Promise((resolve, reject) => {
      fs.read(descriptor, target, 0, target.length, offset, (error, count) =>
        error === null ? resolve(count) : reject(error),
      );
    }),
};
