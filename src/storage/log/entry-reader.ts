import type { Index } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import type { ClosedSegment } from './segment-files.ts';
import { type BatchPlace, listBatches, readBatchAt } from './segment-reader.ts';
import type { OpenedSegment } from './segments.ts';

/**
 * Reads entries back from closed segments. It caches batch offsets, so that it can seek directly to
 * an entry.
 */
export class EntryReader {
  readonly #checksum: typeof crc;
  readonly #places = new WeakMap<ClosedSegment, readonly BatchPlace[]>();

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
      const places = this.#places.get(segment) ?? (await listBatches(file, segment.first));
      this.#places.set(segment, places);
      const start = places.findLastIndex(({ first }) => first <= from);
      for (const place of start < 0 ? [] : places.slice(start)) {
        const batch = await readBatchAt(file, place, this.#checksum);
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
