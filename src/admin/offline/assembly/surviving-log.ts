import { basename, join } from 'node:path';
import type { Index, Term } from '../../../base/ids.ts';
import type { Entry, EntryName } from '../../../protocol/log.ts';
import { type LogNotes, notedIndex } from '../../../storage/directory/log-notes.ts';
import { blockBytes, type Disk, type ReadableFile } from '../../../storage/disk/disk.ts';
import { garblingUnreadable } from '../../../storage/disk/read-errors.ts';
import { indexOfStamp } from '../../../storage/log/index-stamp.ts';
import { closedSegments, openSegments } from '../../../storage/log/segment-names.ts';
import {
  type BatchLocation,
  type BatchRun,
  listRuns,
  readBatchAt,
  readStamp,
} from '../../../storage/log/segment-reader.ts';
import { currentNotes } from '../../../storage/recovery/missing-end.ts';
import {
  findStaleSegments,
  type ListedLog,
  stampLimit,
  withoutStale,
} from '../../../storage/recovery/stale-segments.ts';

/** A log that may have gaps. */
export interface EntrySource {
  /** Returns some consecutive entries that begin at `index`, or none if that entry is lost. */
  read(index: Index): Promise<readonly Entry[]>;
}

/** A segment whose position in the log is known. */
interface Placed {
  readonly name: string;
  readonly first: number;
  readonly last: number;
  batches?: readonly BatchLocation[];
}

/** The entries in a data directory that are intact and whose index is known, wherever they are. */
export class SurvivingLog implements EntrySource {
  /** The notes that apply to this log. */
  notes: LogNotes;
  /** The segments hold, or once held, at least the entries up to this one. */
  lastIndex = 0 as Index;
  /** Cleared if an open segment is missing or damaged in a way that hides how long it was. */
  isEndKnown = true;
  readonly #disk: Disk;
  readonly #directory: string;
  /** Newest first. */
  readonly #segments: Placed[] = [];
  /** The offset of the first unreadable block in each file that has one. */
  readonly #unreadableFrom = new Map<string, number>();

  /** @param snapshot the last entry of the newest snapshot, intact or not */
  static async open(listed: ListedLog, snapshot: EntryName | undefined): Promise<SurvivingLog> {
    const { directory, disk, notes } = listed;
    const stale = await findStaleSegments(listed);
    const names = withoutStale(listed.names, stale);
    const log = new SurvivingLog(disk, directory, names, notes);
    await log.#placeOpenSegments(names, snapshot);
    // An earlier copy of a segment may have entries that are damaged in the segment itself.
    for (const { closedAs, name } of stale) if (closedAs) log.#segments.push({ ...closedAs, name });
    return log;
  }

