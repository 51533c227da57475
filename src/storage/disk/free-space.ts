import { statfsSync } from 'node:fs';

/** A file system's total size, and the space still available to this process. */
export interface FreeSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/**
 * Queries the file system that holds a directory. Returns undefined if it does not report its size.
 */
export function freeSpaceOf(directory: string): FreeSpace | undefined {
  try {
    const { bavail, bfree, blocks, bsize } = statfsSync(directory);
    if (blocks === 0) return undefined;
    // Count the file system's reserved blocks as free only when running as root, since other users
    // cannot allocate them.
    const free = process.getuid?.() === 0 ? bfree : bavail;
    return { freeBytes: free * bsize, totalBytes: blocks * bsize };
  } catch {
    return undefined;
  }
}
