import { prepareSelfRepair } from '../cluster/members/integrity/self-repair.ts';
import { MalformedFileError } from '../storage/directory/app-files.ts';
import { DataDirectory } from '../storage/directory/directory.ts';
import { NodeDisk } from '../storage/disk/node-disk.ts';
import { isReadError } from '../storage/disk/read-errors.ts';
import { isStorageError } from '../storage/errors.ts';
import { keepFiles, onlyCopyAdvice, salvageAdvice } from '../storage/recovery/findings.ts';
import type { Dial } from '../wire/socket.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { openArchive } from './start-archive.ts';

/**
 * Tries to make a data directory usable after a start has failed on `damage`: by rebuilding the data
 * from the files and the archive, or else by arranging to fetch it from the leader. If neither is
 * possible, nothing changes.
 * @param dial undefined if the start failed before it could connect to other servers
 */
export async function repairFiles(
  deps: DaemonDependencies,
  damage: Error,
  dial: Dial | undefined,
): Promise<void> {
  const { config, logger } = deps;
  const [why = ''] = damage.message.split(`. ${keepFiles}`);
  const directory = await DataDirectory.open(config.dataDir);
  try {
    logger.warn({ damage: why }, 'the files are damaged: looking for other copies of the data');
    if (await rebuildFiles(deps, directory, why)) {
      logger.warn({}, 'the data has been rebuilt, and the old files are set aside');
      return;
    }
    const identity = await directory.identity();
    if (dial === undefined || identity === undefined) return;
    await prepareSelfRepair({ ...deps, identity, directory, disk: new NodeDisk(), dial }, why);
  } finally {
    await directory.close();
  }
}

async function rebuildFiles(
  { config, logger }: DaemonDependencies,
  directory: DataDirectory,
  why: string,
): Promise<boolean> {
  // Loaded lazily, because few servers ever need it.
  const { rebuild } = await import('../admin/offline/rebuild.ts');
  try {
    const archive = await openArchive(config, directory);
    const options = { disk: new NodeDisk(), directory: directory.path, archive, logger };
    return (await rebuild(options, why)) !== undefined;
  } catch (error) {
    logger.warn({ err: error }, 'the data cannot be rebuilt');
    return false;
  }
}

/** Whether `error` is a refusal to start on damaged files. */
export function isDamage(error: unknown): error is Error {
  return isStorageError(error) || error instanceof MalformedFileError || isReadError(error);
}

/** If `error` is a refusal to start on damaged files, adds how to get the data out. */
export function withSalvageAdvice(error: unknown, directory: string): unknown {
  if (!isDamage(error)) return error;
  error.message = `${error.message.replace(keepFiles, onlyCopyAdvice)}. ${salvageAdvice(directory)}`;
  return error;
}
