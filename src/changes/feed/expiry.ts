import type { FeedLog, SegmentLimits } from './feed-log.ts';

/** The retention limits for a server's feeds. */
export interface Retention {
  readonly keepMs: number;
  /** The size limit for all databases combined. */
  readonly maxBytes: number;
}

/**
 * Segments are kept small, because a resuming reader scans one from the start to find its position.
 */
const maxSegmentBytes = 4 * 1024 * 1024;
/**
 * A segment may hold at most this fraction of the feeds' size limit, and span at most this fraction
 * of their retention time. Segments expire as a whole, so a record may be kept too long by this
 * fraction of the retention time, or be evicted while this fraction of the size limit is still
 * free.
 */
const segmentShare = 1 / 16;

export function segmentLimits({ keepMs, maxBytes }: Retention): SegmentLimits {
  const bytes = Math.min(maxSegmentBytes, maxBytes * segmentShare);
  return { bytes, spanMs: keepMs * segmentShare };
}

/**
 * Returns the size limit for the table contents that a commit stores in the feed when it renames a
 * table, for readers that follow only the new name. Without the limit, renaming a large table would
 * evict all other commits from the feeds.
 */
export function maxFallbackBytes({ maxBytes }: Retention): number {
  return maxBytes / 8;
}

/** One run removes at most this many segments, so that a backlog does not hold up requests. */
export const maxExpiredPerRun = 500;

interface Entry {
  readonly log: FeedLog;
  bytes: number;
  /** The time of the last record in the oldest segment, or infinity if no segment can expire. */
  timeMs: number;
  /** The position in the heap. */
  at: number;
}

/** Orders the feeds by their oldest segments, so that expiry visits only those that are due. */
export class Expiry {
  readonly #retention: Retention;
  readonly #entries = new Map<FeedLog, Entry>();
  /** A binary min-heap on `timeMs`. */
  readonly #heap: Entry[] = [];
  #bytes = 0;

  constructor(retention: Retention) {
    this.#retention = retention;
  }

  /** Adds a feed, or notes that its segments have changed. */
  update(log: FeedLog): void {
    const entry = this.#entries.get(log) ?? { log, bytes: 0, timeMs: 0, at: this.#heap.length };
    this.#entries.set(log, entry);
    const bytes = log.segments.reduce((sum, { length }) => sum + length, 0);
    this.#bytes += bytes - entry.bytes;
    entry.bytes = bytes;
    entry.timeMs = log.oldest?.lastTimeMs ?? Number.POSITIVE_INFINITY;
    this.#sift(entry, entry.at);
  }

  delete(log: FeedLog): void {
    const entry = this.#entries.get(log);
    if (entry === undefined) return;
    this.#entries.delete(log);
    this.#bytes -= entry.bytes;
    const last = this.#heap.pop() as Entry;
    if (last !== entry) this.#sift(last, entry.at);
  }

  /**
   * Removes expired segments, and then the oldest segments across all databases until the total is
   * within the size limit. The next run continues if that takes more than `maxExpiredPerRun`.
   * Returns the feeds that it has visited.
   */
  run(nowMs: number): Set<FeedLog> {
    const { keepMs, maxBytes } = this.#retention;
    const visited = new Set<FeedLog>();
    for (let count = 0; count < maxExpiredPerRun; count++) {
      const first = this.#heap[0];
      if (first === undefined || first.timeMs === Number.POSITIVE_INFINITY) break;
      const { log, timeMs } = first;
      if (this.#bytes <= maxBytes && nowMs - timeMs <= keepMs) break;
      // The segment may have received records since the last update.
      const { oldest } = log;
      if (oldest?.lastTimeMs === timeMs) log.expire(oldest);
      this.update(log);
      visited.add(log);
    }
    return visited;
  }

  /** Moves an entry up or down from position `from`, which it may overwrite, to where it belongs. */
  #sift(entry: Entry, from: number): void {
    const heap = this.#heap;
    const timeAt = (at: number): number => heap[at]?.timeMs ?? Number.POSITIVE_INFINITY;
    entry.at = from;
    for (;;) {
      const { at, timeMs } = entry;
      heap[at] = entry;
      const parent = (at - 1) >> 1;
      const child = 2 * at + (timeAt(2 * at + 2) < timeAt(2 * at + 1) ? 2 : 1);
      if (at > 0 && timeAt(parent) > timeMs) entry.at = parent;
      else if (timeAt(child) < timeMs) entry.at = child;
      else return;
      heap[at] = Object.assign(heap[entry.at] as Entry, { at });
    }
  }
}
