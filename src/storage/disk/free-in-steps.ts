import * as fs from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import type { Disk } from './disk.ts';

/*
 * Large files are freed a chunk at a time. With the `discard` mount option, the file system reports
 * every freed block to the device, which stalls durable writes. For a multi-gigabyte file, that
 * takes seconds.
 */

export const stepBytes = 8 * 1024 * 1024;

/**
 * Frees an unlinked file's space and closes it, without blocking the thread. The file must have no
 * remaining readers.
 */
export function freeInSteps(descriptor: number): void {
  void shrink(descriptor).then(() => fs.close(descriptor, () => {}));
}

/**
 * Removes a file like `disk.remove`, but frees its space gradually by truncating it in steps. The
 * truncation is skipped if the file is still open elsewhere or has other hard links, so that those
 * users keep its contents.
 * @param isOpenOnce returns whether the given descriptor is the only one, in any process, that has
 * the file open
 */
export async function removeInSteps(
  disk: Pick<Disk, 'remove' | 'syncDirectory'>,
  path: string,
  isOpenOnce: (descriptor: number) => boolean,
): Promise<void> {
  const file = await stat(path)
    .then(({ size }) => (size > stepBytes ? open(path, 'r+') : undefined))
    .catch(() => undefined);
  try {
    await disk.remove(path);
    if (file === undefined) return;
    // Make the removal durable before truncating. Otherwise, after a power failure, the file could
    // reappear under its name with part of its contents missing.
    await disk.syncDirectory(dirname(path));
    if ((await file.stat()).nlink === 0 && isOpenOnce(file.fd)) await shrink(file.fd);
  } finally {
    await file?.close();
  }
}

async function shrink(descriptor: number): Promise<void> {
  try {
    const { size } = await promisify(fs.fstat)(descriptor);
    for (let left = size - stepBytes; left > 0; left -= stepBytes) {
      await promisify(fs.ftruncate)(descriptor, left);
    }
  } catch {
    // Ignore the error, since closing the file frees whatever space is left.
  }
}
