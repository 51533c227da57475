import { join } from 'node:path';
import { untilAborted } from '../../packages/client/src/deadline.ts';
import type { Archive } from '../archive/archive.ts';
import { replace } from '../storage/directory/app-files.ts';
import { commitNoteName, formatNote } from '../storage/directory/commit-note.ts';
import { readLogNotes } from '../storage/directory/log-notes.ts';
import type { Disk } from '../storage/disk/disk.ts';

/** An archive that is slow or down delays a start by no more than this. */
const timeoutMs = 2000;

/**
 * After a crash of the only voter, records the archive's last entry as committed, if this server
 * wrote it just before. Recovery then notices a log that has lost its end together with its notes.
 */
export async function noteArchivedEnd(
  disk: Disk,
  directory: string,
  openArchive: () => Promise<Archive | undefined>,
): Promise<void> {
  const { committed, isLiveCopy, positions } = await readLogNotes(disk, directory);
  // A copy may be meant to go back in time.
  if (positions === undefined || isLiveCopy) return;
  async function laterEntry() {
    const timeline = await (await openArchive())?.newestTimeline();
    const end = await timeline?.end();
    if (end === undefined || end.index <= (committed?.index ?? 0)) return undefined;
    return (await timeline?.runWith(end.index))?.entries.at(-1);
  }
  const entry = await untilAborted(laterEntry(), AbortSignal.timeout(timeoutMs)).catch(() => {});
  if (entry?.term === positions.term)
    await replace(join(directory, commitNoteName), formatNote(entry));
}
