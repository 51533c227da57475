import type { Disk } from '../disk/disk.ts';
import { DiskFullError } from '../errors.ts';

/** A snapshot from another server must leave this share of the free space to the log. */
const SHARE_LEFT = 0.1;
/** The free space is checked after this many bytes of the snapshot, and more often when there is little space. */
const LOOK_AFTER_BYTES = 16 * 1024 * 1024;

/**
 * Passes on the chunks of a snapshot from another server while there is enough free space, so that an endless snapshot cannot
 * fill the disk. Asks the disk for the free space: the compressed file may be much smaller than the chunks.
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

/** The same for other content. Call the result with the size of each piece before it is written. */
export async function spaceGuard(
  disk: Pick<Disk, 'freeBytes'>,
  directory: string,
): Promise<(bytes: number) => Promise<void>> {
  const free = async (): Promise<number> =>
    (await disk.freeBytes?.(directory)) ?? Number.POSITIVE_INFINITY;
  const leftBytes = SHARE_LEFT * (await free());
  const lookAfterBytes = Math.min(LOOK_AFTER_BYTES, leftBytes);
  let newBytes = 0;
  return async (bytes) => {
    newBytes += bytes;
    if (newBytes < lookAfterBytes) return;
    newBytes = 0;
    if ((await free()) < leftBytes) {
      throw new DiskFullError(directory, new Error('a snapshot leaves no space for the log'));
    }
  };
}
