import { join } from 'node:path';
import { openSegmentName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import { openSegments } from './segment-names.ts';

/**
 * A small spare segment that outlives a clean shutdown, in case the disk fills up before the next
 * start. Without room for one log entry, a new leader could not even serve reads.
 */
const reserveName = 'reserve';
export const reserveBytes = 1024 * 1024;

/** Turns an unused spare segment into the reserve. The caller syncs the directory. */
export async function keepAsReserve(disk: Disk, directory: string, path: string): Promise<void> {
  const file = await disk.openForWriting(path);
  await file.truncate(reserveBytes).finally(() => file.close());
  await disk.rename(path, join(directory, reserveName));
}

/** Turns the reserve, if there is one, into the last open segment. The caller syncs the directory. */
export async function useReserve(disk: Disk, directory: string): Promise<void> {
  const names = await disk.list(directory);
  if (!names.includes(reserveName)) return;
  const counter = (openSegments(names).at(-1)?.counter ?? 0) + 1;
  await disk.rename(join(directory, reserveName), join(directory, openSegmentName(counter)));
}
