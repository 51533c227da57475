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

/** One run removes at most this many segments, so that a backlog does not hold up requests. */
export const maxExpiredPerRun = 500;

/**
 * Removes expired segments, and then the oldest segments across all databases until the total is
 * within the size limit. The next run continues if that takes more than `maxExpiredPerRun`.
 */
export function expire(logs: readonly FeedLog[], retention: Retention, nowMs: number): void {
  let bytes = 0;
  for (const { segments } of logs) for (const { length } of segments) bytes += length;
  const isExpired = (timeMs: number): boolean => nowMs - timeMs > retention.keepMs;
  const candidates: { log: FeedLog; segment: Segment; timeMs: number }[] = [];
  for (const log of logs) {
    let timeMs = Number.NEGATIVE_INFINITY;
    for (const segment of log.segments) {
      if (segment.length === 0) continue;
      // A feed loses its segments in order, even if the clock has been set back between them.
      timeMs = Math.max(timeMs, segment.lastTimeMs);
      if (log.isReceiving(segment) || (bytes <= retention.maxBytes && !isExpired(timeMs))) break;
      candidates.push({ log, segment, timeMs });
    }
  }
  candidates.sort((a, b) => a.timeMs - b.timeMs);
  for (const { log, segment, timeMs } of candidates.slice(0, maxExpiredPerRun)) {
    if (bytes <= retention.maxBytes && !isExpired(timeMs)) return;
    bytes -= segment.length;
    log.expire(segment);
  }
}