  private constructor(disk: Disk, directory: string, names: readonly string[], notes: LogNotes) {
    this.#disk = garblingUnreadable(disk, (path, offset) => {
      const name = basename(path);
      this.#unreadableFrom.set(name, Math.min(offset, this.#unreadableFrom.get(name) ?? offset));
    });
    this.#directory = directory;
    for (const one of closedSegments(names).sort((a, b) => b.last - a.last || a.first - b.first)) {
      // As at a start, a segment that overlaps a newer one is left from a truncation.
      if (one.last < (this.#segments.at(-1)?.first ?? Number.POSITIVE_INFINITY))
        this.#segments.push(one);
    }
    this.notes = notes;
  }

  async read(index: Index): Promise<readonly Entry[]> {
    for (const segment of this.#segments) {
      if (index < segment.first || index > segment.last) continue;
      const entries = await this.#withFile(segment.name, async (file) => {
        segment.batches ??= placeClosed(await listRuns(file), segment, file.sizeBytes);
        return this.#readFrom(file, segment.batches, index);
      });
      if (entries.length > 0) return entries.filter((entry) => entry.index <= segment.last);
    }
    return [];
  }

  /** Returns the next index after `index` that is worth trying, or Infinity. */
  after(index: number): number {
    const later = this.#segments.filter(({ last }) => last > index);
    return Math.min(...later.map(({ first }) => Math.max(first, index + 1)));
  }

  async #readFrom(
    file: ReadableFile,
    batches: readonly BatchLocation[],
    index: Index,
  ): Promise<Entry[]> {
    const start = batches.findLastIndex(({ first }) => first <= index);
    const entries: Entry[] = [];
    for (const location of start < 0 ? [] : batches.slice(start, start + batchesAtOnce)) {
      if (location.first > index + entries.length) break;
      const batch = await readBatchAt(file, location, this.#disk.crc);
      for (const entry of batch?.entries ?? []) if (entry.index >= index) entries.push(entry);
    }
    return entries;
  }

  async #placeOpenSegments(
    names: readonly string[],
    snapshot: EntryName | undefined,
  ): Promise<void> {
    const [closed] = this.#segments;
    const closedEnd = closed?.last;
    const open = await Promise.all(openSegments(names).map(({ name }) => this.#measure(name)));
    const latest =
      open.findLast(({ term }) => term) ??
      (closed && closed.last > (snapshot?.index ?? 0)
        ? await this.#measure(closed.name)
        : snapshot);
    this.notes = currentNotes(this.notes, latest?.term);
    const { isLiveCopy, positions } = this.notes;
    const newest = positions?.segments.at(-1);
    let end = Math.max(closedEnd ?? 0, snapshot?.index ?? 0);
    const isCurrent =
      newest && newest.first > (names.includes(newest.name) ? (closedEnd ?? 0) : end);
    const recorded = isCurrent ? positions?.segments : undefined;
    // Without a stamp or a record, an open segment follows the closed ones, unless the notes show a gap.
    const total = open.reduce((sum, { count, hidden }) => sum + count + hidden, 0);
    const hasGap = (closedEnd ?? end) < end || notedIndex(this.notes) > end + total;
    let follows = recorded === undefined && !hasGap;
    let isPastNewest = false;
    for (const { batches, count, hidden, isCutShort, name, stamp } of open) {
      const known =
        stamp === undefined
          ? recorded?.find((one) => one.name === name)?.first
          : indexOfStamp(stamp, stampLimit(end, this.notes));
      const first = known ?? (follows ? end + 1 : undefined);
      if (isCutShort && (count > 0 || !isPastNewest)) this.isEndKnown = false;
      if (count + hidden === 0) continue;
      if (first === undefined || hidden > 0) this.isEndKnown = false;
      if (first !== undefined) {
        const placed = batches.map((batch) => shifted(batch, first));
        this.#segments.unshift({ name, first, last: first + count - 1, batches: placed });
      }
      end = Math.max(end, (first ?? end + 1) + count + hidden - 1);
      this.lastIndex = end as Index;
      isPastNewest ||= name === newest?.name;
      follows = first !== undefined && hidden === 0 && !isLiveCopy;
    }
    if (recorded !== undefined && !isPastNewest) this.isEndKnown = false;
    this.lastIndex = Math.max(this.lastIndex, closedEnd ?? 0) as Index;
  }

  /**
   * Counts the entries of an open segment: `count` up to the first corrupt header, and at least
   * `hidden` from there on. A damaged last batch does not count, because it may be a torn write.
   */
  #measure(name: string): Promise<Measured> {
    return this.#withFile(name, async (file) => {
      const [{ batches, end } = noRun, ...later] = await listRuns(file);
      const hidden = later.reduce((sum, run) => sum + 1 + run.end.first, 0);
      const last = batches.at(-1);
      const entries = last && (await readBatchAt(file, last, this.#disk.crc))?.entries;
      const count = last === undefined || entries || hidden > 0 ? end.first : last.first;
      const unreadableFrom = this.#unreadableFrom.get(name) ?? Number.POSITIVE_INFINITY;
      const isCutShort = !entries || unreadableFrom > end.offset - blockBytes;
      return {
        name,
        stamp: await readStamp(file),
        batches,
        count,
        hidden,
        term: entries?.at(-1)?.term,
        isCutShort: isCutShort && unreadableFrom < end.offset + blockBytes,
      };
    });
  }

  async #withFile<T>(name: string, use: (file: ReadableFile) => Promise<T>): Promise<T> {
    const file = await this.#disk.openForReading(join(this.#directory, name));
    return use(file).finally(() => file.close());
  }
}

interface Measured {
  readonly name: string;
  readonly stamp: number | undefined;
  readonly batches: readonly BatchLocation[];
  readonly count: number;
  readonly hidden: number;
  readonly term: Term | undefined;
  /** Whether the entries end at a block that the disk cannot read. */
  readonly isCutShort: boolean;
}

/** A batch holds up to a few megabytes. */
const batchesAtOnce = 16;
const noRun: BatchRun = { batches: [], end: { offset: 0, first: 0 as Index } };

/** Numbers a closed segment's first run from its start, and its last one backward from its end. */
function placeClosed(
  [head = noRun, ...later]: readonly BatchRun[],
  { first, last }: Placed,
  fileBytes: number,
): BatchLocation[] {
  const tail = later.find(({ end }) => end.offset === fileBytes) ?? noRun;
  return [
    ...head.batches.map((batch) => shifted(batch, first)),
    ...tail.batches.map((batch) => shifted(batch, last + 1 - tail.end.first)),
  ];
}

function shifted({ first, offset }: BatchLocation, by: number): BatchLocation {
  return { offset, first: (first + by) as Index };
}
