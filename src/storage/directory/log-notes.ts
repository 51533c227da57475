import { join } from 'node:path';
import type { EntryName } from '../../protocol/log.ts';
import { type Disk, removeIfPresent } from '../disk/disk.ts';
import { appendNoteName, readAppendNote } from './append-note.ts';
import { commitNoteName, readCommitNote } from './commit-note.ts';
import { inodeOf, type Positions, positionsName, readPositions } from './positions.ts';

/** The files that record how far the log has reached. They belong to that log alone. */
export const logNoteNames: readonly string[] = [appendNoteName, commitNoteName, positionsName];

/** What the files `committed`, `appended` and `positions` say. */
export interface LogNotes {
  readonly committed: EntryName | undefined;
  readonly appended: EntryName | undefined;
  readonly positions: Positions | undefined;
  /**
   * Whether the directory was copied from that of a server that had not stopped cleanly. Its files
   * may then be from different moments.
   */
  readonly isLiveCopy: boolean;
}

export async function readLogNotes(disk: Disk, directory: string): Promise<LogNotes> {
  const committed = readCommitNote(directory);
  const appended = await readAppendNote(disk, directory);
  const positions = await readPositions(disk, directory);
  const isLiveCopy = positions !== undefined && positions.inode !== inodeOf(directory);
  return { committed, appended, positions, isLiveCopy };
}

/** Declares the log complete as it is, whatever it once held. */
export async function removeLogNotes(disk: Disk, directory: string): Promise<void> {
  for (const name of logNoteNames) await removeIfPresent(disk, join(directory, name));
  await disk.syncDirectory(directory);
}
