import type { Index } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import type { ClosedSegment } from './segment-files.ts';
import { type BatchLocation, listBatches, readBatchAt } from './segment-reader.ts';
import type { OpenedSegment } from './segments.ts';

/**
 * Reads entries back from closed segments. It caches batch offsets, so that it can seek directly to
 * an entry.
 */
export class EntryReader {
  readonly #checksum: typeof crc;
  readonly #locations = new WeakMap<ClosedSegment, readonly BatchLocation[]>();

  constructor(checksum: typeof crc = crc) {
    this.#checksum = checksum;
  }

  /**
   * Reads whole batches starting at entry `from`, until it has `bytes` of data or the segment ends,
   * and then closes the file. The result is empty if the segment is corrupt at that point.
   */
  async read({ file, segment }: OpenedSegment, from: Index, bytes: number): Promise<Entry[]> {
    const entries: Entry[] = [];
    let readBytes = 0;
    try {
      const locations = this.#locations.get(segment) ?? (await listBatches(file, segment.first));
      this.#locations.set(segment, locations);
      const start = locations.findLastIndex(({ first }) => first <= from);
      for (const location of start < 0 ? [] : locations.slice(start)) {
        const batch = await readBatchAt(file, location, this.#checksum);
        if (batch === undefined) break;
        for (const entry of batch.entries) {
          if (entry.index < from) continue;
          entries.push(entry);
          readBytes += entry.data.length;
        }
        if (readBytes >= bytes) break;
      }
    } finally {
      await file.close();
    }
    return entries;
  }
}
