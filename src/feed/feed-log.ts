import { assert } from '../base/assert.ts';
import type { FeedFolder, OpenFeed } from './folder.ts';
import { decodeRecords, type FeedRecord, sizeOf } from './record.ts';
import type { Segment } from './segment.ts';

/** When a segment is full. The feed expires in whole segments. */
export interface SegmentLimits {
  readonly bytes: number;
  /** From its first record to its last one. */
  readonly spanMs: number;
}

/** The commits with an index above `from`, up to `to`. */
export interface Range {
  readonly from: number;
  readonly to: number;
}

/** The place in a segment behind the commits up to an index. */
export interface Place extends Pick<FeedRecord, 'index' | 'mark' | 'timeMs'> {
  readonly offset: number;
}

/**
 * The stored feed of one database: segments in the order of the log. A range between two of them is a gap. A snapshot leaves one, and so
 * does a failure of a file.
 */
export class FeedLog implements OpenFeed {
  readonly database: string;
  floor: number;
  wasDropped: boolean;
  isRemoved = false;
  readonly #folder: FeedFolder;
  readonly #limits: SegmentLimits;
  /** The last one takes new records. */
  #segments: Segment[];
  /** The segment that has the first record of the unfinished transaction. */
  #taking: Segment | undefined;

  constructor(folder: FeedFolder, limits: SegmentLimits, stored: OpenFeed) {
    this.#folder = folder;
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

  /** The log knows the commits up to this index, except for its gaps. */
  get end(): number {
    return this.#segments.at(-1)?.to ?? this.floor;
  }

  endsWith(segment: Segment): boolean {
    return this.#segments.at(-1) === segment;
  }

  /** The oldest segment with records, if it may expire now. */
  get oldest(): Segment | undefined {
    const oldest = this.segments.find(({ length }) => length > 0);
    return oldest === this.#taking ? undefined : oldest;
  }

  /**
   * Makes `index` the end, and begins a segment behind it. Later records are dropped: a start finds them again in the log, so the feed never
   * has a commit that the log has lost.
   */
  async resumeAt(index: number): Promise<void> {
    const last = this.segments.findLast(({ from }) => from <= index);
    const place = last !== undefined && last.to >= index ? await placeIn(last, index) : undefined;
    for (const segment of this.#segments) if (segment.from > index) void segment.remove();
    this.#segments = this.#segments.filter(({ isRemoved }) => !isRemoved);
    this.floor = Math.min(this.floor, index);
    if (last === undefined || place === undefined || last.isRemoved) {
      this.skipTo(index, 0);
      return;
    }
    last.endWith(place, place.offset);
    last.to = index;
    this.#splitOffRest(last);
  }

  /** Forgets all records, and goes on behind `index`. */
  restartAt(index: number): void {
    for (const segment of this.#segments.splice(0)) void segment.remove();
    this.floor = Math.min(this.floor, index);
    this.skipTo(index, 0);
  }

  /** Goes on behind `index`. The commits since the end become a gap. @param mark of a cursor at `index` */
  skipTo(index: number, mark: number): void {
    this.#taking = undefined;
    this.#segments.push(this.#newSegment(index, index, mark));
  }

  /** The database has no further commit up to `index`. */
  advanceTo(index: number): void {
    const tail = this.#tail();
    tail.to = Math.max(tail.to, index);
  }

  /** Returns a promise when the next record has to wait for the disk. */
  append(record: FeedRecord): Promise<void> | undefined {
    if (record.isFirst) {
      const tail = this.#tail();
      const spanMs = record.timeMs - (tail.firstTimeMs ?? record.timeMs);
      const isFull = tail.length >= this.#limits.bytes || spanMs > this.#limits.spanMs;
      this.#taking = isFull ? this.#splitOffRest(tail) : tail;
    }
    const segment = this.#taking;
    assert(segment !== undefined, 'a transaction begins with its first record');
    const written = segment.append(record);
    if (!record.isLast) return written;
    this.#taking = undefined;
    if (segment.isRemoved) this.skipTo(record.index, record.mark);
    return written;
  }

  /** The newest gap that has commits above `index`. */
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

  /** Puts a segment from another server at the end of the newest gap. Removes it if that gap has changed meanwhile. */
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

  /** Removes the records of this segment and all before it. A cursor behind its last record stays valid. */
  expire(segment: Segment): void {
    const rest = this.#splitOffRest(segment);
    this.raiseFloor(rest.from);
  }

  /** Gives up the commits up to `index`, at which a segment begins. */
  raiseFloor(index: number): void {
    this.floor = Math.max(this.floor, index);
    const first = this.#segments.findLastIndex(({ from }) => from <= index);
    for (const segment of this.#segments.splice(0, first)) void segment.remove();
  }

  /** Removes all records, also those that are appended later. */
  async remove(): Promise<void> {
    this.isRemoved = true;
    await Promise.all(this.#segments.map((segment) => segment.remove()));
  }

  /** The segment for new records. One that has failed is replaced, which leaves a gap. */
  #tail(): Segment {
    const last = this.#segments.at(-1);
    if (last !== undefined && (!last.isRemoved || this.isRemoved)) return last;
    const tail = this.#newSegment(this.end, this.end, last?.lastMark ?? 0);
    this.#segments.push(tail);
    return tail;
  }

  /** Ends a segment with its last record. Returns a new segment for the rest of its range, which does not expire with the records. */
  #splitOffRest(segment: Segment): Segment {
    const rest = this.#newSegment(segment.lastIndex, segment.to, segment.lastMark);
    this.#segments.splice(this.#segments.indexOf(segment) + 1, 0, rest);
    segment.to = segment.lastIndex;
    if (segment.bytes === 0) void segment.remove();
    else segment.write();
    return rest;
  }

  #newSegment(from: number, to: number, mark: number): Segment {
    const segment = this.#folder.newSegment({ from, to, mark });
    if (this.isRemoved) void segment.remove();
    return segment;
  }
}

/** Where the commits above `index` begin in a segment, and the last commit before them. Undefined: the segment is removed. */
export async function placeIn(segment: Segment, index: number): Promise<Place | undefined> {
  const { bytes, lastIndex, lastMark, lastTimeMs } = segment;
  if (index >= lastIndex) {
    return { offset: bytes, index: lastIndex, mark: lastMark, timeMs: lastTimeMs };
  }
  let place: Place = { offset: 0, index: segment.from, mark: segment.mark, timeMs: 0 };
  for (;;) {
    const records = await segment.read(place.offset, decodeRecords);
    if (records === undefined) return undefined;
    assert(records.length > 0, 'a segment has the record that it names as its last');
    for (const record of records) {
      if (record.index > index) return place;
      const { mark, timeMs } = record;
      place = { offset: place.offset + sizeOf(record), index: record.index, mark, timeMs };
    }
  }
}
