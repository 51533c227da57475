import { join } from 'node:path';
import {
  checkpointName,
  closedSegmentName,
  parseFileName,
  type SnapshotId,
} from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import type { ClosedSegment } from '../log/segment-files.ts';
import { scanSegment } from '../log/segment-reader.ts';
import { examineSnapshot } from '../recovery/scan-snapshots.ts';
import type { Damage } from './damage.ts';
import { CheckpointScrub } from './scrub-checkpoint.ts';

/**
 * Scans the checkpoint, snapshots and closed segments of a running server for corruption, without
 * modifying anything. Files that the server removes in the meantime are skipped.
 */
export async function* scrubDirectory(disk: Disk, directory: string): AsyncGenerator<Damage> {
  const names = new Set(await disk.list(directory));
  const files = [...names].map((name) => ({ name, file: parseFileName(name) }));
  // Scan the files in the order in which they must be repaired. The checkpoint comes first, because
  // new snapshots are built from it. Log segments come last, because a corrupt segment can only be
  // discarded once an intact snapshot covers its entries.
  if (names.has(checkpointName)) {
    yield* unlessRemoved(new CheckpointScrub(disk, join(directory, checkpointName)).damages());
  }
  for (const { name, file } of files) {
    if (file.kind !== 'snapshot' || !names.has(`${name}.meta`)) continue;
    yield* unlessRemoved(snapshotDamage(disk, directory, file.id));
  }
  for (const { file } of files) {
    if (file.kind === 'closed') yield* unlessRemoved(segmentDamage(disk, directory, file));
  }
}

async function* unlessRemoved(damages: AsyncGenerator<Damage>): AsyncGenerator<Damage> {
  try {
    yield* damages;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

async function* snapshotDamage(
  disk: Disk,
  directory: string,
  id: SnapshotId,
): AsyncGenerator<Damage> {
  const { damage } = await examineSnapshot(disk, directory, id, true);
  if (damage === undefined) return;
  yield { kind: 'snapshot', id, path: damage.path, offset: damage.offset, what: damage.what };
}

async function* segmentDamage(
  disk: Disk,
  directory: string,
  { first, last }: ClosedSegment,
): AsyncGenerator<Damage> {
  const path = join(directory, closedSegmentName(first, last));
  const file = await disk.openForReading(path);
  try {
    const { end, entries, usedBytes } = await scanSegment(file, first, () => {}, disk.crc);
    if (end.kind !== 'damaged' && entries === last - first + 1) return;
    const what = end.kind === 'damaged' ? end.what : 'some entries are missing';
    yield { kind: 'segment', segment: { first, last }, path, offset: usedBytes, what };
  } finally {
    await file.close();
  }
}
