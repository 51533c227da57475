import { readdir, rm, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { nullLogger } from '../../base/logger.ts';
import { openRaftStore } from '../../cluster/consensus/raft-storage.ts';
import type { Entry } from '../../raft/types.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { CheckpointData } from '../../storage/checkpoint/checkpoint-data.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import { DataDirectory } from '../../storage/directory/directory.ts';
import { changesDirectoryName } from '../../storage/directory/file-names.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import { deltaMarkerName } from '../../storage/log/delta-marker.ts';
import { inspectDirectory } from '../../storage/recovery/inspect.ts';
import { isPart } from '../../vfs/checkpoint/sql-state-format.ts';
import { expandEntries, rewriteLog } from './expansion.ts';

/**
 * Prepares a stopped server's data directory for C dqlite, by replacing the checkpoint with a
 * snapshot and deltas with whole pages. Returns the server's id and address.
 *
 * @throws UsageError if the directory is missing, in use or damaged
 */
export async function convertToC(path: string): Promise<Identity | undefined> {
  const found = await stat(resolve(path)).catch(() => undefined);
  if (found?.isDirectory() !== true) {
    throw new UsageError(`there is no directory ${path}: name the --data-dir of a stopped server`);
  }
  const directory = await DataDirectory.open(path);
  try {
    const { identity, startable } = await inspectDirectory(new NodeDisk(), directory.path);
    if (!startable) {
      throw new UsageError(
        `${path} is damaged: \`dqlited doctor ${path}\` says where and what to do`,
      );
    }
    const { covered, entries } = await replaceCheckpoint(directory.path);
    if ((await readdir(directory.path)).includes(deltaMarkerName)) {
      await rewriteLog(new NodeDisk(), directory.path, covered, entries);
    }
    // Remove the stored change feeds, because C dqlite would neither append to them nor delete
    // their expired entries.
    await rm(join(directory.path, changesDirectoryName), { recursive: true, force: true });
    return identity;
  } finally {
    await directory.close();
  }
}

/** Returns whether `convertToC` would delete any change feeds. */
export async function hasChangeFeeds(path: string): Promise<boolean> {
  return (await readdir(join(path, changesDirectoryName)).catch(() => [])).length > 0;
}

/** Returns the snapshot's last index, and the entries after it with whole pages. */
async function replaceCheckpoint(directory: string): Promise<{ covered: Index; entries: Entry[] }> {
  const options = { directory, disk: 'node', trailingEntries: 0, autoRecovery: false } as const;
  const store = openRaftStore(options, nodeClock, nullLogger);
  try {
    const { entries, snapshot: meta } = await store.load();
    const covered = meta?.index ?? (0 as Index);
    const later = entries.filter(({ index }) => index > covered);
    const unreadable = later.find(isPart);
    if (unreadable !== undefined) {
      throw new UsageError(
        `C dqlite cannot read entry ${unreadable.index} of the log, which holds part of a large transaction: add C servers as new members instead`,
      );
    }
    const data = meta && (await store.openSnapshot(meta));
    try {
      const whole = await expandEntries(data, later);
      // Writing a snapshot also removes the checkpoint.
      if (meta && data instanceof CheckpointData) await store.writeSnapshot({ meta, data });
      return { covered, entries: whole };
    } finally {
      data?.release();
    }
  } finally {
    await store.close();
  }
}
