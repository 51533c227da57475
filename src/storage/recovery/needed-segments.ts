import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { closedSegmentName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import type { ClosedSegment } from '../log/segment-files.ts';

/** A start reads no more of the log before the checkpoint: 16 MiB. Reading more would take longer than everything else. */
const mostBytesBefore = 16 * 1024 * 1024;

/**
 * How much of the log before the checkpoint a start reads, for followers that are a little behind. Those that lack more get the databases.
 * @param wanted the limit for a server that runs
 */
export function bytesBefore({ configuration }: SnapshotMeta, wanted = mostBytesBefore): number {
  const isAlone = configuration.servers.length === 1;
  return isAlone ? 0 : Math.min(wanted, mostBytesBefore);
}

/** What a start from a checkpoint needs of the log: what is behind the checkpoint, and a part of what is before it. */
export interface NeededLog {
  /** The last entry of the checkpoint. */
  readonly checkpoint: Index;
  /** Entries before this one are not needed. */
  readonly keepFrom: number;
  /** Of the segments that end before the checkpoint, no more bytes are needed. */
  readonly keepBytes: number;
}

/** The first entry that a start has to read. `run` are the closed segments of the log, without gaps. */
export async function firstNeeded(
  disk: Disk,
  directory: string,
  run: readonly ClosedSegment[],
  { checkpoint, keepBytes, keepFrom }: NeededLog,
): Promise<Index> {
  let bytes = 0;
  for (const { first, last } of run.toReversed()) {
    if (last >= checkpoint) continue;
    const file = await disk.openForReading(join(directory, closedSegmentName(first, last)));
    await file.close();
    bytes += file.sizeBytes;
    if (last < keepFrom || bytes > keepBytes) return (last + 1) as Index;
  }
  return 0 as Index;
}
