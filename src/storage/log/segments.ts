import { join } from 'node:path';
import { assert } from '../../base/assert.ts';
import type { Index } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { closedSegmentName } from '../directory/file-names.ts';
import { blockBytes, type Disk, type ReadableFile } from '../disk/disk.ts';
import type { Space } from '../disk/space.ts';
import type { StallWatch } from '../disk/stall-watch.ts';
import { batchHeaderBytes, entryBytes } from './segment.ts';
import { type ClosedSegment, closeSegmentFile, copySegmentUpTo } from './segment-files.ts';
import { batchBytesLimit, type FinishedSegment, SegmentWriter } from './segment-writer.ts';
import { SpareSegments } from './spare-segments.ts';

export interface SegmentsOptions {
  readonly disk: Disk;
  readonly space: Space;
  readonly watch: StallWatch;
  readonly directory: string;
  /** Length of an open segment, a multiple of 4096. */
  readonly segmentBytes: number;
  /** How many zeroed segments are kept ready. */
  readonly spareSegments: number;
  /** The closed segments of the log, in order and without gaps. */
  readonly closed: readonly ClosedSegment[];
  /** The index of the next entry. */
  readonly next: Index;
  /** Called when the disk fails while a spare segment is created in the background. */
  readonly failed: (error: unknown) => void;
}

/** The caller closes the file. It can be read to its end, even if the segment is removed meanwhile. */
export interface OpenedSegment {
  readonly segment: ClosedSegment;
  readonly file: ReadableFile;
}

/**
 * Keeps the log in segments. Entries go to one open segment. When it is full it is closed in the background, and the next
 * open segment takes over.
 *
 * Wait for each call to end before the next one. Only `removeCovered` and `settled` may run beside others.
 */
export class Segments {
  readonly #disk: Disk;
  readonly #space: Space;
  readonly #directory: string;
  readonly #writer: SegmentWriter;
  readonly #spares: SpareSegments;
  #closed: ClosedSegment[];
  #next: Index;
  /** The index of the first entry in the open segment. */
  #currentFirst: Index;
  /** Settles when every finished segment is closed. */
  #closing: Promise<void> = Promise.resolve();

