import { join } from 'node:path';
import type { OpenSegment } from '../log/segment-names.ts';
import { isUnwritten } from '../log/segment-reader.ts';
import type { LogScanOptions, SegmentReport } from './segment-scan.ts';

/** The open segments that contain only zeros, keyed by name. */
export type Unwritten = ReadonlyMap<string, SegmentReport>;

/**
 * Finds the open segments that contain only zeros. They are read concurrently, each only up to its
 * first nonzero byte.
 */
export async function findUnwritten(
  { directory, disk }: LogScanOptions,
  open: readonly OpenSegment[],
): Promise<Unwritten> {
  const found = new Map<string, SegmentReport>();
  const checkSegment = async ({ name }: OpenSegment): Promise<void> => {
    const file = await disk.openForReading(join(directory, name));
    try {
      if (!(await isUnwritten(file))) return;
      const fileBytes = file.sizeBytes;
      const nothing = { entries: undefined, batches: 0, usedBytes: 0 };
      const end = fileBytes === 0 ? 'exact' : 'zeros';
      found.set(name, { name, kind: 'open', ...nothing, fileBytes, end });
    } finally {
      await file.close();
    }
  };
  await Promise.all(open.map(checkSegment));
  return found;
}
