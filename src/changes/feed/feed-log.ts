import { assert } from '../../base/assert.ts';
import type { FeedDirectory, OpenFeed } from './feed-directory.ts';
import { decodeRecords, type FeedRecord, sizeOf } from './record.ts';
import type { Segment } from './segment.ts';

/** The limits at which a segment is full. Feeds expire a whole segment at a time. */
export interface SegmentLimits {
  readonly bytes: number;
  /** The maximum time between a segment's first and last records. */
  readonly spanMs: number;
}

/** The commits with an index greater than `from` and at most `to`. */
export interface Range {
  readonly from: number;
  readonly to: number;
}

/** A position in a segment: a byte offset, together with the commit that precedes it. */
export interface SegmentPosition extends Pick<FeedRecord, 'index' | 'mark' | 'timeMs'> {
  readonly offset: number;
}

/**
 * The stored feed of one database, as a list of segments in log order. An uncovered range between
 * two segments is a *gap*, caused by installing a snapshot or by a file error.
 */
export class FeedLog implements OpenFeed {
  readonly database: string;
  floor: number;
  wasDropped: boolean;
  isRemoved = false;
  readonly #directory: FeedDirectory;
  readonly #limits: SegmentLimits;
  /** New records are appended to the last segment. */
  #segments: Segment[];
  /** The segment that is receiving the records of the unfinished transaction. */
  #receivingSegment: Segment | undefined;

  constructor(directory: FeedDirectory, limits: SegmentLimits, stored: OpenFeed) {
    this.#directory = directory;
    this.#limits = limits;
    this.database = stored.database;
    this.floor = stored.floor;
    this.wasDropped = stored.wasDropped;
    this.#segments = [...stored.segments];
  }

  get segments(): readonly Segment[] {
    if (this.#segments.some(({ isRemoved }) => isRemoved)) {
      this.#tail();
      this.#segments = this.#segments.filter(({ isRemoved }) => !isRemoved);
    }
    return this.#segments;
  }

  /** The last log index that the feed covers. There may be gaps before it. */
  get end(): number {
    return this.#segments.at(-1)?.to ?? this.floor;
  }

  endsWith(segment: Segment): boolean {
    return this.#segments.at(-1) === segment;
  }

  /** Returns whether the segment holds part of an unfinished transaction. */
  isReceiving(segment: Segment): boolean {
    return segment === this.#receivingSegment;
  }

  /** The oldest non-empty segment, unless it is receiving an unfinished transaction. */
  get oldest(): Segment | undefined {
    const oldest = this.segments.find(({ length }) => length > 0);
    return oldest === this.#receivingSegment ? undefined : oldest;
  }

