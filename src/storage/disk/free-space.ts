import { statfsSync } from 'node:fs';

/** The size of a file system, and how much of it this process can still use. */
export interface FreeSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Asks the file system of a directory. Undefined: it does not tell. */
export function freeSpaceOf(directory: string): FreeSpace | undefined {
  try {
    const { bavail, bfree, blocks, bsize } = statfsSync(directory);
    if (blocks === 0) return undefined;
    // Only root may use the reserved blocks.
    const free = process.getuid?.() === 0 ? bfree : bavail;
    return { freeBytes: free * bsize, totalBytes: blocks * bsize };
  } catch {
    return undefined;
  }
}
