import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import { closedSegmentName } from '../directory/file-names.ts';
import { createDurably, type Disk, type ReadableFile, type WritableFile } from '../disk/disk.ts';
import { encodeBatch, segmentFormat, segmentHeaderBytes } from './segment.ts';
import { scanSegment } from './segment-reader.ts';

/** The first and last index of a closed segment, which together form its name. */
export interface ClosedSegment {
  readonly first: Index;
  readonly last: Index;
}

/**
 * Turns an open segment into a closed one: truncates the file to `usedBytes`, the end of its last
 * batch, and durably renames it after the index range in `segment`. Also used to repair a closed
 * segment.
 */
export async function closeSegmentFile(
  disk: Disk,
  directory: string,
  path: string,
  usedBytes: number,
  segment: ClosedSegment,
): Promise<void> {
  const file = await disk.openForWriting(path);
  try {
    await file.truncate(usedBytes);
    await file.sync();
  } finally {
    await file.close();
  }
  const closedPath = join(directory, closedSegmentName(segment.first, segment.last));
  if (closedPath !== path) await disk.rename(path, closedPath);
  await disk.syncDirectory(directory);
}

/**
 * Copies a segment's entries before index `end` to a new file. `first` is the index of the
 * segment's first entry. On any failure, the new file is removed.
 */
export async function copySegmentUpTo(
  disk: Disk,
  from: string,
  to: string,
  first: Index,
  end: Index,
): Promise<void> {
  const source = await disk.openForReading(from);
  try {
    await createDurably(disk, to, (target) => copyBatches(source, target, first, end));
  } finally {
    await source.close();
  }
}

async function copyBatches(
  source: ReadableFile,
  target: WritableFile,
  first: Index,
  end: Index,
): Promise<void> {
  const format = Buffer.alloc(segmentHeaderBytes);
  format.writeUInt32LE(segmentFormat, 0);
  await target.write(format, 0);
  let offset = segmentHeaderBytes;
  await scanSegment(source, first, async ({ entries }) => {
    const kept = entries.filter((entry) => entry.index < end);
    if (kept.length === 0) return;
    const batch = encodeBatch(kept);
    await target.write(batch, offset);
    offset += batch.length;
  });
}
