import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { replace } from './app-files.ts';

/** Records that this server has seen an archive, so that it notices if the archive vanishes. */
const fileName = 'archive.json';
const format = 1;

/**
 * Returns the creation time of the archive that this server has seen at `location`. Returns
 * undefined if it has seen none there, or if the record is unreadable.
 */
export async function readKnownArchive(
  directory: string,
  location: string,
): Promise<number | undefined> {
  const known = await readFile(join(directory, fileName), 'utf8')
    .then(JSON.parse)
    .catch(() => undefined);
  return known?.format === format && known.location === location ? known.createdMs : undefined;
}

/** The counterpart of `readKnownArchive`. */
export function writeKnownArchive(
  directory: string,
  location: string,
  createdMs: number,
): Promise<void> {
  return replace(join(directory, fileName), `${JSON.stringify({ format, location, createdMs })}\n`);
}