  /**
   * Truncates the feed at `index` and starts a new segment there. Later records are regenerated
   * when the Raft log is replayed, so the feed never keeps a commit that the Raft log has lost.
   */
  async resumeAt(index: number): Promise<void> {
    const last = this.segments.findLast(({ from }) => from <= index);
    const position =
      last !== undefined && last.to >= index ? await positionIn(last, index) : undefined;
    for (const segment of this.#segments) if (segment.from > index) void segment.remove();
    this.#segments = this.#segments.filter(({ isRemoved }) => !isRemoved);
    this.floor = Math.min(this.floor, index);
    if (last === undefined || position === undefined || last.isRemoved) {
      this.skipTo(index, 0);
      return;
    }
    last.endWith(position, position.offset);
    last.to = index;
    this.#splitOffRest(last);
  }

  /** Discards all records and continues after `index`. */
  restartAt(index: number): void {
    for (const segment of this.#segments.splice(0)) void segment.remove();
    this.floor = Math.min(this.floor, index);
    this.skipTo(index, 0);
  }

  /**
   * Continues the feed after `index`, leaving a gap between the current end and that index.
   * @param mark the hash that identifies the last commit at or before `index` (see `markOf`)
   */
  skipTo(index: number, mark: number): void {
    this.#receivingSegment = undefined;
    this.#segments.push(this.#newSegment(index, index, mark));
  }

  /** Records that the database has no further commits up to `index`. */
  advanceTo(index: number): void {
    const tail = this.#tail();
    tail.to = Math.max(tail.to, index);
  }

  /**
   * Appends a record. For backpressure, returns a promise if the caller must wait for the disk
   * before appending more.
   */
  append(record: FeedRecord): Promise<void> | undefined {
    if (record.isFirst) {
      const tail = this.#tail();
      const spanMs = record.timeMs - (tail.firstTimeMs ?? record.timeMs);
      const isFull = tail.length >= this.#limits.bytes || spanMs > this.#limits.spanMs;
      this.#receivingSegment = isFull ? this.#splitOffRest(tail) : tail;
    }
    const segment = this.#receivingSegment;
    assert(segment !== undefined, 'a transaction begins with its first record');
    const written = segment.append(record);
    if (!record.isLast) return written;
    this.#receivingSegment = undefined;
    if (segment.isRemoved) this.skipTo(record.index, record.mark);
    return written;
  }

  /** Returns the newest gap that extends beyond `index`. */
  gapAfter(index: number): Range | undefined {
    const { segments } = this;
    for (let at = segments.length - 1; at >= 0; at--) {
      const to = segments[at]?.from ?? 0;
      const from = Math.max(at === 0 ? 0 : (segments[at - 1]?.to ?? 0), this.floor);
      if (to <= index) break;
      if (from < to) return { from, to };
    }
    return undefined;
  }

  /**
   * Inserts a segment that was copied from another server, so that it fills the newest gap or that
   * gap's most recent part. Discards the segment if the gap has changed in the meantime.
   */
  fill(segment: Segment): void {
    const gap = this.gapAfter(this.floor);
    const at = this.#segments.findIndex(({ from }) => from >= segment.to);
    const next = this.#segments[at];
    if (gap?.to !== segment.to || gap.from > segment.from || !next || this.isRemoved) {
      void segment.remove();
      return;
    }
    this.#segments.splice(at, 0, segment);
    next.mark ||= segment.lastMark;
    next.lastMark ||= segment.lastMark;
  }

  /**
   * Removes the records of this segment and all earlier ones. A cursor just after its last record
   * remains valid.
   */
  expire(segment: Segment): void {
    const rest = this.#splitOffRest(segment);
    this.raiseFloor(rest.from);
  }

  /** Discards the commits up to `index`, which must be the start of a segment. */
  raiseFloor(index: number): void {
    this.floor = Math.max(this.floor, index);
    const first = this.#segments.findLastIndex(({ from }) => from <= index);
    for (const segment of this.#segments.splice(0, first)) void segment.remove();
  }

  /** Removes all records, including any that are appended later. */
  async remove(): Promise<void> {
    this.isRemoved = true;
    await Promise.all(this.#segments.map((segment) => segment.remove()));
  }

  /** Returns the segment for new records. A failed segment is replaced, which leaves a gap. */
  #tail(): Segment {
    const last = this.#segments.at(-1);
    if (last !== undefined && (!last.isRemoved || this.isRemoved)) return last;
    const tail = this.#newSegment(this.end, this.end, last?.lastMark ?? 0);
    this.#segments.push(tail);
    return tail;
  }

  /**
   * Shrinks a segment's range of log indexes so that it ends at the segment's last record, and
   * returns a new, empty segment that covers the rest of the original range. Cursors that point
   * into that rest then stay valid when the original segment expires.
   */
  #splitOffRest(segment: Segment): Segment {
    const rest = this.#newSegment(segment.lastIndex, segment.to, segment.lastMark);
    this.#segments.splice(this.#segments.indexOf(segment) + 1, 0, rest);
    segment.to = segment.lastIndex;
    if (segment.bytes === 0) void segment.remove();
    else segment.write();
    return rest;
  }

  #newSegment(from: number, to: number, mark: number): Segment {
    const segment = this.#directory.newSegment({ from, to, mark });
    if (this.isRemoved) void segment.remove();
    return segment;
  }
}

/**
 * Returns the offset in a segment of the first commit after `index`, together with the preceding
 * commit. Returns undefined if the segment has been removed.
 */
export async function positionIn(
  segment: Segment,
  index: number,
): Promise<SegmentPosition | undefined> {
  const { bytes, lastIndex, lastMark, lastTimeMs } = segment;
  if (index >= lastIndex) {
    return { offset: bytes, index: lastIndex, mark: lastMark, timeMs: lastTimeMs };
  }
  let position: SegmentPosition = { offset: 0, index: segment.from, mark: segment.mark, timeMs: 0 };
  for (;;) {
    const records = await segment.read(position.offset, decodeRecords);
    if (records === undefined) return undefined;
    assert(records.length > 0, 'a segment has the record that it names as its last');
    for (const record of records) {
      if (record.index > index) return position;
      const { mark, timeMs } = record;
      position = { offset: position.offset + sizeOf(record), index: record.index, mark, timeMs };
    }
  }
}
