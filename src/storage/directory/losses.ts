import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Disk, readWhole, removeIfPresent, writeWhole } from '../disk/disk.ts';

/**
 * A text file with one line for each loss of acknowledged data that the server has started in spite
 * of. It stays until an operator accepts them.
 */
const fileName = 'lost';

/** Returns the losses that no operator has accepted yet. */
export function readLosses(directory: string): string[] {
  const unreadable = `data was lost, and the file "${fileName}" that describes it is damaged`;
  try {
    const text = readFileSync(join(directory, fileName), 'utf8');
    return /^([^\0\n]+\n)+$/.test(text) ? text.trimEnd().split('\n') : [unreadable];
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? [] : [unreadable];
  }
}

/** Durably adds a loss. Call this before removing the evidence for it. */
export async function recordLoss(disk: Disk, directory: string, what: string): Promise<void> {
  const path = join(directory, fileName);
  const before = String(await readWhole(disk, path).catch(() => ''));
  if (before.includes(what)) return;
  const temporary = join(directory, `tmp-${fileName}`);
  await removeIfPresent(disk, temporary);
  await writeWhole(disk, temporary, Buffer.from(`${before}${what}\n`));
  await disk.rename(temporary, path);
  await disk.syncDirectory(directory);
}

/** Forgets the recorded losses, and returns them. */
export async function acceptLosses(disk: Disk, directory: string): Promise<string[]> {
  const losses = readLosses(directory);
  await removeIfPresent(disk, join(directory, fileName));
  await disk.syncDirectory(directory);
  return losses;
}
