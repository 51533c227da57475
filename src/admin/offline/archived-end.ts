import { setTimeout as pause } from 'node:timers/promises';
import type { Archive } from '../../archive/format/archive.ts';
import type { EntryName } from '../../protocol/log.ts';
import { readLogNotes } from '../../storage/directory/log-notes.ts';
import type { Disk } from '../../storage/disk/disk.ts';

/** An archive that is slow or down delays a start by no more than this. */
const timeoutMs = 2000;

/**
 * After a crash of the only voter, returns the archive's last entry, if this server wrote it just
 * before and its commit note is older. A power failure can set that note back by many seconds.
 */
export async function archivedEndAfterCrash(
  disk: Disk,
  directory: string,
  openArchive: () => Promise<Archive | undefined>,
): Promise<EntryName | undefined> {
  const { committed, isLiveCopy, positions } = await readLogNotes(disk, directory);
  // A copy may be meant to go back in time.
  if (positions === undefined || isLiveCopy) return undefined;
  const asked = openArchive().then((archive) => archivedEndAfter(archive, committed?.index ?? 0));
  const expired = pause(timeoutMs, undefined, { ref: false });
  const entry = await Promise.race([asked, expired]).catch(() => undefined);
  return entry?.term === positions.term ? entry : undefined;
}

/** Returns the archive's last entry, if that comes after entry `index`. */
export async function archivedEndAfter(
  archive: Archive | undefined,
  index: number,
): Promise<EntryName | undefined> {
  const timeline = await archive?.newestTimeline();
  const end = await timeline?.end();
  if (end === undefined || end.index <= index) return undefined;
  return (await timeline?.runWith(end.index))?.entries.at(-1);
}
