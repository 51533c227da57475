import { existsSync, renameSync } from 'node:fs';
import { readdir, realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { isInternalFile } from '../../protocol/internal-files.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { createDirectory } from '../../storage/disk/create-directory.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import { Assembly, findRemains } from './assembly/assembly.ts';
import { incompleteTables } from './assembly/incomplete-tables.ts';
import { ifDirectory } from './inspection.ts';
import { fileNameOf } from './whole-file.ts';

/** What `salvage` has written. */
export type Salvage = {
  /** The last entry of the log that could be applied. */
  readonly index: Index;
  /** When the last transaction up to there was committed, if that is known. */
  readonly timeMs: number | undefined;
  /** The last entry that the directory is known to have had. */
  readonly reachedIndex: Index;
  /** False if there may have been further databases. */
  readonly hasAllDatabases: boolean;
  readonly databases: readonly SalvagedDatabase[];
};

export type SalvagedDatabase = {
  readonly name: string;
  readonly path: string;
  /** The file holds the database as it was after this entry, apart from the pages counted below. */
  readonly index: Index;
  readonly pageCount: number;
  /** Pages of which the file has an older version, or zeros. */
  readonly lostPages: number;
  /** Pages from a snapshot that is damaged at an unknown place. */
  readonly unverifiedPages: number;
  /** The tables and indexes that include a lost or malformed page. */
  readonly incompleteTables: readonly string[];
};

/**
 * Writes every database that can be assembled from a data directory as an SQLite file. The directory
 * is only read.
 * @throws UsageError unless `out` is a new or empty directory outside it
 */
export async function salvage(
  directory: string,
  out: string,
  disk: Disk = new NodeDisk(),
): Promise<Salvage> {
  await ifDirectory(directory, (path) => disk.list(path));
  const target = await emptyDirectory(out, directory);
  const { bases, log, reached } = await findRemains(disk, resolve(directory), { isAlone: true });
  return Assembly.within(join(target, '.salvaging-'), async (assembly) => {
    await assembly.run(bases, log);
    const databases: SalvagedDatabase[] = [];
    for (const [name, database] of assembly.databases) {
      if (isInternalFile(name, database.read(1))) continue;
      const lostPages = database.pagesThatAre('lost').length;
      const unverifiedPages = database.pagesThatAre('unverified').length;
      // On some file systems, names that differ only in case are the same file.
      const path = join(target, fileNameOf(name, existsSync(join(target, fileNameOf(name)))));
      databases.push({
        name: textOfName(name),
        path,
        index: database.frozenAt ?? assembly.index,
        pageCount: database.pageCount,
        lostPages,
        unverifiedPages,
        incompleteTables: lostPages + unverifiedPages > 0 ? incompleteTables(database) : [],
      });
      database.finish();
      renameSync(database.path, path);
    }
    await new NodeDisk().syncDirectory(target);
    const { hasAllDatabases, index, timeMs } = assembly;
    return { index, timeMs, reachedIndex: reached, hasAllDatabases, databases };
  });
}

async function emptyDirectory(out: string, source: string): Promise<string> {
  const target = resolve(out);
  if (`${await resolveLinks(target)}${sep}`.startsWith(`${await realpath(source)}${sep}`)) {
    throw new UsageError(
      `${out} is inside ${source}, which must not change: name another directory`,
    );
  }
  const names = await readdir(target).catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? [] : undefined,
  );
  if (names?.length !== 0) {
    throw new UsageError(`${out} is not an empty directory: name a new one for the salvaged files`);
  }
  await createDirectory(target, 0o700);
  return target;
}

/** Like `realpath`, for a path whose end may not exist yet. */
function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async () => join(await resolveLinks(dirname(path)), basename(path)));
}
