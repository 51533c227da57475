import { UsageError } from '../../base/errors.ts';
import { codeOf } from '../store/error-code.ts';
import type { ObjectStore } from '../store/object-store.ts';
import { Archive } from './archive.ts';
import { type ArchiveLocation, openLocation } from './archive-location.ts';
import { readKeyring } from './keyring.ts';

/** Advice for a user who needs an archive and may have none. */
export const howToArchive =
  'To turn one on, start every server with --backup-to DIR|URL; it covers the writes from then on';

/** Lists the archives at a location, one per cluster. */
export async function findArchives(location: ArchiveLocation): Promise<Archive[]> {
  const store = await openLocation(location);
  const keyring = readKeyring(location.keyFile, location.onPlaintext);
  const found: Archive[] = [];
  for await (const directory of store.list('')) {
    if (!directory.endsWith('/') || !(await isArchive(store, directory))) continue;
    found.push(new Archive(store, directory.slice(0, -1), keyring));
  }
  return found;
}

/** Tells an archive from other directories, such as the `lost+found` of a file system. */
async function isArchive(store: ObjectStore, directory: string): Promise<boolean> {
  // A directory with a cluster's name always counts, so that an unreadable archive is an error.
  if (/^([0-9a-f]{16}|unnamed)\/$/.test(directory)) return true;
  try {
    for await (const name of store.list(directory)) {
      if (['writer', 'log/', 'snapshots/', 'timelines/'].includes(name)) return true;
    }
  } catch (error) {
    if (codeOf(error) !== 'EACCES') throw error;
  }
  return false;
}

/**
 * Finds the archive that a command refers to.
 * @param cluster the cluster name. If undefined, the location must hold exactly one archive
 * @throws UsageError if there is no matching archive, or more than one
 */
export async function findArchive(
  location: ArchiveLocation,
  cluster: string | undefined,
): Promise<Archive> {
  const all = await findArchives(location);
  const found = all.filter((one) => cluster === undefined || one.cluster === cluster);
  const [archive] = found;
  if (archive !== undefined && found.length === 1) return archive;
  const names = all.map((one) => one.cluster).join(', ');
  if (all.length === 0) throw new UsageError(`there is no archive in ${location.to}`);
  if (cluster !== undefined) {
    throw new UsageError(
      `${location.to} has no archive of the cluster ${cluster}; it has: ${names}`,
    );
  }
  throw new UsageError(
    `${location.to} has archives of several clusters: choose one with --cluster (${names}); \`dqlited backup list\` shows their times`,
  );
}
