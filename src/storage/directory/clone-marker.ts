import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { NodeDisk } from '../disk/node-disk.ts';
import { readOptional, replace } from './app-files.ts';

/**
 * Returns the path of the marker that keeps a clone out of its original's cluster. It holds the
 * address at which the original was seen running. No server removes it.
 */
export function cloneMarkerPath(directory: string): string {
  return join(directory, 'clone-of');
}

/** Returns the original's address, or undefined if the directory is not marked as a clone. */
export async function readOriginal(directory: string): Promise<string | undefined> {
  return (await readOptional(cloneMarkerPath(directory)))?.trim();
}

/** Durably marks the directory as a clone of the server at `original`. */
export async function markClone(directory: string, original: string): Promise<void> {
  await replace(cloneMarkerPath(directory), `${original}\n`);
  await new NodeDisk().syncDirectory(directory);
}

/** Removes the marker, if there is one. */
export function clearClone(directory: string): Promise<void> {
  return rm(cloneMarkerPath(directory), { force: true });
}
