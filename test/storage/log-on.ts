import type { ReadableFile } from '../../src/storage/disk/disk.ts';
import { logReading } from '../../src/storage/log/log-access.ts';
import type { LogAccess } from '../../src/vfs/backing/log-file.ts';
import type { MemoryDisk } from './memory-disk.ts';

/** Returns read access to the log on an in-memory disk. */
export function logOn(disk: MemoryDisk): Omit<LogAccess, 'failed'> & { openCount: () => number } {
  const files: ReadableFile[] = [];
  let closedCount = 0;
  const read: LogAccess['read'] = (descriptor, target, offset) =>
    files[descriptor]?.readNow(target, offset) ?? 0;
  return {
    ...logReading,
    open: (path) => files.push(disk.openNow(path)) - 1,
    close: () => void closedCount++,
    openCount: () => files.length - closedCount,
    read,
    readLater: async (...where) => read(...where),
  };
}
