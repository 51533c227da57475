import { assert } from '../../base/assert.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { LogReader, type LogReading } from '../backing/log-runs.ts';
import { LostPageError, type SharedSources, sourceKind } from '../backing/page-source.ts';
import {
  groupOf,
  indexIn,
  noSource,
  type PageLocation,
  type SharedGroup,
  SlotGroup,
} from '../backing/slot-table.ts';
import type { NodeBlocks } from '../versions/page-map.ts';
import { positionInSlab, Slab, type SlabChange, slabOf } from './frames.ts';

/**
 * The updates to the main thread's page memory that another thread must apply before it reads a
 * version. What has not changed is left out.
 */
export interface PageChanges {
  slabs?: readonly SlabChange[];
  /**
   * The groups of slots (see `SlotGroup`) that have been added to the slot table since the last
   * update.
   */
  groups?: readonly SharedGroup[];
  /**
   * The blocks of shared memory that have been added since the last update to hold page map nodes.
   * A page map is the tree that maps a version's page numbers to slots.
   */
  nodes?: readonly SharedArrayBuffer[];
  /** Spare memory for the pages that the thread writes. */
  spares?: readonly SharedArrayBuffer[];
  /**
   * A shared integer in which the SQL thread announces the frame that it is reading, so that the
   * main thread does not reuse that frame. See `Eviction.readers`. Only the first update has it.
   */
  reader?: Int32Array;
  sources?: SharedSources;
  /**
   * The descriptor of the spill file for the pages that the thread writes. If undefined, they stay
   * in memory.
   */
  spill?: number;
}

/** The operations that a thread needs to read from page sources. */
export interface PageReading extends LogReading {
  /**
   * Notifies the main thread that this thread cannot read a slot's page. See `BufferPool.tryAgain`.
   */
  readonly ask: (slot: number) => void;
}

/**
 * An SQL thread's read access to the main thread's pages. Non-resident pages are read from their
 * source without being cached, so a statement that scans a whole database does not evict other
 * pages.
 */
export class SharedPages {
  readonly #reading: PageReading;
  readonly #slabs: (Slab | undefined)[] = [];
  readonly #groups: SlotGroup[] = [];
  readonly #nodes: Int32Array[] = [];
  readonly #run = new FileRun();
  readonly #log: LogReader;
  #reader: Int32Array = new Int32Array(1);
  #sources: SharedSources | undefined;
  #sourceOfRun = noSource;

  constructor(reading: PageReading) {
    this.#reading = reading;
    this.#log = new LogReader(reading);
  }

  get nodes(): NodeBlocks {
    return this.#nodes;
  }

