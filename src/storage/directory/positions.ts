import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { Index, Term } from '../../base/ids.ts';
import { type Disk, readWhole } from '../disk/disk.ts';
import { decodeChecked, encodeChecked } from './checked-json.ts';

/**
 * This file names the recent open segments and the index of their first entries. It exists from a
 * server's first append until it stops cleanly or starts again, and is written like `appended`. A
 * missing, torn or stale file proves no loss.
 */
export const positionsName = 'positions';
const format = 1;

export interface Positions {
  /** The term of an entry in the newest segment. */
  readonly term: Term;
  /** The inode number of the data directory, by which a copy of it is recognized. */
  readonly inode: string | undefined;
  /** The most recent open segments, oldest first. They may have been closed since. */
  readonly segments: readonly { readonly name: string; readonly first: Index }[];
}

export function encodePositions(positions: Positions): Buffer {
  return encodeChecked(format, positions);
}

/** Returns undefined if the file is missing or invalid. */
export async function readPositions(disk: Disk, directory: string): Promise<Positions | undefined> {
  const bytes = await readWhole(disk, join(directory, positionsName)).catch(() => '');
  return decodeChecked(format, String(bytes));
}

export function inodeOf(directory: string): string | undefined {
  return statSync(directory, { bigint: true, throwIfNoEntry: false })?.ino.toString();
}
