import { totalmem } from 'node:os';

/**
 * Returns the memory available to this process: the container's limit, or else the machine's total.
 */
export function availableMemoryBytes(): number {
  // Node.js returns 0 or a huge number if the process has no limit.
  const limit = process.constrainedMemory();
  return limit > 0 ? Math.min(limit, totalmem()) : totalmem();
}
