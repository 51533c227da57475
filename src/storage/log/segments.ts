import { basename, join } from 'node:path';
import { assert } from '../../base/assert.ts';
import type { Index } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { closedSegmentName } from '../directory/file-names.ts';
import { blockBytes, type Disk, type ReadableFile } from '../disk/disk.ts';
import type { Space } from '../disk/space.ts';
import type { StallMonitor } from '../disk/stall-monitor.ts';
import type { FileRemover } from '../recovery/file-remover.ts';
import { batchHeaderBytes, entryBytes } from './segment.ts';
import { type ClosedSegment, closeSegmentFile, copySegmentUpTo } from './segment-files.ts';
import { batchBytesLimit, type FinishedSegment, SegmentWriter } from './segment-writer.ts';
import { type KeptSpare, SpareSegments } from './spare-segments.ts';

export interface SegmentsOptions {
  readonly disk: Disk;
  readonly space: Space;
  readonly watch: StallMonitor;
  readonly remover: Pick<FileRemover, 'remove'>;
  readonly directory: string;
  /** The length of an open segment. Must be a multiple of 4096. */
  readonly segmentBytes: number;
  /** The number of zeroed segments to keep ready. */
  readonly spareSegments: number;
  /** See `SpareSegments.close`. */
  readonly keepsReserve?: boolean;
  /** The log's closed segments, in order and without gaps. */
  readonly closed: readonly ClosedSegment[];
  /** The index of the next entry. */
  readonly next: Index;
  /** Called if the disk fails while a spare segment is being created in the background. */
  readonly failed: (error: unknown) => void;
  /** Called if an open segment turns out to have been deleted. Only a snapshot can save its entries. */
  readonly vanished?: (segment: ClosedSegment) => void;
}

/**
 * A closed segment opened for reading. The caller must close the file, which stays readable even if
 * the segment is removed.
 */
export interface OpenedSegment {
  readonly segment: ClosedSegment;
  readonly file: ReadableFile;
}

/**
 * Stores the log as a sequence of segments. Entries are appended to one open segment. When that
 * fills up, it is closed in the background and the next one takes over.
 *
 * Calls must not overlap, except for `removeCovered` and `settled`, which may run concurrently with
 * others.
 */
export class Segments {
  readonly #disk: Disk;
  readonly #space: Space;
  readonly #directory: string;
  readonly #remover: SegmentsOptions['remover'];
  readonly #vanished: SegmentsOptions['vanished'];
  readonly #writer: SegmentWriter;
  readonly #spares: SpareSegments;
  readonly #keepsReserve: boolean;
  #closed: ClosedSegment[];
  #next: Index;
  /** The index of the first entry in the open segment. */
  #currentFirst: Index;
  #currentName = '';
  /** Settles once every finished segment has been closed. */
  #closing: Promise<void> = Promise.resolve();

  constructor(options: SegmentsOptions) {
    const { disk, space, watch, directory, segmentBytes, spareSegments } = options;
    assert(segmentBytes % blockBytes === 0, 'a segment is a number of whole blocks');
    this.#disk = disk;
    this.#space = space;
    this.#remover = options.remover;
    this.#vanished = options.vanished;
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
    this.#keepsReserve = options.keepsReserve === true;
    this.#closed = [...options.closed];
    this.#next = options.next;
    this.#currentFirst = options.next;
  }

  /** The index of the next entry. */
  get next(): Index {
    return this.#next;
  }

  /** The index of the first entry in the open segment. */
  get currentFirst(): Index {
    return this.#currentFirst;
  }

  /** The name of the open segment that received the last entry. */
  get currentName(): string {
    return this.#currentName;
  }

  get closedNames(): string[] {
    return this.#closed.map(({ first, last }) => closedSegmentName(first, last));
  }

