import { totalmem } from 'node:os';

/** The memory that this process may use: that of the container, or of the machine. */
export function availableMemoryBytes(): number {
  // Node.js says 0 or a huge number when there is no limit for the process.
  const limit = process.constrainedMemory();
  return limit > 0 ? Math.min(limit, totalmem()) : totalmem();
}
