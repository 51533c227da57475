import { join } from 'node:path';
import type { EntryName } from '../../protocol/log.ts';
import { type Disk, removeIfPresent } from '../disk/disk.ts';
import { appendNoteName, readAppendNote } from './append-note.ts';
import { commitNoteNames, readCheckedNote, readCommitNote } from './commit-note.ts';
import { inodeOf, type Positions, positionsName, readPositions } from './positions.ts';

/** The files that record how far the log has reached. They belong to that log alone. */
export const logNoteNames: readonly string[] = [appendNoteName, ...commitNoteNames, positionsName];

/** What the commit note and the files `appended` and `positions` say. */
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

/** What is known about a log from elsewhere. */
export interface LogContext {
  /** Whether the log is that of a cluster's only voter. */
  readonly isAlone?: boolean | undefined;
  /** The last committed entry that a reader is known to have taken from this log. */
  readonly knownEnd?: EntryName | undefined;
}

export async function readLogNotes(
  disk: Disk,
  directory: string,
  { knownEnd, isAlone }: LogContext = {},
): Promise<LogNotes> {
  const noted = readCommitNote(directory);
  const committed = (knownEnd?.index ?? 0) > (noted?.index ?? 0) ? knownEnd : noted;
  const unchecked = await readAppendNote(disk, directory);
  const positions = await readPositions(disk, directory);
  const isLiveCopy = positions !== undefined && positions.inode !== inodeOf(directory);
  // An only voter commits whatever it appends, so a checked commit note says as much as `appended`,
  // in which one wrong digit would pass for a loss.
  const appended = isAlone && readCheckedNote(directory) ? undefined : unchecked;
  return { committed, appended, positions, isLiveCopy };
}

/** Returns the highest index that `appended` or the commit note names, or 0. */
export function notedIndex({ appended, committed }: LogNotes): number {
  return Math.max(appended?.index ?? 0, committed?.index ?? 0);
}

/** Declares the log complete as it is, whatever it once held. */
export async function removeLogNotes(disk: Disk, directory: string): Promise<void> {
  for (const name of logNoteNames) await removeIfPresent(disk, join(directory, name));
  await disk.syncDirectory(directory);
}
