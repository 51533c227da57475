import * as fs from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import type { Disk } from './disk.ts';

/*
 * A file system may tell the disk of each block that becomes free (the mount option `discard`), and durable writes wait meanwhile. For a file of
 * gigabytes that takes seconds. So large files are freed a chunk at a time.
 */

const stepBytes = 8 * 1024 * 1024;

/** Closes a file without a name, and frees its space. The thread does not wait. Nobody may read the file any more. */
export function freeInSteps(descriptor: number): void {
  void shrink(descriptor).then(() => fs.close(descriptor, () => {}));
}

/**
 * Removes a file, as `disk.remove` does. The content stays for everybody who has the file open, and under its other names.
 * @param isOpenOnce whether nobody else has a file open, in this process or in another one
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
    // After a power cut the name must not come back with a shorter file.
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
    // Closing the file frees everything that is left.
  }
}
