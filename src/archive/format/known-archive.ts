import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { replace } from '../../storage/directory/app-files.ts';

/** Records that this server has seen an archive, so that it notices if the archive vanishes. */
const fileName = 'archive.json';
const format = 1;
/** An empty marker, with which a server notices that it is about to archive plaintext by mistake. */
const encryptedName = 'archive-encrypted';

/** Returns true if the data in this directory has been in an encrypted archive. */
export function wasEncrypted(directory: string): boolean {
  return existsSync(join(directory, encryptedName));
}

/** The counterpart of `wasEncrypted`. */
export function markEncrypted(directory: string): Promise<void> {
  return replace(join(directory, encryptedName), '');
}

/** Returns true if this directory has ever had an archive. */
export function hasSeenArchive(directory: string): boolean {
  return existsSync(join(directory, fileName));
}

/**
 * Returns the creation time of the archive that this server has seen at `location`. Returns
 * undefined if it has seen none there, or if the record is unreadable.
 */
export async function readKnownArchive(
  directory: string,
  location: string,
): Promise<number | undefined> {
  const known = await readRecord(directory);
  return known?.location === location ? known.createdMs : undefined;
}

/** Returns the absolute form of the --backup-to at which the archive was seen, unless it is a bucket. */
export async function knownArchivePath(directory: string): Promise<string | undefined> {
  const { location, path } = (await readRecord(directory)) ?? {};
  if (typeof path === 'string') return path;
  // Release 0.4.0 recorded only the location, as it was given.
  return typeof location === 'string' && isAbsolute(location) ? dirname(location) : undefined;
}

async function readRecord(
  directory: string,
): Promise<
  { readonly location: string; readonly createdMs: number; readonly path?: unknown } | undefined
> {
  const known = await readFile(join(directory, fileName), 'utf8')
    .then(JSON.parse)
    .catch(() => undefined);
  return known?.format === format ? known : undefined;
}

/** The counterpart of `readKnownArchive`. */
export function writeKnownArchive(
  directory: string,
  location: string,
  createdMs: number,
): Promise<void> {
  const path = location.startsWith('s3://') ? undefined : dirname(resolve(location));
  const record = { format, location, createdMs, path };
  return replace(join(directory, fileName), `${JSON.stringify(record)}\n`);
}
