import { join } from 'node:path';
import { parseFileName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import { DiskFullError } from '../errors.ts';

/** The fraction of the free space that an incoming snapshot must leave for the log. */
export const shareLeft = 0.1;
/** Free space is rechecked after this many snapshot bytes, or sooner if space is tight. */
export const recheckAfterBytes = 16 * 1024 * 1024;

/** Returns the total size of a directory's snapshots, segments and checkpoint. */
export async function storeBytes(disk: Disk, directory: string): Promise<number> {
  let bytes = 0;
  for (const name of await disk.list(directory)) {
    if (!['snapshot', 'checkpoint', 'closed', 'open'].includes(parseFileName(name).kind)) continue;
    // The file may have been renamed or removed since it was listed.
    const file = await disk.openForReading(join(directory, name)).catch(() => undefined);
    await file?.close();
    bytes += file?.sizeBytes ?? 0;
  }
  return bytes;
}

/**
 * Passes through the chunks of an incoming snapshot as long as there is enough free space, so that
 * an endless snapshot cannot fill the disk. It queries the disk instead of counting bytes, because
 * the compressed file may be much smaller than the chunks.
 *
 * @throws DiskFullError
 */
export async function* leavingSpace(
  disk: Pick<Disk, 'freeBytes'>,
  directory: string,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const take = await spaceGuard(disk, directory);
  for await (const chunk of chunks) {
    await take(chunk.length);
    yield chunk;
  }
}

/**
 * Returns a function that keeps a large write from filling the disk, as `leavingSpace` does for a
 * snapshot. Call it with the size of each piece before writing that piece. It throws a
 * DiskFullError if too little space would be left for the log.
 */
export async function spaceGuard(
  disk: Pick<Disk, 'freeBytes'>,
  directory: string,
): Promise<(bytes: number) => Promise<void>> {
  const free = async (): Promise<number> =>
    (await disk.freeBytes?.(directory)) ?? Number.POSITIVE_INFINITY;
  const leftBytes = shareLeft * (await free());
  const lookAfterBytes = Math.min(recheckAfterBytes, leftBytes);
  let newBytes = 0;
  return async (bytes) => {
    newBytes += bytes;
    if (newBytes < lookAfterBytes) return;
    newBytes = 0;
    if ((await free()) < leftBytes) {
      throw new DiskFullError(directory, new Error('a snapshot would leave no space for the log'));
    }
  };
}
