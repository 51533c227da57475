import { Archive } from '../../archive/format/archive.ts';
import { type ArchiveLocation, openLocation } from '../../archive/format/archive-location.ts';
import { readKeyring } from '../../archive/format/keyring.ts';
import { knownArchivePath } from '../../archive/format/known-archive.ts';
import { archiveNameOf } from '../../protocol/report.ts';
import { readFoundingFile } from '../../storage/directory/app-files.ts';
import { readLogNotes } from '../../storage/directory/log-notes.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';

/** How to reach the archive of a stopped server, whose location may be left open. */
export type ArchiveAccess = Omit<ArchiveLocation, 'to'> & { readonly to: string | undefined };

/**
 * Opens the archive of the cluster that a data directory belongs to. The default location is the
 * directory in which the server last saw it. A bucket is never assumed, since its name alone does not
 * tell which service has it.
 */
export async function openOwnArchive(
  directory: string,
  access: ArchiveAccess,
): Promise<Archive | undefined> {
  const to = access.to ?? (await defaultLocation(directory));
  if (to === undefined) return undefined;
  const founding = await readFoundingFile(directory).catch(() => undefined);
  const store = await openLocation({ ...access, to });
  return new Archive(
    store,
    archiveNameOf(founding),
    readKeyring(access.keyFile, access.onPlaintext),
  );
}

async function defaultLocation(directory: string): Promise<string | undefined> {
  // The archive belongs to the original of a copy.
  if ((await readLogNotes(new NodeDisk(), directory)).isLiveCopy) return undefined;
  return knownArchivePath(directory);
}
