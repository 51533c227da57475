import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { closedSegmentName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import type { ClosedSegment } from '../log/segment-files.ts';

/**
 * The maximum amount of log before the checkpoint or snapshot that is read at startup. Reading more
 * would dominate the startup time.
 */
export const maxBytesBefore = 16 * 1024 * 1024;

/**
 * Returns how many bytes of the log before the checkpoint to read at startup. These entries are
 * only needed to serve slightly lagging followers, so a server without peers reads none. Followers
 * that are further behind are sent a snapshot.
 * @param wanted the number of such bytes that a running server retains
 */
export function bytesBefore({ configuration }: SnapshotMeta, wanted = maxBytesBefore): number {
  const isAlone = configuration.servers.length === 1;
  return isAlone ? 0 : Math.min(wanted, maxBytesBefore);
}

/**
 * The part of the log needed to start from a checkpoint or snapshot: everything after it, and some
 * of what precedes it.
 */
export interface NeededLog {
  /** The last entry that the checkpoint or snapshot includes. */
  readonly covered: Index;
  /** Entries before this one are not needed. */
  readonly keepFrom: number;
  /** The maximum total size of the needed segments that end before `covered`. */
  readonly keepBytes: number;
}

/**
 * Returns the index of the first entry that must be read at startup, or 0 if all must be. `run`
 * lists the log's closed segments, in order and without gaps.
 */
export async function firstNeeded(
  disk: Disk,
  directory: string,
  run: readonly ClosedSegment[],
  { covered, keepBytes, keepFrom }: NeededLog,
): Promise<Index> {
  let bytes = 0;
  for (const { first, last } of run.toReversed()) {
    if (last >= covered) continue;
    const file = await disk.openForReading(join(directory, closedSegmentName(first, last)));
    await file.close();
    bytes += file.sizeBytes;
    if (last < keepFrom || bytes > keepBytes) return (last + 1) as Index;
  }
  return 0 as Index;
}
