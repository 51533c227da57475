import { dirname, join, resolve } from 'node:path';
import { type DatabaseFiles, withDatabaseFiles } from '../../archive/database-files.ts';
import { findArchive } from '../../archive/find-archive.ts';
import { textOf } from '../../archive/names.ts';
import type { ArchivePlace } from '../../archive/place.ts';
import { type Restored, restore } from '../../archive/restore.ts';
import { catchUpTimeoutMs, type RestoreTarget } from '../../archive/restore-plan.ts';
import { UsageError } from '../../base/errors.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { createFolder } from '../../storage/disk/create-folder.ts';
import { isInternalDatabase } from './internal-database.ts';
import { fillDataDirectory, mustBeFresh } from './new-directory.ts';
import { placeSqliteFile, targetOf } from './whole-file.ts';

/** Selects the archive and the point in time to restore. */
export interface RestoreRequest extends Omit<RestoreTarget, 'nowMs'> {
  readonly place: ArchivePlace;
  /** The name of the cluster. May be undefined if the archive holds only one. */
  readonly cluster: string | undefined;
}

/**
 * Restores one database to an SQLite file. An existing file is replaced only at the end, so it
 * survives any failure.
 */
export async function restoreToFile(
  request: RestoreRequest,
  database: string,
  file: string,
): Promise<Restored> {
  const path = await targetOf(file);
  return withRestored(dirname(path), request, async (files, restored) => {
    const { existing } = files;
    for (const [name, { path: restoredPath }] of existing) {
      if (await isInternalDatabase(name, restoredPath)) existing.delete(name);
    }
    const found = existing.get(nameOfText(database));
    if (found === undefined) {
      const names = [...existing.keys()].map(textOfName).join(', ') || 'none';
      throw new UsageError(
        `there was no database "${database}" at that time; the databases were: ${names}`,
      );
    }
    found.finish();
    placeSqliteFile(found.path, path);
    return restored;
  });
}

/**
 * Restores all databases into an empty data directory. A server started on that directory becomes
 * the only member of a new cluster.
 * @param address the address of that server
 * @throws UsageError if the directory already holds data
 */
export async function restoreToDirectory(
  request: RestoreRequest,
  directory: string,
  address: string,
): Promise<Restored & { readonly databaseCount: number }> {
  const path = resolve(directory);
  await createFolder(path);
  await mustBeFresh(path);
  return withRestored(path, request, async (files, restored) => {
    const databaseCount = files.existing.size;
    await fillDataDirectory(path, address, files);
    return { ...restored, databaseCount };
  });
}

/**
 * Restores all databases to temporary files, which exist until `use` resolves.
 * @param parent the directory in which to create them
 */
async function withRestored<T>(
  parent: string,
  { cluster, place, ...wish }: RestoreRequest,
  use: (files: DatabaseFiles, restored: Restored) => Promise<T>,
): Promise<T> {
  const { beforeMs } = wish;
  if (beforeMs !== undefined && beforeMs > Date.now() + catchUpTimeoutMs) {
    throw new UsageError(
      `${textOf(beforeMs)} is in the future: choose an earlier time, or omit --at for the newest state`,
    );
  }
  const archive = await findArchive(place, cluster);
  return withDatabaseFiles(join(parent, '.restoring-'), async (files) =>
    use(files, await restore(archive, { ...wish, nowMs: Date.now() }, files, nodeClock)),
  );
}
