import type { FeedLog, SegmentLimits } from './feed-log.ts';
import type { Segment } from './segment.ts';

/** How much of the feeds a server keeps. */
export interface Retention {
  readonly keepMs: number;
  /** For all databases together. */
  readonly maxBytes: number;
}

/** A reader that comes back reads a segment from its start to find its place. */
const largestSegmentBytes = 4 * 1024 * 1024;
/** Records stay longer than they must by this share at most, and leave earlier by it when the bytes are the limit. */
const segmentShare = 1 / 16;

export function segmentLimits({ keepMs, maxBytes }: Retention): SegmentLimits {
  const bytes = Math.min(largestSegmentBytes, maxBytes * segmentShare);
  return { bytes, spanMs: keepMs * segmentShare };
}

/** Renaming a large table must not push all other commits out of the feeds. */
export function maxFallbackBytes({ maxBytes }: Retention): number {
  return maxBytes / 8;
}

/** Removes the segments that are too old, and then the oldest ones of all databases until the rest fits. */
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
