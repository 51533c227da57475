import { join } from 'node:path';
import { type Disk, writeWhole } from '../disk/disk.ts';

/**
 * An empty marker: this server may have lost votes or entries, and must not vote until a leader has
 * admitted it (see src/raft/admission.ts).
 */
export const unadmittedName = 'unadmitted';

/** Durably creates the marker. Call this before discarding any state. */
export async function markUnadmitted(disk: Disk, directory: string): Promise<void> {
  if (!(await isUnadmitted(disk, directory))) {
    await writeWhole(disk, join(directory, unadmittedName), Buffer.alloc(0));
  }
  await disk.syncDirectory(directory);
}

/** Durably removes the marker, if there is one. */
export async function clearUnadmitted(disk: Disk, directory: string): Promise<void> {
  if (!(await isUnadmitted(disk, directory))) return;
  await disk.remove(join(directory, unadmittedName));
  await disk.syncDirectory(directory);
}

export async function isUnadmitted(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(directory)).includes(unadmittedName);
}
