import { basename } from 'node:path';
import { closeSegmentFile } from '../log/segment-files.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { copyAside, moveAside, nanosecondsOf } from './corrupt-files.ts';
import type { FileRemover } from './file-remover.ts';
import type { Repair } from './findings.ts';

/**
 * Applies repairs in order, making each durable before starting the next. After a crash, the next
 * scan finds the remaining ones.
 */
export async function applyRepairs(
  { clock, directory, disk }: Pick<DiskRaftStoreOptions, 'clock' | 'directory' | 'disk'>,
  remover: FileRemover,
  repairs: readonly Repair[],
): Promise<void> {
  const nanoseconds = nanosecondsOf(clock);
  for (const repair of repairs) {
    const { kind, path } = repair;
    if (kind === 'remove') await disk.remove(path);
    else if (kind === 'moveAside' || kind === 'removeCovered') {
      const isRemoved = 'last' in repair && (await remover.remove(basename(path), repair.last));
      if (!isRemoved) await moveAside(disk, directory, path, nanoseconds);
    } else {
      if (kind === 'salvage') await copyAside(disk, directory, path, nanoseconds);
      await closeSegmentFile(disk, directory, path, repair.usedBytes, repair.segment);
    }
    await disk.syncDirectory(directory);
  }
}
