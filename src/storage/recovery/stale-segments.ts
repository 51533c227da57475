import { timeAt, timeOf } from '../../protocol/commands.ts';
import type { Entry } from '../../protocol/log.ts';
import { compareSnapshots, parseFileName } from '../directory/file-names.ts';
import { type LogNotes, notedIndex } from '../directory/log-notes.ts';
import type { Disk } from '../disk/disk.ts';
import { indexOfStamp } from '../log/index-stamp.ts';
import {
  closedSegments,
  counterOf,
  type NamedSegment,
  type OpenSegment,
  openSegments,
} from '../log/segment-names.ts';
import { type Outline, SegmentProbe } from './segment-probe.ts';

/*
 * A directory that is copied over an earlier copy of itself also has the segments that the server has
 * since renamed or removed, and they pass every checksum. Two rules expose them:
 *
 * 1. Terms never fall along a log, so a segment has been overwritten if it reaches into or past a
 *    file that ends in a later term.
 * 2. An open segment has been closed if the closed segments or the snapshot cover its position.
 */

/** A segment from an earlier state of the directory. */
export interface StaleSegment {
  readonly name: string;
  /** The closed segment that this one has become, if it still exists. */
  readonly closedAs?: NamedSegment | undefined;
}

/** A data directory, and what is known about its log. */
export interface ListedLog {
  readonly disk: Disk;
  readonly directory: string;
  readonly names: readonly string[];
  readonly notes: LogNotes;
}

/** A segment's entries and the term of its last one. A snapshot spans only its last entry. */
interface Span {
  readonly name: string;
  readonly first: number;
  readonly last: number;
  readonly term: number | undefined;
}

/** An open segment with entries. Without a stamp, `first` and `last` are infinite. */
interface Written extends OpenSegment, Outline {
  readonly first: number;
  readonly last: number;
}

/** Stamps repeat, so one that points further than this past all known entries is an old one. */
const maxUnnotedEntries = 2 ** 16;

/** Returns the highest index that a stamp can mean, in a log whose files reach entry `end`. */
export function stampLimit(end: number, notes: LogNotes): number {
  return Math.max(end, notedIndex(notes)) + maxUnnotedEntries;
}

/** Finds the segments that are no longer part of the log, open ones first. Modifies nothing. */
export function findStaleSegments(log: ListedLog): Promise<StaleSegment[]> {
  return new StaleSearch(log).run();
}

export function withoutStale(names: readonly string[], stale: readonly StaleSegment[]): string[] {
  return names.filter((name) => !stale.some((segment) => segment.name === name));
}

class StaleSearch {
  readonly #log: ListedLog;
  readonly #probe: SegmentProbe;
  readonly #snapshot: Span;
  /** Newest first. */
  #closed: NamedSegment[];

  constructor(log: ListedLog) {
    const { directory, disk, names } = log;
    const snapshot = names
      .filter((name) => name.startsWith('snapshot-') && names.includes(`${name}.meta`))
      .map(parseFileName)
      .flatMap((file) => (file.kind === 'snapshot' ? [file.id] : []))
      .sort(compareSnapshots)
      .at(-1);
    this.#log = log;
    this.#probe = new SegmentProbe(disk, directory);
    const last = snapshot?.index ?? 0;
    this.#snapshot = { name: '', first: last, last, term: snapshot?.term };
    this.#closed = closedSegments(names).sort((a, b) => b.last - a.last);
  }

  /** The last entry of the closed segments or, if that is later, of the snapshot. */
  #end(): number {
    return Math.max(this.#closed[0]?.last ?? 0, this.#snapshot.last);
  }

