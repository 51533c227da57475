import type { FeedLog, SegmentLimits } from './feed-log.ts';
import type { Segment } from './segment.ts';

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

/**
 * Removes expired segments, and then the oldest segments across all databases until the total is
 * within the size limit.
 */
export function expire(logs: readonly FeedLog[], retention: Retention, nowMs: number): void {
  let bytes = 0;
  for (const { segments } of logs) for (const { length } of segments) bytes += length;
  for (;;) {
    let first: { readonly log: FeedLog; readonly segment: Segment } | undefined;
    for (const log of logs) {
      const segment = log.oldest;
      if (segment === undefined) continue;
      if (!first || segment.lastTimeMs < first.segment.lastTimeMs) first = { log, segment };
    }
    if (first === undefined) return;
    const { log, segment } = first;
    if (bytes <= retention.maxBytes && nowMs - segment.lastTimeMs <= retention.keepMs) return;
    bytes -= segment.length;
    log.expire(segment);
  }
}
