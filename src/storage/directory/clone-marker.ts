import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { shellWord } from '../../base/shell-word.ts';
import { NodeDisk } from '../disk/node-disk.ts';
import { readOptional, replace } from './app-files.ts';

/**
 * Returns the path of the marker that keeps a clone out of its original's cluster. It holds the
 * address at which the original was seen running. No server removes it. The file has no version
 * field, so a later format needs a new name.
 */
function cloneMarkerPath(directory: string): string {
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

/** Describes the operator's choices for a directory that is marked as a clone. */
export function cloneAdvice(directory: string, original: string, isOnlyMember: boolean): string {
  const path = shellWord(directory);
  const finding = `server ID already in use: it was seen responding at ${original} with another copy of this data, so this server is a clone`;
  const separate = `To make it a separate cluster, stop it and run \`dqlited recover ${path} --new-archive\``;
  return isOnlyMember
    ? `${finding}, which serves no dqlite drivers and writes no archive. ${separate}. To let it replace the original, stop both, delete ${shellWord(cloneMarkerPath(directory))}, and start only this one`
    : `${finding}, or a copy has taken its place. In the second case, keep this directory, because it may hold acknowledged writes that the cluster lacks: stop the server, and export them with \`dqlited doctor ${path} --salvage OUT\`. ${separate}. To join as a new member, start with another, empty directory`;
}

/** Removes the marker, if there is one. */
export function clearClone(directory: string): Promise<void> {
  return rm(cloneMarkerPath(directory), { force: true });
}