  async run(): Promise<StaleSegment[]> {
    const written = await this.#findWritten();
    const overwritten = await this.#findOverwritten(written);
    const closed = this.#closed.filter(({ name }) => overwritten.has(name));
    this.#closed = this.#closed.filter(({ name }) => !overwritten.has(name));
    const closedEnd = this.#closed[0]?.last ?? 0;
    const successor = written.find(
      ({ first, name }) => first === this.#end() + 1 && !overwritten.has(name),
    );
    // The log continues at the snapshot, so closed segments that end before it would suggest a gap.
    if (successor && closedEnd < this.#end()) closed.push(...this.#closed);
    const open: StaleSegment[] = [];
    for (const segment of written) {
      const { first, last, name, stamp } = segment;
      const closedAs = await this.#findTwin(segment);
      const isClosed =
        stamp === undefined
          ? this.#isClosedWithoutStamp(segment, closedAs)
          : first <= closedEnd || last <= this.#end();
      if (isClosed || overwritten.has(name)) open.push({ name, closedAs });
    }
    return [...open, ...closed];
  }

  async #findWritten(): Promise<Written[]> {
    const { names, notes } = this.#log;
    const written: Written[] = [];
    let limit = stampLimit(this.#end(), notes);
    for (const segment of openSegments(names)) {
      // Only a copy can catch a segment's later blocks without its first.
      if (!notes.isLiveCopy && (await this.#probe.startsWithZeros(segment.name))) continue;
      const outline = await this.#probe.outline(segment.name);
      if (outline === undefined) continue;
      const { count, stamp } = outline;
      const first = stamp === undefined ? Number.POSITIVE_INFINITY : indexOfStamp(stamp, limit);
      written.push({ ...segment, ...outline, first, last: first + count - 1 });
      limit += count;
    }
    return written;
  }

  async #findOverwritten(written: readonly Written[]): Promise<Set<string>> {
    // Reading a term is slow. The segments before the commit note matter only if two files end together.
    const snapshot = this.#snapshot;
    const noted = this.#log.notes.committed?.index ?? this.#end();
    const from = Math.min(noted, this.#end(), written.at(-1)?.first ?? noted);
    const rivals = this.#closed.filter(
      ({ last }, at, all) =>
        last >= from || [snapshot, all[at - 1], all[at + 1]].some((other) => other?.last === last),
    );
    if (written.length + rivals.length < 2 && from > snapshot.last) return new Set();
    const spans: Span[] = [...written];
    for (const one of rivals)
      spans.push({ ...one, term: (await this.#probe.outline(one.name))?.term });
    // A leader's snapshot can replace a log that ends in a later term. Until the next append, that
    // log may still exist, and the scan needs all of it to see the conflict.
    const isAppendedTo = notedIndex(this.#log.notes) > snapshot.last;
    if (isAppendedTo || spans.every(({ term }) => (term ?? 0) <= (snapshot.term ?? 0)))
      spans.push(snapshot);
    return overwrittenAmong(spans);
  }

  /** Returns the closed segment that begins like an open one. */
  async #findTwin({ first, sample, stamp }: Written): Promise<NamedSegment | undefined> {
    for (const closed of this.#closed) {
      if (stamp !== undefined && closed.first !== first) continue;
      if (await this.#probe.contains(closed.name, sample)) return closed;
    }
    return undefined;
  }

  /**
   * Judges a segment of an older release or of C dqlite. A missing record in `positions` proves
   * nothing, and each process reuses the same names, so a segment stays in the log when in doubt.
   */
  #isClosedWithoutStamp({ counter, name, sample, term }: Written, twin?: NamedSegment): boolean {
    // Only its timestamp keeps a transaction from recurring byte for byte.
    if (twin && sample.entries.some(hasTimestamp)) return true;
    const { committed, isLiveCopy, positions } = this.#log.notes;
    const newest = positions?.segments.at(-1);
    if (positions === undefined || newest === undefined) return false;
    const successor = positions.segments.find(({ first }) => first === this.#end() + 1);
    if (newest.first > this.#end())
      return successor !== undefined && counter < counterOf(successor.name);
    // C dqlite keeps no notes, so check that they were kept up to the last closed segment.
    const lastStart = this.#closed.find(({ last }) => last === this.#end())?.first ?? this.#end();
    if (committed === undefined || committed.index < lastStart || (term ?? 0) > committed.term)
      return false;
    if (notedIndex(this.#log.notes) > this.#end()) return false;
    // A second pass leaves the first one's `positions` in place only after a clean stop.
    if (isLiveCopy && newest.first < lastStart) return true;
    const recorded = positions.segments.find((one) => one.name === name)?.first;
    return recorded !== undefined && twin === this.#closed.find(({ first }) => first === recorded);
  }
}

function overwrittenAmong(spans: readonly Span[]): Set<string> {
  const current: Span[] = [];
  const overwritten = new Set<string>();
  for (const span of spans.toSorted((a, b) => (b.term ?? 0) - (a.term ?? 0))) {
    const { first, last, name, term } = span;
    if (term === undefined) continue;
    if (current.some((later) => later.term !== term && later.first <= last)) overwritten.add(name);
    else if (Number.isFinite(first)) current.push(span);
  }
  return overwritten;
}

function hasTimestamp({ data, type }: Entry): boolean {
  const at = type === 'command' ? timeAt(data) : undefined;
  return at !== undefined && at > 0 && at + 8 <= data.length && timeOf(data) !== undefined;
}