  follow({ groups = [], nodes = [], reader, slabs = [], sources }: PageChanges): void {
    if (reader !== undefined) this.#reader = reader;
    if (sources !== undefined) {
      this.#log.memory = sources.logRuns;
      this.#sources = sources;
    }
    // Invalidate the read-ahead buffer. It is tagged with the id of the file that it was read from,
    // and since the last update that id may have been reassigned to a different file.
    this.#sourceOfRun = noSource;
    for (const { index, slab } of slabs) {
      while (this.#slabs.length <= index) this.#slabs.push(undefined);
      this.#slabs[index] = slab && new Slab(slab);
    }
    for (const group of groups) this.#groups.push(new SlotGroup(group));
    for (const memory of nodes) this.#nodes.push(new Int32Array(memory));
  }

  /**
   * Returns the 4096 bytes of a slot. They are only valid until another page is requested.
   * @throws LostPageError
   */
  page(slot: number): Uint8Array {
    const group = this.#groups[groupOf(slot)];
    if (group === undefined) throw new RangeError(`there is no slot ${slot}`);
    const at = indexIn(slot);
    for (;;) {
      const frame = Atomics.load(group.frames, at);
      const slab = frame === 0 ? undefined : this.#slabs[slabOf(frame)];
      if (slab !== undefined) {
        Atomics.store(this.#reader, 0, frame);
        // Now that the frame is protected from reuse, check that it still holds this page. It may
        // have been given to a different page just before. The frame number may even refer to a new
        // slab by now, while this thread still has the old one.
        const isSame = Atomics.load(group.frames, at) === frame;
        if (isSame && slab.slots[positionInSlab(frame)] === slot)
          return slab.page(positionInSlab(frame));
      }
      const page = this.#fromSource(group, slot);
      if (page !== undefined) return page;
    }
  }

  /**
   * Reads a page from disk. Returns undefined if the page has moved or the main thread had to be
   * asked for help, in which case the caller must look up the slot again.
   */
  #fromSource(group: SlotGroup, slot: number): Uint8Array | undefined {
    const sources = this.#sources;
    assert(sources !== undefined, 'a thread follows the main thread before it reads');
    const location = group.loadLocation(indexIn(slot));
    const retryCounter = Atomics.load(sources.retryCounter, 0);
    const page = this.#read(sources, location) ?? this.#read(sources, location);
    // The order of the next two loads matters. Normally, a file is closed only after all of its
    // pages have moved elsewhere. So if the file is found to be closed, and the page's location is
    // then found to be unchanged, the page is lost.
    const isClosed = Atomics.load(sources.kinds, location.source) === sourceKind.closed;
    const { block, checksum, source } = group.loadLocation(indexIn(slot));
    const hasMoved =
      source !== location.source || block !== location.block || checksum !== location.checksum;
    // If the page has moved, retry even if the read succeeded. The old file may have been closed
    // and its id reused, in which case the data came from the wrong file.
    if (hasMoved) return undefined;
    if (page !== undefined) return page;
    if (isClosed) throw new LostPageError();
    this.#reading.ask(slot);
    Atomics.wait(sources.retryCounter, 0, retryCounter);
    if (Atomics.load(sources.lostSlot, 0) === slot) throw new LostPageError();
    return undefined;
  }

  /**
   * Reads a page from disk. Returns undefined if the block does not have the expected contents. The
   * read-ahead buffer is then discarded, so that the next call reads from the disk again.
   */
  #read(sources: SharedSources, { block, checksum, source }: PageLocation): Uint8Array | undefined {
    const { checksum: checksumOf, read } = this.#reading;
    const kind = Atomics.load(sources.kinds, source);
    if (kind === sourceKind.closed) return undefined;
    if (source !== this.#sourceOfRun) this.#run.forget();
    this.#sourceOfRun = source;
    try {
      if (kind === sourceKind.log) return this.#log.page(block);
      const descriptor = Atomics.load(sources.descriptors, source);
      const page = this.#run.page(block, (target, offset) => read(descriptor, target, offset));
      if (page !== undefined && checksumOf(page) === checksum) return page;
    } catch {}
    this.#run.forget();
    return undefined;
  }
}

/** The number of pages to read ahead (128 KiB). */
const maxRun = 32;

/**
 * A thread's read-ahead buffer. When a thread reads two consecutive pages, it probably needs the
 * following pages too. The kernel's own read-ahead cannot detect this pattern, because all threads
 * share one file descriptor and their reads are interleaved.
 */
class FileRun {
  readonly #pages = Buffer.alloc(maxRun * pageBytes);
  #first = 0;
  #count = 0;
  #last = 0;

  /**
   * Returns a block's contents as of when it was read, or undefined if it is past the end of the
   * file.
   */
  page(
    block: number,
    read: (target: Uint8Array, offset: number) => number,
  ): Uint8Array | undefined {
    if (block < this.#first || block >= this.#first + this.#count) {
      const count = block === this.#last + 1 ? maxRun : 1;
      const target = this.#pages.subarray(0, count * pageBytes);
      this.#first = block;
      this.#count = 0;
      this.#count = Math.floor(read(target, block * pageBytes) / pageBytes);
    }
    this.#last = block;
    const at = (block - this.#first) * pageBytes;
    return this.#count === 0 ? undefined : this.#pages.subarray(at, at + pageBytes);
  }

  /** Invalidates the buffer. Call this when the file or its pages may have changed. */
  forget(): void {
    this.#count = 0;
  }
}