  /** Closes the open segment if it is not among these file names, so that no more entries go there. */
  leaveIfMissing(names: readonly string[]): void {
    if (!names.includes(this.#currentName)) this.finishCurrent();
  }

  /** See `SpareSegments.adopt`. */
  adoptSpares(kept: readonly KeptSpare[]): Promise<void> {
    return this.#spares.adopt(kept);
  }

  /** Starts creating an open segment for the next entries. */
  prepare(): void {
    this.#spares.prepare();
  }

  /** Appends entries to the log, and resolves once all of them are durable. */
  async append(entries: readonly Entry[]): Promise<void> {
    assert(entries[0] === undefined || entries[0].index === this.#next, 'entries leave a gap');
    for (const { batch, sizeBytes } of batches(entries)) {
      if (!this.#writer.hasCapacityFor(sizeBytes) && !(await this.#writer.lengthenFor(sizeBytes))) {
        this.finishCurrent();
        await this.#beginSegment(sizeBytes);
      }
      if (!(await this.#writer.append(batch))) await this.#appendToSpare(batch, sizeBytes);
      this.#next = (this.#next + batch.length) as Index;
    }
  }

  async #beginSegment(firstBatchBytes: number): Promise<void> {
    const spare = await this.#spares.take();
    this.#currentName = basename(spare.path);
    await this.#writer.begin(spare, firstBatchBytes);
  }

  /**
   * Retries a batch whose write failed because the disk is full. The open segment cannot grow, so
   * switch to a spare segment, whose blocks are already allocated.
   */
  async #appendToSpare(batch: readonly Entry[], sizeBytes: number): Promise<void> {
    this.finishCurrent();
    // The failed write may have left a partial batch at the end of the old segment. Wait until that
    // segment has been closed, which truncates it, before writing to the next one. Recovery
    // tolerates a partial batch only at the very end of the log.
    await this.settled();
    await this.#beginSegment(sizeBytes);
    const isWritten = await this.#writer.append(batch);
    assert(isWritten, 'the first batch of a segment waits for space');
  }

  /**
   * Finishes the open segment, if any, and starts closing it. `settled` resolves once it is closed.
   */
  finishCurrent(): void {
    const finished = this.#writer.finish();
    const segment = { first: this.#currentFirst, last: (this.#next - 1) as Index };
    this.#currentFirst = this.#next;
    if (finished === undefined) return;
    this.#closing = this.#closing.then(() => this.#close(finished, segment));
    // `settled` reports any failure. This handler only prevents an unhandled rejection until
    // `settled` is next called.
    this.#closing.catch(() => {});
  }

  /** Resolves once every finished segment has been closed. */
  settled(): Promise<void> {
    return this.#closing;
  }

  /**
   * Opens for reading the segment that contains entry `index`, which must already be durable. If
   * that segment is still being appended to, it is finished first and a new one takes over. Returns
   * undefined if the segment has been removed.
   */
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
      // A missing file means that `removeCovered` has removed the segment in the meantime.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }

  /**
   * Returns the last entry of the segment that contains entry `index`, which is finished if it is
   * still open. Returns 0 if the segment has been removed.
   */
  async endOfSegmentWith(index: Index): Promise<Index> {
    if (index >= this.#currentFirst) this.finishCurrent();
    await this.settled();
    return this.#closedWith(index)?.last ?? (0 as Index);
  }

  #closedWith(index: Index): ClosedSegment | undefined {
    return this.#closed.findLast(({ first, last }) => first <= index && index <= last);
  }

  /** Durably removes entry `from` and all later ones. */
  async truncate(from: Index): Promise<void> {
    if (from >= this.#next) return;
    this.finishCurrent();
    await this.settled();
    const dropped = this.#closed.filter((segment) => segment.first >= from);
    const cut = this.#closed.find((segment) => segment.first < from && segment.last >= from);
    await this.#removeNewestFirst(dropped);
    const remaining = cut && (await this.#cut(cut, from));
    // Recompute the list from `#closed` rather than from the earlier results, because
    // `removeCovered` may have removed segments during the awaits above.
    this.#closed = this.#closed.filter((segment) => segment.last < from);
    if (remaining) this.#closed.push(remaining);
    this.#next = from;
    this.#currentFirst = from;
  }

  /**
   * Removes closed segments that are no longer needed. Only segments that end at or before index
   * `disposable` may be removed. Of those, the newest are kept, up to a total size of `keepBytes`,
   * except that a segment that ends at or before index `old` is always removed. Returns false if
   * some have to stay, because no intact snapshot covers them.
   */
  async removeCovered(old: Index, disposable: Index, keepBytes: number): Promise<boolean> {
    const covered: ClosedSegment[] = [];
    let bytes = 0;
    for (const segment of this.#closed.filter(({ last }) => last <= disposable).reverse()) {
      bytes += await this.#sizeOf(segment);
      if (segment.last <= old || bytes > keepBytes) covered.unshift(segment);
    }
    // Remove the oldest first and make each removal durable before the next, so that after a crash
    // the remaining segments still lead up to the open one without a gap. Older releases and C
    // dqlite rely on this, since an open segment's name does not give its first index.
    for (const segment of covered) {
      const { first, last } = segment;
      if (!(await this.#remover.remove(closedSegmentName(first, last), last))) return false;
      this.#closed = this.#closed.filter((one) => one !== segment);
      await this.#disk.syncDirectory(this.#directory);
    }
    return true;
  }

  /**
   * Returns the last entry that may be removed if the entries from `first` to `last` are to stay,
   * or the newest of them that fit in `maxBytes`.
   */
  async lastBefore(first: Index, last: Index, maxBytes: number): Promise<Index> {
    let bytes = 0;
    for (const segment of this.#closed.filter((one) => one.last <= last).reverse()) {
      bytes += await this.#sizeOf(segment);
      if (segment.last < first || bytes > maxBytes) return segment.last;
    }
    return 0 as Index;
  }

  /** Returns the total size of the closed segments that contain entries after `index`. */
  async bytesAfter(index: Index): Promise<number> {
    let bytes = 0;
    for (const segment of this.#closed)
      if (segment.last > index) bytes += await this.#sizeOf(segment);
    return bytes;
  }

  async #sizeOf(segment: ClosedSegment): Promise<number> {
    try {
      const file = await this.#disk.openForReading(this.#pathOf(segment));
      await file.close();
      return file.sizeBytes;
    } catch (error) {
      // A lost segment must not fail the snapshot that replaces it.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
      throw error;
    }
  }

  /** Removes all entries, and restarts the log at index `next`. */
  async restart(next: Index): Promise<void> {
    this.finishCurrent();
    await this.settled();
    await this.#removeNewestFirst(this.#closed.splice(0));
    this.#next = next;
    this.#currentFirst = next;
  }

  /** Closes the open segment and the spare ones. */
  async close(): Promise<void> {
    this.finishCurrent();
    await this.settled();
    await this.#spares.close(this.#keepsReserve);
    await this.#disk.syncDirectory(this.#directory);
  }

  /**
   * Makes each removal durable before the next, so that a crash leaves a contiguous prefix of the
   * log.
   */
  async #removeNewestFirst(segments: readonly ClosedSegment[]): Promise<void> {
    for (const segment of segments.toReversed()) {
      await this.#disk.remove(this.#pathOf(segment));
      await this.#disk.syncDirectory(this.#directory);
    }
  }

  async #close({ file, path, usedBytes }: FinishedSegment, segment: ClosedSegment): Promise<void> {
    await file.close();
    try {
      await this.#space.retryWhileFull(() =>
        closeSegmentFile(this.#disk, this.#directory, path, usedBytes, segment),
      );
    } catch (error) {
      // Exiting would discard the databases in memory, which are now the only copy.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || !this.#vanished) throw error;
      this.#vanished(segment);
    }
    this.#closed.push(segment);
  }

  /**
   * Truncates a closed segment just before entry `from`, by copying the earlier entries to a new
   * segment and then removing the old one.
   */
  async #cut(segment: ClosedSegment, from: Index): Promise<ClosedSegment> {
    const remaining = { first: segment.first, last: (from - 1) as Index };
    const temporary = join(this.#directory, `tmp-${closedSegmentName(segment.first, from)}`);
    await this.#space.retryWhileFull(() =>
      copySegmentUpTo(this.#disk, this.#pathOf(segment), temporary, segment.first, from),
    );
    await this.#space.retryWhileFull(() => this.#disk.rename(temporary, this.#pathOf(remaining)));
    await this.#disk.syncDirectory(this.#directory);
    await this.#disk.remove(this.#pathOf(segment));
    await this.#disk.syncDirectory(this.#directory);
    return remaining;
  }

  #pathOf(segment: ClosedSegment): string {
    return join(this.#directory, closedSegmentName(segment.first, segment.last));
  }
}

/**
 * Splits entries into batches of at most `batchBytesLimit`. A larger entry goes in a batch of its
 * own.
 */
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