  constructor(options: SegmentsOptions) {
    const { disk, space, watch, directory, segmentBytes, spareSegments } = options;
    assert(segmentBytes % blockBytes === 0, 'a segment is a number of whole blocks');
    this.#disk = disk;
    this.#space = space;
    this.#directory = directory;
    this.#writer = new SegmentWriter(disk, space, watch);
    this.#spares = new SpareSegments(
      disk,
      space,
      directory,
      segmentBytes,
      spareSegments,
      options.failed,
    );
    this.#closed = [...options.closed];
    this.#next = options.next;
    this.#currentFirst = options.next;
  }

  /** The index of the next entry. */
  get next(): Index {
    return this.#next;
  }

  /** Begins to create an open segment for the next entries. */
  prepare(): void {
    this.#spares.prepare();
  }

  /** Appends entries to the log. Resolves when all of them are durable. */
  async append(entries: readonly Entry[]): Promise<void> {
    assert(entries[0] === undefined || entries[0].index === this.#next, 'entries leave a gap');
    for (const { batch, sizeBytes } of batches(entries)) {
      if (!this.#writer.hasCapacityFor(sizeBytes) && !(await this.#writer.lengthenFor(sizeBytes))) {
        this.finishCurrent();
        await this.#writer.begin(await this.#spares.take(), sizeBytes);
      }
      if (!(await this.#writer.append(batch))) await this.#appendToSpare(batch, sizeBytes);
      this.#next = (this.#next + batch.length) as Index;
    }
  }

  /** The open segment cannot grow on a full disk, but the blocks of a spare one are allocated. */
  async #appendToSpare(batch: readonly Entry[], sizeBytes: number): Promise<void> {
    this.finishCurrent();
    // Closing cuts off the torn batch, which recovery accepts only at the very end of the log.
    await this.settled();
    await this.#writer.begin(await this.#spares.take(), sizeBytes);
    const isWritten = await this.#writer.append(batch);
    assert(isWritten, 'the first batch of a segment waits for space');
  }

  /** Ends the open segment, if there is one, and starts to close it. `settled` resolves when it is closed. */
  finishCurrent(): void {
    const finished = this.#writer.finish();
    const segment = { first: this.#currentFirst, last: (this.#next - 1) as Index };
    this.#currentFirst = this.#next;
    if (finished === undefined) return;
    this.#closing = this.#closing.then(() => this.#close(finished, segment));
    // `settled` reports a failure. This handler only prevents an unhandled rejection before the next call of `settled`.
    this.#closing.catch(() => {});
  }

  /** Resolves when every finished segment is closed. */
  settled(): Promise<void> {
    return this.#closing;
  }

  /** Opens the closed segment with an entry, which must be on the disk. Closes it first, if necessary. Undefined: it was removed. */
  async open(index: Index): Promise<OpenedSegment | undefined> {
    if (index >= this.#currentFirst) this.finishCurrent();
    let segment = this.#closedWith(index);
    if (segment === undefined) {
      await this.settled();
      segment = this.#closedWith(index);
    }
    if (segment === undefined) return undefined;
    try {
      return { segment, file: await this.#disk.openForReading(this.#pathOf(segment)) };
    } catch (error) {
      // `removeCovered` was faster.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }

  #closedWith(index: Index): ClosedSegment | undefined {
    return this.#closed.findLast(({ first, last }) => first <= index && index <= last);
  }

  /** Removes the entry `from` and all entries after it, durably. */
  async truncate(from: Index): Promise<void> {
    if (from >= this.#next) return;
    this.finishCurrent();
    await this.settled();
    const dropped = this.#closed.filter((segment) => segment.first >= from);
    const cut = this.#closed.find((segment) => segment.first < from && segment.last >= from);
    await this.#removeNewestFirst(dropped);
    const remaining = cut && (await this.#cut(cut, from));
    // Filter again: `removeCovered` may have removed segments meanwhile.
    this.#closed = this.#closed.filter((segment) => segment.last < from);
    if (remaining) this.#closed.push(remaining);
    this.#next = from;
    this.#currentFirst = from;
  }

  /**
   * Removes the closed segments whose last entry is `old` or older. Of the segments whose last entry is `disposable` or older
   * it keeps the newest, up to `keepBytes`.
   */
  async removeCovered(old: Index, disposable: Index, keepBytes: number): Promise<void> {
    const covered: ClosedSegment[] = [];
    let bytes = 0;
    for (const segment of this.#closed.filter(({ last }) => last <= disposable).reverse()) {
      bytes += await this.#sizeOf(segment);
      if (segment.last <= old || bytes > keepBytes) covered.unshift(segment);
    }
    // Filter again: `truncate` may have removed segments meanwhile.
    this.#closed = this.#closed.filter((segment) => !covered.includes(segment));
    // Oldest first, and each removal durable before the next: after a crash the remaining segments still lead up to the open
    // one without a gap. Recovery needs that, since the name of an open segment does not tell its first entry.
    for (const segment of covered) {
      await this.#disk.remove(this.#pathOf(segment));
      await this.#disk.syncDirectory(this.#directory);
    }
  }

  /** The size of the closed segments with entries behind `index`. */
  async bytesBehind(index: Index): Promise<number> {
    let bytes = 0;
    for (const segment of this.#closed)
      if (segment.last > index) bytes += await this.#sizeOf(segment);
    return bytes;
  }

  async #sizeOf(segment: ClosedSegment): Promise<number> {
    const file = await this.#disk.openForReading(this.#pathOf(segment));
    await file.close();
    return file.sizeBytes;
  }

  /** Removes all entries. The next entry has the index `next`. */
  async restart(next: Index): Promise<void> {
    this.finishCurrent();
    await this.settled();
    await this.#removeNewestFirst(this.#closed.splice(0));
    this.#next = next;
    this.#currentFirst = next;
  }

  /** Closes the open segment and removes the spare ones. */
  async close(): Promise<void> {
    this.finishCurrent();
    await this.settled();
    await this.#spares.close();
    await this.#disk.syncDirectory(this.#directory);
  }

  /** Each removal is durable before the next: after a crash the older part of the log remains, without a gap. */
  async #removeNewestFirst(segments: readonly ClosedSegment[]): Promise<void> {
    for (const segment of segments.toReversed()) {
      await this.#disk.remove(this.#pathOf(segment));
      await this.#disk.syncDirectory(this.#directory);
    }
  }

  async #close({ file, path, usedBytes }: FinishedSegment, segment: ClosedSegment): Promise<void> {
    await file.close();
    await this.#space.patiently(() =>
      closeSegmentFile(this.#disk, this.#directory, path, usedBytes, segment),
    );
    this.#closed.push(segment);
  }

  /** Copies the entries before `from` to a new segment, then removes the old segment. */
  async #cut(segment: ClosedSegment, from: Index): Promise<ClosedSegment> {
    const remaining = { first: segment.first, last: (from - 1) as Index };
    const temporary = join(this.#directory, `tmp-${closedSegmentName(segment.first, from)}`);
    await this.#space.patiently(() =>
      copySegmentUpTo(this.#disk, this.#pathOf(segment), temporary, segment.first, from),
    );
    await this.#space.patiently(() => this.#disk.rename(temporary, this.#pathOf(remaining)));
    await this.#disk.syncDirectory(this.#directory);
    await this.#disk.remove(this.#pathOf(segment));
    await this.#disk.syncDirectory(this.#directory);
    return remaining;
  }

  #pathOf(segment: ClosedSegment): string {
    return join(this.#directory, closedSegmentName(segment.first, segment.last));
  }
}

/** Divides entries into batches of at most `batchBytesLimit`. An entry that is longer gets a batch of its own. */
function* batches(
  entries: readonly Entry[],
): Generator<{ batch: readonly Entry[]; sizeBytes: number }> {
  let from = 0;
  let sizeBytes = batchHeaderBytes;
  for (const [at, entry] of entries.entries()) {
    if (at > from && sizeBytes + entryBytes(entry) > batchBytesLimit) {
      yield { batch: entries.slice(from, at), sizeBytes };
      from = at;
      sizeBytes = batchHeaderBytes;
    }
    sizeBytes += entryBytes(entry);
  }
  if (from < entries.length) yield { batch: entries.slice(from), sizeBytes };
}
